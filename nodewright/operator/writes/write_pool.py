"""Runs a limited number of writes concurrently, the most urgent first. They are cancelled when leadership ends."""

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
"""One in this many work items is chosen by longest wait instead of by urgency, so that no item waits forever."""


class PassWrites:
    """Tracks the unfinished writes of one reconcile.

    The reconcile waits briefly for them. A write that ends after that wait requeues the NodeWright.
    """

    def __init__(self) -> None:
        self._open = 0
        self._settled: anyio.Event | None = None
        self.detached = False
        """The reconcile has stopped waiting."""
        self.clean = True
        """No write has failed so far."""

    @property
    def settled(self) -> bool:
        """Whether all writes have ended."""
        return self._open == 0

    def begun(self) -> None:
        """Count a write that has started."""
        self._open += 1

    def ended(self) -> None:
        """Count a write that has ended."""
        self._open -= 1
        if self._open == 0 and self._settled is not None:
            self._settled.set()

    async def wait(self, seconds: float) -> None:
        """Wait up to `seconds` for all writes to end, then record in `detached` that the reconcile stopped waiting."""
        if self._open:
            self._settled = anyio.Event()
            with anyio.move_on_after(seconds):
                await self._settled.wait()
        self.detached = True


class WritePool:
    """Runs work items with a concurrency limit, by urgency and then in order of submission.

    While writes that finish a node are queued, the limit is raised by `reserve`, so that those writes need not wait for
    slow writes in flight. A `Work` item must not raise any exception other than cancellation.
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
        """Start running work in `group`."""
        self._group = group
        self._active = 0

    def stop(self) -> None:
        """Stop accepting work and drop what is queued. Running work ends with the task group."""
        self._group = None
        for lane in self._waiting:
            lane.clear()

    def submit(self, work: Work, urgency: Urgency = Urgency.REPORTS) -> None:
        """Run `work` as soon as the concurrency limit allows. Raises RuntimeError if the pool is not running."""
        if self._group is None:
            raise RuntimeError("the write pool is not running: only the leader writes")
        self._waiting[urgency].append((next(self._numbers), tracing.get_current(), work))
        if self._active < self._room():
            self._active += 1
            self._group.start_soon(self._run)

    def _room(self) -> int:
        """Return the current concurrency limit."""
        return self._limit + (self._reserve if self._waiting[Urgency.GIVES_BACK] else 0)

    def _next(self) -> deque[tuple[int, tracing.Context, Work]] | None:
        """Return the queue to take from next, or None if all are empty."""
        waiting = [lane for lane in self._waiting if lane]
        self._taken += 1
        if self._taken % OLDEST_EVERY == 0:
            return min(waiting, key=lambda lane: lane[0][0], default=None)
        return waiting[0] if waiting else None

    async def _run(self) -> None:
        try:
            while self._active <= self._room() and (lane := self._next()) is not None:
                _, context, work = lane.popleft()
                # Attach the submitter's trace, so that its requests are spans of the reconcile that planned them.
                token = tracing.attach(context)
                try:
                    await work()
                finally:
                    tracing.detach(token)
        finally:
            self._active -= 1
