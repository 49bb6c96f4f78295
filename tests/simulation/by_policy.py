"""The world of a scenario whose NodeWrights go by a DeploymentPolicy that people change, rename, delete and bring back
(ROL-6 to ROL-16).

Beside all that is claimed of any history: a node is picked only for a compartment that a policy had, and in the end
every node is in exactly one compartment, of the policy as it is then, and none is left of an earlier one.
"""

import asyncio
import random
from dataclasses import replace
from typing import Any, Final

from tests.faults.journal import ClusterState
from tests.faults.reading import KEY, pick, status
from tests.simulation.journal import Write
from tests.simulation.scenario import Happening, Scenario, draw
from tests.simulation.world import World

POLICY: Final = "policy"
POLICIES: Final = f"/apis/{KEY}/v1alpha1/deploymentpolicies"
TIERS: Final = ("t1", "t2")


def scenario_of(seed: int) -> Scenario:
    """The scenario of a seed, by a policy instead of budgets."""
    drawn = draw(seed)
    crs = {name: _by_policy(spec) for name, spec in drawn.crs.items()}
    return replace(drawn, crs=crs, happenings=[each for each in drawn.happenings if not _is_budget(each)])


def policy_object(spec: dict[str, Any]) -> dict[str, Any]:
    """The DeploymentPolicy that the scenario's NodeWrights name."""
    return {"apiVersion": f"{KEY}/v1alpha1", "kind": "DeploymentPolicy", "metadata": {"name": POLICY}, "spec": spec}


def _by_policy(spec: dict[str, Any]) -> dict[str, Any]:
    return {**{key: value for key, value in spec.items() if key != "interruptionBudget"}, "deploymentPolicy": POLICY}


def _is_budget(happening: Happening) -> bool:
    """The webhook would refuse both at once (ADM-1)."""
    return happening["do"] == "edit" and "interruptionBudget" in happening["spec"]


class PolicyWorld(World):
    """See the module."""

    def __init__(self, scenario: Scenario, *arguments: Any, **options: Any) -> None:
        self.random = random.Random(f"policies of {scenario.seed}")
        self.policy: dict[str, Any] = self._drawn()
        self.names = {"__default__"}
        self._begun = False
        super().__init__(scenario, *arguments, **options)

    def start_operator(self, number: int) -> None:
        """People have made the policy before, and go on changing it."""
        if not self._begun:
            self._begun = True
            self._write()
            for name in self.scenario.nodes:
                self.hand.label(name, tier=self.random.choice([*TIERS, None]))
            self.start(self._change(), "happening")
        super().start_operator(number)

    async def _change(self) -> None:
        for _ in range(self.random.randint(1, 5)):
            await asyncio.sleep(self.random.uniform(1.0, 25.0))
            what = self.random.choice(["edit", "edit", "gone", "tier", "tier"])
            self.note(f"--- policy: {what}")
            if what == "edit":
                self.policy = self._drawn()
                self._write()
            elif what == "gone":
                self.hand.ask("DELETE", f"{POLICIES}/{POLICY}")
                await asyncio.sleep(self.random.uniform(0.5, 15.0))
                self._write()
            else:
                self.hand.label(self.random.choice(self.scenario.nodes), tier=self.random.choice([*TIERS, None]))

    def _drawn(self) -> dict[str, Any]:
        rnd = self.random
        compartments = [
            {
                "name": rnd.choice([tier, f"other-{tier}"]),
                "selector": {"matchLabels": {"tier": tier}},
                "budget": {"count": rnd.randint(1, 2)},
                **self._strategy(),
            }
            for tier in rnd.sample(TIERS, rnd.randint(0, 2))
        ]
        default = {"budget": {"percent": rnd.choice([30, 100])}, **self._strategy()}
        return {"default": default, "compartments": compartments}

    def _strategy(self) -> dict[str, Any]:
        kind = self.random.choice([None, "fixed", "linear", "exponential"])
        return {} if kind is None else {"strategy": {kind: {"initialBatch": self.random.randint(1, 2)}}}

    def _write(self) -> None:
        self.names |= {each["name"] for each in self.policy["compartments"]}
        self.hand.ask("DELETE", f"{POLICIES}/{POLICY}")
        answer = self.hand.ask("POST", POLICIES, policy_object(self.policy), "application/json")
        assert answer.get("kind") == "DeploymentPolicy", answer

    def _see(self, moment: Write, cluster: ClusterState) -> None:
        super()._see(moment, cluster)
        if moment.kind != "Node" or moment.new is None or not moment.by_operator:
            return
        for cr in self.scenario.crs:
            found = pick(moment.new, cr)
            if found is not None and found["compartment"] not in self.names:
                self._complain(f"policy: {moment.name} is picked for {found['compartment']}, which never was")

    async def _silence(self) -> None:
        await super()._silence()
        names = {"__default__", *(each["name"] for each in self.policy["compartments"])}
        for name in self.scenario.crs:
            cr = self.journal.now.crs.get(name)
            shown = {} if cr is None else status(cr).get("compartmentStatuses", {})
            if cr is not None and set(shown) != names:
                self._complain(f"policy: {name} shows the compartments {sorted(shown)} of {sorted(names)}")
