"""Deadlines that count the time the machine had to spare: a test that waits for an outcome does not fail because others
ran beside it.

How long something takes is measured by benchmarks and by tests that say so; a wait only tells a slow system from one
that is stuck.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Final

STRETCH: Final = 4.0
"""A deadline becomes so many times as long where somebody waited for a CPU all the time."""
SLOW: Final = 2.0
"""Nothing tells how fast a CPU is, or how much of it a neighbour on the host takes: an idle machine may take so many
times as long.
"""
_PRESSURE: Final = Path("/proc/pressure/cpu")


def _contended() -> float:
    """Seconds since boot in which a process waited for a CPU; 0.0 on a system that does not count them."""
    try:
        some = _PRESSURE.read_text(encoding="ascii").splitlines()[0]
        return int(some.rpartition("total=")[2]) / 1e6
    except (OSError, ValueError, IndexError):
        return 0.0


class Deadline:
    """In ``seconds`` on a fast and idle machine, in up to eight times as many on a slow and busy one.

    Without ``patient`` it is in that many seconds of the clock, for what must not happen within them.
    """

    def __init__(self, seconds: float, *, patient: bool = True) -> None:
        self._seconds, self._stretch = (seconds * SLOW, STRETCH) if patient else (seconds, 1.0)
        self._began, self._contended = time.monotonic(), _contended()

    def left(self) -> float:
        """Seconds until it can have passed; when they are over, more may be left. Zero or less: it has passed."""
        waited = time.monotonic() - self._began
        contended = min(waited, _contended() - self._contended)
        return self._seconds - waited + contended * (1 - 1 / self._stretch)


def eventually(claim: Callable[[], object], *, within: float = 30.0) -> bool:
    """Whether the claim comes true in time. A server that does not answer yet is no answer."""
    deadline = Deadline(within)
    while True:
        with suppress(OSError):
            if claim():
                return True
        if deadline.left() <= 0:
            return False
        time.sleep(0.1)


async def until(claim: Callable[[], Awaitable[object]], what: str, *, within: float = 30.0) -> None:
    """Wait until the claim comes true; else an AssertionError."""
    deadline = Deadline(within)
    while not await claim():
        assert deadline.left() > 0, f"not in time: {what}"
        await asyncio.sleep(0.1)


@asynccontextmanager
async def patient_timeout(seconds: float) -> AsyncIterator[None]:
    """``asyncio.timeout`` with such a deadline."""
    deadline, loop = Deadline(seconds), asyncio.get_running_loop()
    async with asyncio.timeout(None) as timeout:

        def look() -> None:
            left = deadline.left()
            if left <= 0:
                timeout.reschedule(loop.time())
            else:
                timer[0] = loop.call_later(max(left, 0.1), look)

        timer = [loop.call_later(seconds, look)]
        try:
            yield
        finally:
            timer[0].cancel()
