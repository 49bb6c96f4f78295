"""The spam filter, which limits the writes per object, type and reason.

Each combination has its own token bucket: a burst of 25, then one write in five minutes. Warnings with a subject
concern many different things, such as the nodes of a cluster, so they get a burst of 5,000, then one write a second.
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
    """Token buckets by object, type and reason.

    Full buckets are dropped. Beyond 4096 buckets, the least recently used bucket is dropped too, which resets its
    limit.
    """

    def __init__(self) -> None:
        self._buckets: OrderedDict[tuple[object, ...], _Bucket] = OrderedDict()
        self._swept_at = 0.0

    def __len__(self) -> int:
        return len(self._buckets)

    def allows(self, key: EventKey, now: float) -> bool:
        """Take a token from the event's bucket. Return False if the bucket is empty. `now` is monotonic time."""
        bucket = self._filled(key, now)
        if bucket.tokens < _WHOLE:
            return False
        bucket.tokens = max(0.0, bucket.tokens - 1.0)
        return True

    def seconds_until_allowed(self, key: EventKey, now: float) -> float:
        """Return the seconds until a token is available, or 0 if one is available now."""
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
