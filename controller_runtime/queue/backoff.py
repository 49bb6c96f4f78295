"""The delay before a failed reconcile is retried. It grows while the reconciles of the same object keep failing."""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import dataclass

from controller_runtime.backoff import Doubling


@dataclass(frozen=True, slots=True, kw_only=True)
class Backoff:
    """Exponential retry delays with jitter.

    The delay is `base * 2**failures`, limited to `cap`. A random fraction of the delay, at most `jitter`, is then
    added. The defaults are those of Kubernetes' own controllers: 5 ms doubling up to 1000 s, with 10% jitter.
    """

    base: float = 0.005
    """The delay in seconds after the first failure."""
    cap: float = 1000.0
    """The longest delay in seconds, before jitter."""
    jitter: float = 0.1
    """The largest share of the delay that is added at random, so that keys do not all retry together."""
    uniform: Callable[[], float] = random.random
    """Returns random numbers in [0, 1) for the jitter."""

    def delay(self, failures: int) -> float:
        """Return the seconds to wait after a failure. `failures` counts the previous failures, so it starts at 0."""
        return Doubling(self.base, self.cap).after(failures + 1) * (1.0 + self.jitter * self.uniform())
