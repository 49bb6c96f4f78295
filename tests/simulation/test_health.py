"""Health checks and halts under the simulation's faults, and planted bugs that are found."""

from unittest import mock

import pytest
from msgspec.structs import replace

from nodewright.engine.health import phases, review
from nodewright.engine.health.checks import PASSES
from nodewright.engine.rollout.review import is_present
from nodewright.engine.writes import config_updates
from tests.simulation.checks import Histories
from tests.simulation.health import HealthWorld, scenario_of


def _forgets_deleted_nodes(record, facts, _annotations):
    return replace(record, failed={uid: each for uid, each in record.failed.items() if is_present(uid, each, facts)})


PLANTS = {
    "uncordon": (0, lambda: mock.patch.object(phases, "run_checks", return_value=PASSES)),
    "halt": (7, lambda: mock.patch.object(review, "_forgiven", _forgets_deleted_nodes)),
    "convergence": (0, lambda: mock.patch.object(config_updates, "_needs_fix", return_value=False)),
}
"""By the claim that it breaks: a seed that shows it, and the bug."""
HISTORIES = Histories(scenario_of, HealthWorld)


@pytest.mark.parametrize("seed", range(10))
def test_harm_stays_within_max_failed_and_a_fix_gets_through(seed: int) -> None:
    """HLT-2 to HLT-5, HLT-7 to HLT-9."""
    HISTORIES.assert_sound(seed)


@pytest.mark.parametrize("kind", PLANTS)
def test_a_planted_bug_is_found(kind: str) -> None:
    assert HISTORIES.broken_by(*PLANTS[kind]) == kind
