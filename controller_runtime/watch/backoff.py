"""Backoff for failed watches. It prevents tight retry loops, and all clients reconnecting together after an outage."""

import random
from collections import Counter

from controller_runtime.backoff import Doubling
from controller_runtime.clock import Clock
from controller_runtime.watch.machine import Fault

FAILED = Doubling(first=0.8, longest=30.0)
HEALTHY_SECONDS = 120.0
ABSENT = Doubling(first=1.0, longest=10.0)
"""The backoff after a 403 or 404. A starting API server denies all requests for up to a second while it loads roles."""
RESUME_SECONDS = 0.1
"""The delay before reopening a watch that delivered changes and then broke. Up to 100% jitter is added.

Unlike the other delays, this one never doubles.
"""
LONGEST_WISH_SECONDS = 60.0
"""The longest `Retry-After` that a watch honours."""


class WatchBackoff:
    """Computes the delay before a failed list or watch is retried.

    The delay starts at 0.8 s and doubles with each failure up to 30 s, with up to 100% jitter. For a missing or
    forbidden resource, it starts at 1 s and doubles up to 10 s. The delay is reset only after two minutes without a
    failure, not as soon as an event arrives.

    Each kind of failure has its own count, and so do responses with `Retry-After`. When a server returns after a long
    outage, its first errors (storage is initializing, the version is too old) therefore cause only a short delay.
    """

    def __init__(self, *, clock: Clock, rng: random.Random) -> None:
        self._clock = clock
        self._rng = rng
        self._last_end = float("-inf")
        self._failures: Counter[tuple[Fault, bool]] = Counter()

    def resume_delay(self) -> float:
        """Return the seconds to wait before reopening a watch that delivered changes and then broke.

        The delay is short because a busy API server closes a watch whose buffer is full. After a longer delay, more
        changes would be waiting, so the server would close the next watch even sooner (trap 15).
        """
        return RESUME_SECONDS * (1.0 + self._rng.random())

    def delay(self, fault: Fault, *, at_least: float | None = None) -> float:
        """Count a failure and return the seconds to wait before the retry.

        `at_least` is the server's `Retry-After`. The delay is at least that long, but never longer than a minute.
        """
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
