"""A fleet of the old operator under the simulation's faults: nothing is lost or run twice, and planted bugs are found
(MIG-1 to MIG-5).
"""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Any
from unittest import mock

import pytest

from nodewright.migration import hold, takeover
from tests.simulation.migrating import MigratingWorld, scenario_of
from tests.simulation.world import Report, play

SEEDS = 10


def played(seed: int) -> Report:
    return play(scenario_of(seed), kind=MigratingWorld)


@pytest.mark.parametrize("seed", range(SEEDS))
def test_nothing_is_lost_or_run_twice(seed: int) -> None:
    """MIG-3, MIG-4, MIG-5, LIF-2."""
    report = played(seed)
    assert not report.failed, "\n".join(report.problems + report.history[-40:])


def _stamp_first() -> AbstractContextManager[Any]:
    """MIG-4: a NodeWright goes on before its nodes have been written."""

    async def nothing(*_: object) -> None:
        return None

    return mock.patch.object(takeover.Takeover, "_write_nodes", nothing)


def _deaf_to_the_old_operator() -> AbstractContextManager[Any]:
    """MIG-3."""
    return mock.patch.object(hold, "holders", return_value=())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("plant", "kind"), [(_stamp_first, "stamp"), (_deaf_to_the_old_operator, "hold")], ids=["stamp first", "deaf"]
)
def test_a_planted_bug_is_found(plant: Callable[[], AbstractContextManager[Any]], kind: str) -> None:
    with plant():
        assert kind in {played(seed).kind for seed in range(4)}
    with nullcontext():
        assert not played(0).failed
