"""Estimates how much longer a simulation will take in real time.

The estimate assumes that all stages take about equally long to simulate.
"""

from collections import Counter
from collections.abc import Mapping
from typing import Final

from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.status import Status
from nodewright.simulator.timeline import Span, Timeline

TELLS_AFTER_SECONDS: Final = 3.0
_PLAYED_AT_ITS_START: Final = 0.5
"""The fraction of a stage's simulation work that is done when the stage starts: creating the Job and its pod."""


class TimeLeft:
    """Estimates the real time left, from how many stages have finished and how many remain.

    Remaining stages are counted only for nodes that are in progress or waiting.
    """

    def __init__(self, specs: Mapping[str, NodeWrightSpec]) -> None:
        self._stages = {name: _stages(spec) for name, spec in specs.items()}
        self._succeeded = Counter[tuple[str, str]]()
        self._attempts = 0

    def ended(self, span: Span) -> None:
        """Record that an attempt at a stage ended."""
        self._attempts += 1
        self._succeeded[span.cr, span.node] += not span.failed

    def seconds(self, timeline: Timeline, *, spent: float) -> float | None:
        """Estimate the real seconds left, given that `spent` real seconds have passed.

        Return None if it is too early to estimate, or if no stage remains.
        """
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
    """Count the stages that run on a node that has no packages yet (LIF-5).

    Each package has an apply and a config stage. Packages with an interrupt share one interrupt stage, and each has a
    post-interrupt stage.
    """
    interrupted = sum(package.interrupt is not None for package in spec.packages.values())
    return 2 * len(spec.packages) + interrupted + bool(interrupted)
