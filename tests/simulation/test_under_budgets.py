"""NodeWrights under overlapping MaintenancePolicies, and planted bugs that are found (BUD)."""

from unittest import mock

import pytest

from nodewright.engine.budgets import ledger, room
from nodewright.engine.steps import batches
from tests.simulation.checks import Histories
from tests.simulation.under_budgets import BudgetWorld, scenario_of

HISTORIES = Histories(scenario_of, BudgetWorld)


@pytest.mark.parametrize("seed", [*range(2), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 10))])
def test_no_admission_exceeds_a_policy_and_every_history_ends(seed: int) -> None:
    """BUD-1, BUD-4, BUD-5, BUD-8, BUD-10."""
    HISTORIES.assert_sound(seed)


def one_node_too_many():
    """BUD-4."""
    return mock.patch.object(ledger, "ceiling", lambda population, percent, count: count + 1)


def claims_in_one_plan_open_no_domain():
    """BUD-5."""
    take = room.Room.take

    def forgetful(self, names):
        before = {policy: set(domains) for policy, domains in self.open.items()}
        take(self, names)
        self.open = before

    return mock.patch.object(room.Room, "take", forgetful)


def a_barrier_holds_claimed_nodes():
    """BUD-10."""
    return mock.patch.object(batches, "claimed_from_here_on", return_value=frozenset())


PLANTS = [
    (one_node_too_many, 1, "unavailable"),
    (claims_in_one_plan_open_no_domain, 4, "domains"),
    pytest.param(a_barrier_holds_claimed_nodes, 6, "convergence", marks=pytest.mark.slow),
]


@pytest.mark.parametrize(("plant", "seed", "kind"), PLANTS)
def test_a_planted_bug_is_found(plant, seed: int, kind: str) -> None:
    assert HISTORIES.broken_by(seed, plant) == kind
