"""The spam filter, which limits how often events with the same object, type and reason are written.

Each such combination has its own token bucket, which allows a burst of 25 writes and then one write every five minutes.
Warnings that have a `subject` get a burst of 5,000 and then one write a second, because there can be many different
subjects, such as all nodes of a cluster.
"""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import dataclass

from controller_runtime.events.event import EventKey

BURST = 25
SECONDS_PER_TOKEN = 300.0
WARNING_BURST = 5000
WARNING_SECONDS_PER_TOKEN = 1.0
_MAX_BUCKETS = 4096
_WHOLE = 1.0 - 1e-6
"""A bucket with this many tokens counts as having one whole token. The tolerance covers rounding errors."""


@dataclass(slots=True)
class _Bucket:
    tokens: float
    filled_at: float
    burst: int = BURST
    seconds_per_token: float = SECONDS_PER_TOKEN

    def tokens_at(self, now: float) -> float:
        return min(self.burst, self.tokens + (now - self.filled_at) / self.seconds_per_token)


class SpamFilter:
    """Rate-limits event writes, with one token bucket for each combination of object, type and reason.

    To save memory, a bucket is discarded once it has refilled. If there are more than 4096 buckets, the least recently
    used bucket is discarded too, which resets its rate limit.
    """

    def __init__(self) -> None:
        self._buckets: OrderedDict[tuple[object, ...], _Bucket] = OrderedDict()
        self._swept_at = 0.0

    def __len__(self) -> int:
        return len(self._buckets)

    def allows(self, key: EventKey, now: float) -> bool:
        """Return whether the event may be written now, and if so, use up one token. `now` is monotonic time."""
        bucket = self._filled(key, now)
        if bucket.tokens < _WHOLE:
            return False
        bucket.tokens = max(0.0, bucket.tokens - 1.0)
        return True

    def seconds_until_allowed(self, key: EventKey, now: float) -> float:
        """Return the seconds until the rate limit allows this event to be written, or 0 if it may be written now."""
        bucket = self._filled(key, now)
        missing = 1.0 - bucket.tokens
        return missing * bucket.seconds_per_token if missing > 1.0 - _WHOLE else 0.0

    def _filled(self, key: EventKey, now: float) -> _Bucket:
        is_large = key.type == "Warning" and key.subject is not None
        name = (key.regarding, key.type, key.reason, is_large)
        bucket = self._buckets.get(name)
        if bucket is None:
            self._sweep(now)
            if len(self._buckets) >= _MAX_BUCKETS:
                self._buckets.popitem(last=False)
            bucket = self._buckets[name] = (
                _Bucket(WARNING_BURST, now, WARNING_BURST, WARNING_SECONDS_PER_TOKEN)
                if is_large
                else _Bucket(BURST, now)
            )
        else:
            self._buckets.move_to_end(name)
            bucket.tokens = bucket.tokens_at(now)
            bucket.filled_at = now
        return bucket

    def _sweep(self, now: float) -> None:
        if now - self._swept_at >= SECONDS_PER_TOKEN:
            self._swept_at = now
            self._buckets = OrderedDict(
                item for item in self._buckets.items() if item[1].tokens_at(now) < item[1].burst
            )
