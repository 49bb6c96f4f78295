"""Measures event loop lag, which reveals code that blocks the loop."""

from __future__ import annotations

import logging
from collections.abc import Callable

from controller_runtime.clock import Clock, SystemClock

_logger = logging.getLogger(__name__)


class LoopLag:
    """Measures event loop lag by sleeping repeatedly and passing to `report` how many seconds late it woke up.

    Each sleep lasts `interval` seconds (default 0.25). Lags above `warn_above` seconds (default 1) are logged.
    """

    name = "loop lag"

    def __init__(
        self,
        report: Callable[[float], None],
        *,
        clock: Clock | None = None,
        interval: float = 0.25,
        warn_above: float = 1.0,
    ) -> None:
        self._report = report
        self._clock: Clock = SystemClock() if clock is None else clock
        self._interval = interval
        self._warn_above = warn_above

    async def run(self) -> None:
        """Measure and report the event loop's lag until cancelled."""
        while True:
            asked = self._clock.monotonic()
            await self._clock.sleep(self._interval)
            lag = max(0.0, self._clock.monotonic() - asked - self._interval)
            self._report(lag)
            if lag > self._warn_above:
                _logger.warning("the event loop was stalled for %.1f s", lag)
