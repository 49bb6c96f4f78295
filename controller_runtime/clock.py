"""Injectable time. Code that waits or measures takes a `Clock`, so that tests can control time.

Use `monotonic` for durations, `boottime` to detect that the machine was suspended, and `now` for timestamps that users
or other machines read.
"""

import asyncio
import time
from datetime import UTC, datetime
from typing import Protocol


class Clock(Protocol):
    """A source of time."""

    def monotonic(self) -> float:
        """Return a clock reading in seconds. Only the difference between two readings is meaningful.

        The clock never goes backwards, and it stops while the machine is suspended.
        """

    def boottime(self) -> float:
        """Return a clock reading in seconds. Unlike `monotonic`, it includes time spent suspended (trap 26)."""

    def now(self) -> datetime:
        """Return the current time as an aware UTC datetime. It can jump, so do not measure durations with it."""

    async def sleep(self, seconds: float) -> None:
        """Wait for `seconds`, as measured by `monotonic`. With zero seconds, just yield to other tasks."""


class SystemClock:
    """The machine's own clocks."""

    def monotonic(self) -> float:
        """Return the reading of CLOCK_MONOTONIC, in seconds."""
        return time.monotonic()

    def boottime(self) -> float:
        """Return the reading of CLOCK_BOOTTIME, in seconds."""
        return time.clock_gettime(time.CLOCK_BOOTTIME)

    def now(self) -> datetime:
        """Return the current date and time in UTC."""
        return datetime.now(UTC)

    async def sleep(self, seconds: float) -> None:
        """Wait for `seconds` with `asyncio.sleep`."""
        await asyncio.sleep(seconds)
