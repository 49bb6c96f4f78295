"""How long to wait after a fault, so that no fault makes a hot loop and no outage makes a herd."""

import random
from collections import Counter

from controller_runtime.backoff import Doubling
from controller_runtime.clock import Clock
from controller_runtime.watch.machine import Fault

FAILED = Doubling(first=0.8, longest=30.0)
HEALTHY_SECONDS = 120.0
ABSENT = Doubling(first=1.0, longest=10.0)
"""An API server that has just started refuses everybody until it has read its roles, for a second at most."""
RESUME_SECONDS = 0.1
"""The pause after a watch that delivered changes until it was cut; stretched by up to as much again, and never doubled."""
LONGEST_WISH_SECONDS = 60.0
"""Upper limit for what a server's `Retry-After` adds: no watch waits for longer on a server's word."""


class WatchBackoff:
    """0.8 s, doubled to 30 s, each stretched by up to as much again, and 1 s, doubled to 10 s, for what is not installed or not allowed;
    forgotten after two healthy minutes, not at the first event.

    Each kind of fault doubles by itself, and so do refusals that say when to come again: after an outage of minutes the first answers
    (storage that is initialized, a version that is too old) are no reason to stay blind for as long again.
    """

    def __init__(self, *, clock: Clock, rng: random.Random) -> None:
        self._clock = clock
        self._rng = rng
        self._last_end = float("-inf")
        self._failures: Counter[tuple[Fault, bool]] = Counter()

    def resume_delay(self) -> float:
        """Seconds to wait after a watch that made progress and was cut.

        A busy API server closes every watch whose buffer is full. The longer the client stays away, the more there is to catch up with, and
        the sooner the next watch is closed too (trap 15).
        """
        return RESUME_SECONDS * (1.0 + self._rng.random())

    def delay(self, fault: Fault, *, at_least: float | None = None) -> float:
        """Seconds to wait now; a server's `Retry-After` is a minimum, up to a minute."""
        now = self._clock.monotonic()
        if now - self._last_end > HEALTHY_SECONDS:
            self._failures.clear()
        kind = (fault, at_least is not None)
        self._failures[kind] += 1
        if fault is Fault.ABSENT:
            seconds = ABSENT.after(self._failures[kind])
        else:
            seconds = min(FAILED.after(self._failures[kind]) * (1.0 + self._rng.random()), FAILED.longest)
        seconds = max(seconds, min(at_least or 0.0, LONGEST_WISH_SECONDS))
        self._last_end = now + seconds
        return seconds
