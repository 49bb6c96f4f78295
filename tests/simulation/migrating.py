"""The world of a scenario with an old operator's fleet in it: a Skyhook on the same nodes, at work for a while, then
done (MIG-1 to MIG-5).

Beside all that is claimed of any history: while the Skyhook holds no Job is made; its NodeWright is stamped only when
every node has its keys; no stage runs again on a node on which it was complete; in the end all is complete, and the old
copies are gone.
"""

import asyncio
import json
from dataclasses import replace
from typing import Any, Final

from nodewright.api.crd import legacy_crds
from nodewright.migration import hold, takeover
from tests.faults.journal import ClusterState
from tests.faults.reading import KEY, status
from tests.simulation.journal import Write
from tests.simulation.planting import Plant, returns
from tests.simulation.scenario import Scenario, draw
from tests.simulation.world import World

OLD: Final = "skyhook.nvidia.com"
CR: Final = "fleet"
HELD_FOR: Final = 8.0
SKYHOOKS: Final = f"/apis/{OLD}/v1alpha1/skyhooks"
LEFT_BEHIND: Final = (
    ("config", "complete", ("apply", "config")),
    ("apply", "complete", ("apply",)),
    ("config", "erroring", ("apply",)),
    ("apply", "in_progress", ()),
)
"""Stage and state of the only entry on every fourth node, and the stages that were complete."""
PLANTS = {
    # MIG-4: a NodeWright goes on before its nodes have been written.
    "stamp-first": Plant("migration/0-3", "stamp: ", returns(takeover.Takeover, "_write_nodes", None)),
    # MIG-3.
    "old-operator-ignored": Plant("migration/0-3", "hold: ", returns(hold, "holders", ())),
}


def scenario_of(seed: int) -> Scenario:
    """The scenario of a seed, with the old copies removed two minutes after they were taken over."""
    drawn = draw(seed)
    return replace(drawn, world="migration", deletes=False, settings={**drawn.settings, "legacy_cleanup_delay": 120.0})


def _is_stamped(cr: Any) -> bool:
    return f"{KEY}/legacy-migrated-at" in cr.metadata.annotations


class MigratingWorld(World):
    """See the module."""

    def __init__(self, scenario: Scenario, *arguments: Any, **options: Any) -> None:
        self.holds = False
        self.done: dict[tuple[str, str], tuple[str, ...]] = {}
        """By node and UID the stages that were complete."""
        super().__init__(scenario, *arguments, **options)

    def _prepare(self) -> None:
        super()._prepare()
        for crd in legacy_crds():
            self.server.load(crd)

    def start_operator(self, number: int) -> None:
        """The old operator was there before the first."""
        if not self.done:
            self._leave_behind()
        super().start_operator(number)

    def _leave_behind(self) -> None:
        for index, name in enumerate(self.scenario.nodes):
            stage, state, finished = LEFT_BEHIND[index % len(LEFT_BEHIND)]
            entry = {"name": "driver", "version": "1.0.0", "image": "ghcr.io/x/driver", "stage": stage, "state": state}
            keys = {
                f"nodeState_{CR}": json.dumps({"driver|1.0.0": entry}),
                f"status_{CR}": "complete",
                f"version_{CR}": "v1",
            }
            annotations = {f"{OLD}/{key}": value for key, value in keys.items()}
            self.hand.node(
                name, {"metadata": {"annotations": annotations, "labels": {f"{OLD}/status_{CR}": "complete"}}}
            )
            self.done[name, self.journal.now.nodes[name].metadata.uid] = finished
        spec = {"packages": {"driver": {"version": "1.0.0", "image": "ghcr.io/x/driver"}}, "priority": 1}
        body = {"apiVersion": f"{OLD}/v1alpha1", "kind": "Skyhook", "metadata": {"name": CR}, "spec": spec}
        self.hand.ask("POST", SKYHOOKS, body, "application/json")
        self._say("in_progress")
        self.holds = True
        self.start(self._finish(), "old operator")

    def _say(self, word: str) -> None:
        self.hand.ask("PATCH", f"{SKYHOOKS}/{CR}/status", {"status": {"status": word}})

    async def _finish(self) -> None:
        await asyncio.sleep(HELD_FOR)
        self.holds = False
        self.note("--- the old operator is done")
        self._say("complete")

    def _see(self, moment: Write, cluster: ClusterState) -> None:
        super()._see(moment, cluster)
        new: Any = moment.new
        if moment.kind == "Job" and moment.old is None and new is not None:
            self._see_job(new.metadata.labels, cluster)
        if moment.kind == "NodeWright" and moment.name == CR and new is not None and _is_stamped(new):
            self._see_stamp(cluster)

    def _see_job(self, labels: dict[str, str], cluster: ClusterState) -> None:
        name, node = labels[f"{KEY}/name"], cluster.nodes.get(labels[f"{KEY}/node"])
        if self.holds:
            self._complain(f"hold: a Job of {name} is made while the old operator is at work")
        uid = node.metadata.uid if node is not None else ""
        finished = self.done.get((labels[f"{KEY}/node"], uid), ())
        if name == CR and labels[f"{KEY}/stage"] in finished:
            self._complain(f"rerun: {labels[f'{KEY}/stage']} of {CR} runs again on {labels[f'{KEY}/node']}")

    def _see_stamp(self, cluster: ClusterState) -> None:
        for node in cluster.nodes.values():
            if (node.name, node.metadata.uid) in self.done and f"{KEY}/nodeState_{CR}" not in node.metadata.annotations:
                self._complain(f"stamp: {CR} counts as taken over, and {node.name} has no state of it")

    def _converged(self) -> bool:
        cr = self.journal.now.crs.get(CR)
        nodes = self.journal.now.nodes
        if cr is None or status(cr).get("status") != "complete" or set(status(cr).get("nodeStatus", {})) != set(nodes):
            return False
        old = [
            key
            for node in nodes.values()
            for key in (*node.metadata.annotations, *node.metadata.labels)
            if key.startswith(OLD)
        ]
        return not old and super()._converged()
