"""Busy nodes and autoscaler protection under the simulation's faults, and planted bugs that are found."""

from unittest import mock

import pytest

from nodewright.engine.constraints import busy_nodes
from nodewright.engine.disruption import drain
from nodewright.engine.writes import workload_keys
from tests.simulation.busy_nodes import BusyWorld, scenario_of
from tests.simulation.checks import Histories

PLANTS = {
    "protection": (4, lambda: mock.patch.object(drain, "annotated", return_value=())),
    "deferral": (0, lambda: mock.patch.object(busy_nodes, "defers", return_value=False)),
    "autoscalers": (0, lambda: mock.patch.object(workload_keys, "protection_changes", return_value={})),
}
"""By the claim that it breaks: a seed that shows it, and the bug."""
HISTORIES = Histories(scenario_of, BusyWorld)


@pytest.mark.parametrize("seed", range(10))
def test_no_protected_pod_is_evicted_and_the_budgets_hold(seed: int) -> None:
    """WRK-3 to WRK-6, WRK-9."""
    HISTORIES.assert_sound(seed)


@pytest.mark.parametrize("kind", PLANTS)
def test_a_planted_bug_is_found(kind: str) -> None:
    assert HISTORIES.broken_by(*PLANTS[kind]) == kind
