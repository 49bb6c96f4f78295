"""Computes exponential backoff delays, for code that retries and for code that reports the time of a retry.

This module has no dependencies, so code that must not import the rest of the runtime can use it. `queue.Backoff` (for
reconciles) and `watch.WatchBackoff` (for watches) build on it and add jitter.
"""

import math
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Doubling:
    """A delay that starts at `first` seconds and doubles after each further failure, up to `longest` seconds."""

    first: float
    longest: float

    def after(self, failures: int) -> float:
        """Return the delay in seconds after `failures` consecutive failures (at least one).

        The exponent is capped too, because `2.0 ** 1024` raises OverflowError (trap 18).
        """
        most = max(math.ceil(math.log2(self.longest / self.first)), 0)
        return min(self.first * 2.0 ** min(max(failures - 1, 0), most), self.longest)
