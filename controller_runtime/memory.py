"""How the process treats its memory once the caches are full.

A garbage collection stops the event loop for as long as it takes to walk its generation. What an operator keeps lives long and holds
no cycles, so the young generations are kept small, and the oldest, which is as large as the cluster, is walked when there is nothing to do.
"""

import asyncio
import gc
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

THRESHOLDS: Final = (10_000, 1, 2_000)
"""Allocations before a young collection, young ones before a middle one, middle ones before a full one in a process that is never idle."""
LOOK_SECONDS: Final = 60.0
IDLE_SHARE: Final = 0.05
"""A process that used less of a core since the last look is idle."""


def settle_garbage_collector() -> None:
    """Collect once, move what lives now out of the collector's sight, and make later collections short."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(*THRESHOLDS)


@contextmanager
def collecting_when_idle() -> Iterator[None]:
    """Make a full collection after an idle minute, if anything has reached the oldest generation since the last. Needs a running loop."""
    loop = asyncio.get_running_loop()
    timer: asyncio.TimerHandle

    def look(used: float) -> None:
        nonlocal timer
        if time.process_time() - used < IDLE_SHARE * LOOK_SECONDS and gc.get_count()[2]:
            gc.collect()
        timer = loop.call_later(LOOK_SECONDS, look, time.process_time())

    timer = loop.call_later(LOOK_SECONDS, look, time.process_time())
    try:
        yield
    finally:
        timer.cancel()
