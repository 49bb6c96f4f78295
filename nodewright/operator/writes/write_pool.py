"""Where writes run: a fixed number at once at most, the urgent ones first, all owned by one task group that ends with leadership."""

import itertools
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Final

import anyio
from anyio.abc import TaskGroup
from opentelemetry import context as tracing

from nodewright.model.node_plan import Urgency

Work = Callable[[], Awaitable[None]]
OLDEST_EVERY: Final = 8
"""One in so many works is the one that has waited longest, however little urgent: none waits for ever."""


class PassWrites:
    """Counts the writes of one pass. A pass waits a moment for them; those that are late report by themselves."""

    def __init__(self) -> None:
        self._open = 0
        self._settled: anyio.Event | None = None
        self.detached = False
        """The pass has gone on."""
        self.clean = True
        """Nothing of it failed so far."""

    @property
    def settled(self) -> bool:
        """All writes have ended."""
        return self._open == 0

    def begun(self) -> None:
        """One more write."""
        self._open += 1

    def ended(self) -> None:
        """One less."""
        self._open -= 1
        if self._open == 0 and self._settled is not None:
            self._settled.set()

    async def wait(self, seconds: float) -> None:
        """Wait until all have ended, at most so long; then the pass is on its own."""
        if self._open:
            self._settled = anyio.Event()
            with anyio.move_on_after(seconds):
                await self._settled.wait()
        self.detached = True


class WritePool:
    """Runs works with a limit: the most urgent first, and of one urgency in the order in which they came.

    For nodes that are given back `reserve` more may run, so that they need not wait for slow writes that began before.
    `Work` must not raise but for cancellation.
    """

    def __init__(self, limit: int, *, reserve: int = 0) -> None:
        self._limit = limit
        self._reserve = reserve
        self._active = 0
        self._waiting: tuple[deque[tuple[int, tracing.Context, Work]], ...] = tuple(deque() for _ in Urgency)
        self._numbers = itertools.count()
        self._taken = 0
        self._group: TaskGroup | None = None

    def start(self, group: TaskGroup) -> None:
        """Run works in `group` from now on."""
        self._group = group
        self._active = 0

    def stop(self) -> None:
        """Take no more works and drop those that have not begun. Those under way end with the group."""
        self._group = None
        for lane in self._waiting:
            lane.clear()

    def submit(self, work: Work, urgency: Urgency = Urgency.REPORTS) -> None:
        """Run `work` as soon as there is room. Raises RuntimeError when the pool does not run."""
        if self._group is None:
            raise RuntimeError("the write pool does not run: writes happen only while leading")
        self._waiting[urgency].append((next(self._numbers), tracing.get_current(), work))
        if self._active < self._room():
            self._active += 1
            self._group.start_soon(self._run)

    def _room(self) -> int:
        """How many works may run now."""
        return self._limit + (self._reserve if self._waiting[Urgency.GIVES_BACK] else 0)

    def _next(self) -> deque[tuple[int, tracing.Context, Work]] | None:
        """Where the work is that comes now; None without any."""
        waiting = [lane for lane in self._waiting if lane]
        self._taken += 1
        if self._taken % OLDEST_EVERY == 0:
            return min(waiting, key=lambda lane: lane[0][0], default=None)
        return waiting[0] if waiting else None

    async def _run(self) -> None:
        try:
            while self._active <= self._room() and (lane := self._next()) is not None:
                _, context, work = lane.popleft()
                # Its requests are spans of the pass that planned it, whoever's turn it is.
                token = tracing.attach(context)
                try:
                    await work()
                finally:
                    tracing.detach(token)
        finally:
            self._active -= 1
