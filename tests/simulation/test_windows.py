"""Maintenance windows under the simulation's faults, and planted bugs that are found."""

from unittest import mock

import pytest

from nodewright.api.calendar import Calendar
from nodewright.engine.constraints import windows
from nodewright.engine.steps import batches
from tests.simulation.checks import Histories
from tests.simulation.windows import WindowsWorld, scenario_of

PLANTS = {
    "window": (4, lambda: mock.patch.object(windows, "is_disruptive", return_value=False)),
    "freeze": (8, lambda: mock.patch.object(Calendar, "freeze", return_value=None)),
    "closing": (8, lambda: mock.patch.object(batches, "with_returns", lambda decided, *_, **__: decided)),
}
"""By the claim that it breaks: a seed that shows it, and the bug."""
HISTORIES = Histories(scenario_of, WindowsWorld)


@pytest.mark.parametrize("seed", range(10))
def test_no_node_is_admitted_while_closed_and_every_history_ends(seed: int) -> None:
    """WIN-1 to WIN-4, WIN-7."""
    HISTORIES.assert_sound(seed)


@pytest.mark.parametrize("kind", PLANTS)
def test_a_planted_bug_is_found(kind: str) -> None:
    assert HISTORIES.broken_by(*PLANTS[kind]) == kind
