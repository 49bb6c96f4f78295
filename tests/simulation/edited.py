"""The world of the `edits` histories. Edits pass the real admission rules, and every plan is checked."""

import random
from collections.abc import Iterator
from functools import partial
from typing import Any

from nodewright.model.plan import Plan
from nodewright.model.snapshot import Snapshot
from tests.faults.journal import ClusterState
from tests.faults.reading import KEY, entries, spec, status
from tests.simulation import batch_checks, plan_checks
from tests.simulation.contents import Contents
from tests.simulation.drawn_edits import POLICY, POOL, Spec
from tests.simulation.hand import NODEWRIGHTS, merged
from tests.simulation.happenings import Happenings
from tests.simulation.journal import Write
from tests.simulation.kubectl import Kubectl
from tests.simulation.plans import ComparedEngine
from tests.simulation.scenario import Happening, Scenario
from tests.simulation.world import Report, World

CHECKS = (
    plan_checks.totals_add_up,
    plan_checks.waits_have_reasons,
    plan_checks.jobs_are_prepared,
    batch_checks.batches_fit,
    batch_checks.stops_hold,
    batch_checks.batches_are_scored_by_their_nodes,
)


def _is_compared(snapshot: Snapshot) -> bool:
    """Writes can hang here, and the status follows a node's cached outcome until its write has ended."""
    return not snapshot.busy and random.random() < 0.3


class Edits(Happenings):
    """What only these histories have."""

    _world: "EditedWorld"

    def _do_edit(self, what: Happening) -> None:
        self._world.start(self._world.edit(what["cr"], what["spec"]), "happening")

    def _do_policy(self, what: Happening) -> None:
        self._world.policy = what["spec"]
        self._world.hand.store("DeploymentPolicy", POLICY, what["spec"], replaces=True)

    def _do_policy_gone(self, what: Happening) -> None:
        self._world.hand.ask("DELETE", f"/apis/{KEY}/v1alpha1/deploymentpolicies/{POLICY}")
        self._later(what["seconds"], lambda: self._do_policy({"spec": self._world.policy}))

    def _do_retier(self, what: Happening) -> None:
        self._world.hand.label(what["node"], tier=what["tier"])

    def _do_reset_batches(self, what: Happening) -> None:
        self._world.reset_batches(what["cr"])

    def _do_drain_again(self, what: Happening) -> None:
        self._world.hand.node(what["node"], {"metadata": {"annotations": {f"{KEY}/drainStart_{what['cr']}": None}}})

    def _do_remove_finalizer(self, what: Happening) -> None:
        """The NodeWright goes at once and is created again. What it did stays on the nodes (CHG-13)."""
        world, name = self._world, what["cr"]
        if name not in self.leaving:
            manifest = spec(world.journal.now.crs[name])
            world.hand.ask("PATCH", f"{NODEWRIGHTS}/{name}", {"metadata": {"finalizers": None}})
            world.hand.delete_cr(name)
            world.claims.recreated(name)
            world.hand.create_cr(name, manifest)


class EditedWorld(World):
    """Checks all that a fault history does, and `CHECKS`, and what the hosts have."""

    hosts: Contents

    def __init__(self, scenario: Scenario, report: Report, *, stop_early: bool) -> None:
        contents = Contents(scenario, lambda *package: self.hand.config_of(*package))
        super().__init__(scenario, report, stop_early=stop_early, hosts=contents)
        self.happenings, self.kubectl = Edits(self), Kubectl(self)
        self.policy: Spec = {}
        self.claims.reapplies = scenario.settings["reapply_on_reboot"]
        self.outside = {
            "engine": partial(ComparedEngine, complain=self.complain, check=self._check, is_due=_is_compared)
        }

    async def edit(self, cr: str, patch: Spec) -> None:
        if cr not in self.journal.now.crs:
            return
        manifest = merged(spec(self.journal.now.crs[cr]), patch)
        is_whole = manifest["packages"] and all("image" in each for each in manifest["packages"].values())
        if is_whole and not await self.kubectl.apply(cr, manifest):
            for node in self.journal.now.nodes if "nodeSelectors" in patch else ():
                self.claims.rejoined(node, self.journal)

    def reset_batches(self, cr: str) -> None:
        if cr in self.journal.now.crs:
            self.start(self.kubectl.run(f"kubectl nodewright deployment-policy reset {cr} --confirm"), "happening")

    async def _mend(self) -> None:
        """Also select all nodes again, and let no package wait for one that is uninstalled."""
        await super()._mend()
        for name, cr in list(self.journal.now.crs.items()):
            packages = {package: {"dependsOn": None} for package in spec(cr)["packages"]}
            await self.edit(name, {"nodeSelectors": POOL | {"matchExpressions": None}, "packages": packages})

    def _help(self, *, stage_prefix: str = "") -> None:
        super()._help(stage_prefix=stage_prefix)
        for name, cr in self.journal.now.crs.items():
            if any(each["batchState"]["shouldStop"] for each in status(cr).get("compartmentStatuses", {}).values()):
                self.reset_batches(name)

    def _check(self, snapshot: Snapshot, plan: Plan) -> Iterator[str]:
        if plan.status is None or plan.is_partial or snapshot.cr.meta.deletion_timestamp:
            return
        planned = plan_checks.Planned(snapshot, plan)
        for check in CHECKS:
            yield from check(planned)
        now, meta = self.journal.now, snapshot.cr.meta
        current = now.crs.get(meta.name)
        is_current = current and (current.metadata.uid, current.metadata.generation) == (meta.uid, meta.generation)
        is_held = "true" in (meta.annotations.get(f"{KEY}/{order}") for order in ("pause", "disable"))
        if plan.status.cr_status == "complete" and is_current and not is_held:
            for name in plan.outcomes.keys() & now.nodes.keys():
                if entries(now.nodes[name], meta.name) == entries(planned.nodes[name], meta.name):
                    differences = self.hosts.differences(name, meta.name, spec(current)["packages"])
                    yield from (f"content: {meta.name} reads complete, and {each}" for each in differences)

    def _see(self, moment: Write, cluster: ClusterState) -> None:
        if moment.kind == "NodeWright" and moment.old is not None:
            self._nodewright_written(moment, cluster)
        elif moment.kind == "Node" and moment.new is not None and (self.claims.reapplies or not moment.by_operator):
            for cr in self.scenario.crs:
                before, after = ({it["name"] for it in entries(node, cr).values()} for node in (moment.old, moment.new))
                for package in before - after:
                    self.hosts.entry_removed(moment.name, cr, package)
        super()._see(moment, cluster)

    def _nodewright_written(self, moment: Write, cluster: ClusterState) -> None:
        after: dict[str, Any] = spec(moment.new)["packages"] if moment.new is not None else {}
        for name, package in spec(moment.old)["packages"].items():
            if moment.new is not None and after.get(name, {}).get("interrupt") != package.get("interrupt"):
                self.hosts.waive_interrupt(moment.name, name)
            if moment.new is None and moment.by_operator and package.get("uninstall", {}).get("enabled"):
                for left in (each for node in cluster.nodes for each in self.hosts.left_over(node, moment.name, name)):
                    self.complain(f"content: {moment.name} is deleted, and {left}")
