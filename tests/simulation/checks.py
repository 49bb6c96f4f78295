"""What the tests of each kind of world assert about a history."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass

from tests.simulation.scenario import Scenario
from tests.simulation.world import World, play


@dataclass(frozen=True)
class Histories:
    """The histories of one kind of world, by seed."""

    scenario_of: Callable[[int], Scenario]
    world: type[World]

    def assert_sound(self, seed: int) -> None:
        """The history breaks no claim, and converges."""
        report = play(self.scenario_of(seed), kind=self.world)
        assert not report.failed, "\n".join(report.problems + report.history[-40:])

    def broken_by(self, seed: int, plant: Callable[[], AbstractContextManager[object]]) -> str:
        """The name of the first claim that the history breaks with the bug planted; empty if none."""
        with plant():
            return play(self.scenario_of(seed), kind=self.world).kind
