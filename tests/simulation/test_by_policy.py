"""Rollouts by a DeploymentPolicy under the simulation's faults, and planted bugs that are found (ROL-6 to ROL-16)."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any
from unittest import mock

import pytest

from nodewright.engine.rollout import compartments, decisions
from tests.simulation.by_policy import PolicyWorld, scenario_of
from tests.simulation.checks import Histories

SEEDS = 12
HISTORIES = Histories(scenario_of, PolicyWorld)


@pytest.mark.parametrize("seed", [*range(SEEDS), 49])
def test_whatever_people_do_to_the_policy_every_node_ends_in_one_compartment(seed: int) -> None:
    """ROL-6, ROL-12, ROL-14, ROL-16, LIF-2."""
    HISTORIES.assert_sound(seed)


def _numbers_by_compartment() -> AbstractContextManager[Any]:
    """ROL-14: each compartment counts for itself."""

    def each(found: dict[str, Any], picked: Any, order: int) -> None:
        for name in picked:
            number(found, [name], order)

    number = decisions._number
    return mock.patch.object(decisions, "_number", each)


def _nobody_is_matched_anew() -> AbstractContextManager[Any]:
    """ROL-16: a changed policy is not looked at again."""
    first: list[Any] = []
    by_policy = compartments.by_policy

    def kept(policy: Any, *rest: Any) -> Any:
        first.append(policy)
        return by_policy(first[0], *rest)

    return mock.patch("nodewright.engine.steps.batches.by_policy", kept)


@pytest.mark.parametrize(
    ("plant", "kind"),
    [(_numbers_by_compartment, "orders"), (_nobody_is_matched_anew, "policy")],
    ids=["numbers", "old policy"],
)
def test_a_planted_bug_is_found(plant: Callable[[], AbstractContextManager[Any]], kind: str) -> None:
    assert any(HISTORIES.broken_by(seed, plant) == kind for seed in range(6))
