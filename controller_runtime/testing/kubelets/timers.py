"""The wake-up times of all pods, in one heap with one loop timer.

An idle simulation needs no task or timer per node or pod.
"""

import asyncio
import heapq
import math
from collections.abc import Callable


class Timers:
    """Calls `fire(key)` at the time set for each key. Setting a key again replaces its previous time."""

    def __init__(self, fire: Callable[[str], None]) -> None:
        self._fire = fire
        self._due: dict[str, float] = {}
        self._heap: list[tuple[float, str]] = []
        self._handle: asyncio.TimerHandle | None = None
        self._next = math.inf

    def set(self, key: str, when: float) -> None:
        """Schedule `fire(key)` for loop time `when`. If `when` is infinity, the key never fires."""
        if self._due.get(key, math.inf) == when:
            return
        if when == math.inf:
            self._due.pop(key, None)
            return
        self._due[key] = when
        heapq.heappush(self._heap, (when, key))
        if when < self._next:
            self._arm(when)

    def drop(self, key: str) -> None:
        """Cancel the timer of this key."""
        self._due.pop(key, None)

    def close(self) -> None:
        """Cancel all timers."""
        self._due.clear()
        self._heap.clear()
        self._arm(math.inf)

    def _arm(self, when: float) -> None:
        if self._handle is not None:
            self._handle.cancel()
            self._handle = None
        self._next = when
        if when < math.inf:
            self._handle = asyncio.get_running_loop().call_at(when, self._ring)

    def _ring(self) -> None:
        self._handle, self._next = None, math.inf
        now = asyncio.get_running_loop().time()
        due: list[str] = []
        while self._heap and self._heap[0][0] <= now:
            when, key = heapq.heappop(self._heap)
            if self._due.get(key) == when:
                del self._due[key]
                due.append(key)
        try:
            for key in due:
                self._fire(key)
        finally:
            while self._heap and self._due.get(self._heap[0][1]) != self._heap[0][0]:
                heapq.heappop(self._heap)
            if self._heap and self._heap[0][0] < self._next:
                self._arm(self._heap[0][0])
