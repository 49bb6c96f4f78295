"""Estimates a simulation's remaining real time, assuming that every stage costs about the same."""

from collections import Counter
from collections.abc import Mapping
from typing import Final

from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.status import Status
from nodewright.simulator.timeline import Span, Timeline

TELLS_AFTER_SECONDS: Final = 3.0
_PLAYED_AT_ITS_START: Final = 0.5
"""The share of a stage's cost that is spent at its start, on creating the Job and its pod."""


class TimeLeft:
    """Compares the finished stages with those that remain on nodes that are in progress or waiting."""

    def __init__(self, specs: Mapping[str, NodeWrightSpec]) -> None:
        self._stages = {name: _stages(spec) for name, spec in specs.items()}
        self._succeeded = Counter[tuple[str, str]]()
        self._attempts = 0

    def ended(self, span: Span) -> None:
        """An attempt at a stage ended."""
        self._attempts += 1
        self._succeeded[span.cr, span.node] += not span.failed

    def seconds(self, timeline: Timeline, *, spent: float) -> float | None:
        """Return the real seconds left after `spent` seconds; None if it is too early or no stage remains."""
        begun = ahead = 0.0
        for cr, tracks in timeline.tracks.items():
            for node, track in tracks.items():
                if track.last.status in _TO_BE_PLAYED:
                    begun += _PLAYED_AT_ITS_START * (track.last.status == Status.IN_PROGRESS)
                    ahead += max(self._stages.get(cr, 0) - self._succeeded[cr, node], 1)
        if spent < TELLS_AFTER_SECONDS or not self._attempts or not ahead:
            return None
        return spent * (ahead - begun) / (self._attempts + begun)


_TO_BE_PLAYED: Final = (Status.IN_PROGRESS, Status.WAITING)


def _stages(spec: NodeWrightSpec) -> int:
    """Count a fresh node's stages: apply and config each, one merged interrupt, and post-interrupts (LIF-5)."""
    interrupted = sum(package.interrupt is not None for package in spec.packages.values())
    return 2 * len(spec.packages) + interrupted + bool(interrupted)
