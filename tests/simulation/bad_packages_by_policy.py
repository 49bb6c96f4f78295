"""Harmful rollouts under a DeploymentPolicy: a bad package stays inside each compartment's budget (SAF-1, SAF-2).

The policy has a compartment for the first two nodes and a default one. It does not change during the history.
"""

import random
from collections.abc import Callable
from typing import Any

from tests.faults.journal import Moment
from tests.simulation import by_policy
from tests.simulation.claims import Budget, Claims
from tests.simulation.scenario import Scenario
from tests.simulation.world import World

HOSTNAME = "kubernetes.io/hostname"


class CompartmentBudget(Budget):
    """The budget claim for the nodes of one compartment.

    A strategy sizes its batches itself, so there the claim is that no node begins once the failed ones fill the budget.
    """

    def __init__(self, cr: str, claims: Claims, compartment: dict[str, Any], has: Callable[[str], bool]) -> None:
        super().__init__(cr, claims)
        self._compartment, self._has = compartment, has

    def _allowed(self, now: float) -> int:
        return self._compartment["budget"]["count"]

    def _began(self, name: str, moment: Moment) -> None:
        if self._has(name):
            super()._began(name, moment)

    def _count(self, under_way: set[str], out: set[str], moment: Moment) -> None:
        under_way, out = set(filter(self._has, under_way)), set(filter(self._has, out))
        if "strategy" not in self._compartment:
            super()._count(under_way, out, moment)
        elif len(out - under_way) >= self._allowed(moment.time):
            self.broken.append(f"{moment.name} began although {sorted(out - under_way)} fill the budget")


class BadPackageWorld(World):
    """Creates the policy and adds a claim for each NodeWright and compartment."""

    def __init__(self, scenario: Scenario, *arguments: Any, **options: Any) -> None:
        super().__init__(scenario, *arguments, **options)
        rnd, first = random.Random(f"compartments of {scenario.seed}"), scenario.nodes[:2]
        selector = {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": first}]}
        canary, default = {"name": "canary", "selector": selector, **_limits(rnd)}, _limits(rnd)
        self._policy = {"compartments": [canary], "default": default}
        for cr in scenario.crs:
            self.claims.also("compartment", CompartmentBudget(cr, self.claims, canary, lambda name: name in first))
            self.claims.also("compartment", CompartmentBudget(cr, self.claims, default, lambda name: name not in first))

    def _prepare(self) -> None:
        super()._prepare()
        self.server.load(by_policy.policy_object(self._policy))


def _limits(rnd: random.Random) -> dict[str, Any]:
    limits: dict[str, Any] = {"budget": {"count": rnd.choice([1, 1, 2])}}
    if kind := rnd.choice([None, None, "fixed", "linear", "exponential"]):
        limits["strategy"] = {kind: {"initialBatch": 1}}
    return limits
