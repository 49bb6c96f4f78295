"""The work queue, which decides which key is processed next and when.

A dict holds one entry per pending key. Ready keys are in a heap ordered by priority, and delayed keys in a heap ordered
by time. Heap nodes are not removed from the middle: a node whose ticket differs from its entry's is skipped. One loop
timer moves keys from waiting to ready. All methods except `get` are synchronous and therefore atomic.
"""

from __future__ import annotations

import asyncio
import heapq
import itertools
import logging
import math
from collections import Counter, deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, TypeVar

import msgspec

from controller_runtime.observability.protocols import SILENT, QueueMetrics
from controller_runtime.queue.backoff import Backoff

_logger = logging.getLogger(__name__)

MAX_TRIGGERS = 8
"""The maximum number of trigger names kept per key. It limits the size of spans."""
_SLACK = 64
"""A heap is rebuilt when it has more than two nodes per pending key, plus this many."""


class Priority(IntEnum):
    """The priority of a key. Workers receive keys with higher values first. Any other integer works too."""

    LOW = -100
    """For keys from an initial list or a resync."""
    NORMAL = 0
    """For keys whose object changed."""
    HIGH = 100
    """For deletions and deadlines."""


class QueueShutDown(Exception):  # noqa: N818 - not an error: the way a worker learns that there is no more work
    """Raised by `get` once the queue was shut down."""


class Request(msgspec.Struct, frozen=True):
    """A request to reconcile one key, as a worker receives it from the queue."""

    key: str
    """`name` or `namespace/name`."""
    triggers: tuple[str, ...] = ()
    """Short names for why the key was queued: at most eight, without duplicates, in order of arrival."""
    queue_seconds: float = 0.0
    """How long the key had been ready before a worker took it."""


@dataclass(slots=True, eq=False)
class _Entry:
    """The pending state of one key."""

    key: str
    priority: int
    due: float
    """The loop time at which the key is due, before `min_interval` is applied."""
    ticket: int = -1
    """The ID of this entry's current heap node, or -1 while the key is being processed."""
    ready_order: int = -1
    """The position among ready keys of the same priority, or -1 until the key is ready."""
    ready_since: float = math.nan
    triggers: dict[str, None] = field(default_factory=dict)


@dataclass(slots=True, eq=False)
class _Run:
    """A key that is being processed."""

    entry: _Entry
    since: float


_Node = TypeVar("_Node", bound=tuple[Any, ...])


class WorkQueue:
    """A deduplicating queue of keys.

    - A key is handed out at least once after each add, and never to two workers at the same time (trap 19).
    - An add never delays a key: the earliest due time and the highest priority win (trap 21).
    - A key is handed out at most once per `min_interval`. Adds in between are merged.
    - If `get` is cancelled after it received a key, the key returns to its position (trap 20).
    - After `shut_down`, waiting `get` calls raise `QueueShutDown`, adds are ignored and pending keys are dropped.
      Nothing is lost, because a new process lists everything again (trap 23).

    All calls must come from one event loop, whose clock the queue uses. A worker must call `done` in a `finally`.
    """

    def __init__(
        self,
        name: str,
        *,
        min_interval: float | Callable[[str], float] = 0.0,
        backoff: Backoff | None = None,
        metrics: QueueMetrics | None = None,
        has_workers: Callable[[], bool] = lambda: True,
    ) -> None:
        self.name = name
        self._has_workers = has_workers
        self._min_interval = min_interval
        self._backoff = Backoff() if backoff is None else backoff
        self._metrics: QueueMetrics = SILENT if metrics is None else metrics
        self._entries: dict[str, _Entry] = {}
        self._ready: list[tuple[int, int, int, _Entry]] = []  # (-priority, ready_order, ticket, entry)
        self._waiting: list[tuple[float, int, _Entry]] = []  # (time, ticket, entry)
        self._running: dict[str, _Run] = {}
        self._failures: dict[str, int] = {}
        self._not_before: dict[str, float] = {}  # by time of hand-out: the oldest is first
        self._run_seconds: dict[str, float] = {}  # same keys as _not_before, plus the one being evaluated
        self._getters: deque[asyncio.Future[Request]] = deque()
        self._numbers = itertools.count()
        self._timer: asyncio.TimerHandle | None = None
        self._shut_down = False
        self._metrics.attach(self)

    # ------------------------------------------------------------------------------------------------ adding

    def add(self, key: str, *, priority: int = Priority.NORMAL, after: float = 0.0, trigger: str | None = None) -> None:
        """Enqueue `key`, to be handed out after `after` seconds (immediately by default).

        `trigger` is a low-cardinality name of the cause, kept until the key is handed out. A negative delay counts as
        zero, and one that is not finite raises ValueError.
        """
        if self._shut_down:
            return
        if not math.isfinite(after):
            raise ValueError(f"the delay of {key!r} must be a finite number of seconds, not {after}")
        now = self._now()
        due = now + max(0.0, after)
        if after > 0:
            self._metrics.retried()
        entry = self._entries.get(key)
        if entry is None:
            entry = self._entries[key] = _Entry(key, priority, due)
            self._metrics.added()
            stale = True
        else:
            is_ready = entry.ready_order >= 0
            stale = priority > entry.priority or (due < entry.due and not is_ready)
            entry.due = min(due, entry.due)
            entry.priority = max(priority, entry.priority)
        if trigger is not None and len(entry.triggers) < MAX_TRIGGERS:
            entry.triggers[trigger] = None
        if stale and key not in self._running:
            self._place(entry, now)
            self._hand_out(now)

    def add_rate_limited(self, key: str, *, priority: int = Priority.NORMAL, trigger: str | None = None) -> None:
        """Count a failure of `key` and add it after its backoff."""
        if self._shut_down:
            return
        failures = self._failures.get(key, 0)
        self._failures[key] = failures + 1
        self.add(key, priority=priority, after=self._backoff.delay(failures), trigger=trigger)

    def forget(self, key: str) -> None:
        """Reset the failure count of `key`.

        A count that is never reset leaks memory, and delays retries for a new object with the same name (trap 22).
        """
        self._failures.pop(key, None)

    # -------------------------------------------------------------------------------------------- handing out

    async def get(self) -> Request:
        """Wait for the next ready key and take it. Raises QueueShutDown after `shut_down`."""
        now = self._now()
        entry = self._pop_ready()
        if entry is not None:
            return self._take(entry, now)
        if self._shut_down:
            raise QueueShutDown
        getter: asyncio.Future[Request] = asyncio.get_running_loop().create_future()
        self._getters.append(getter)
        try:
            return await getter
        except asyncio.CancelledError:
            if not getter.cancelled() and getter.exception() is None:
                self._put_back(getter.result().key)
            elif getter in self._getters:
                self._getters.remove(getter)
            raise

    def done(self, key: str) -> None:
        """Finish processing `key`, and requeue it once if it was added meanwhile. Call it in a `finally` (trap 20)."""
        run = self._running.pop(key, None)
        if run is None:
            return
        now = self._now()
        self._metrics.finished(ran=now - run.since)
        if self._shut_down:
            return
        self._keep_apart(key, run, now)
        entry = self._entries.get(key)
        if entry is not None:
            self._place(entry, now)
            self._hand_out(now)

    def shut_down(self) -> None:
        """Drop all pending keys, make every waiting `get` raise QueueShutDown, and ignore later adds. Idempotent."""
        self._shut_down = True
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        for state in (self._entries, self._ready, self._waiting, self._failures, self._not_before, self._run_seconds):
            state.clear()
        while self._getters:
            getter = self._getters.popleft()
            if not getter.done():
                getter.set_exception(QueueShutDown())

    # ---------------------------------------------------------------------------------------------- looking

    def __len__(self) -> int:
        """Number of pending keys, ready or not."""
        return len(self._entries)

    def failures(self, key: str) -> int:
        """Return how often `key` has failed since the last `forget`."""
        return self._failures.get(key, 0)

    def last_run_seconds(self, key: str) -> float:
        """Return how many seconds `key` took to process last time, or 0 if that is no longer known.

        A `min_interval` function can use this value to process slow keys less often.
        """
        return self._run_seconds.get(key, 0.0)

    def depths(self) -> Mapping[int, int]:
        """Return the number of ready keys by priority. The result is empty without workers, as on a non-leader."""
        if not self._has_workers():
            return {}
        return Counter(node[3].priority for node in self._ready if node[2] == node[3].ticket)

    def running_seconds(self) -> list[float]:
        """Return the elapsed time of each key that is being processed."""
        if not self._running:
            return []
        now = self._now()
        return [now - run.since for run in self._running.values()]

    # --------------------------------------------------------------------------------------------- internals

    @staticmethod
    def _now() -> float:
        return asyncio.get_running_loop().time()

    def _place(self, entry: _Entry, now: float) -> None:
        """Push a new heap node for `entry`, which makes its older nodes stale."""
        entry.ticket = next(self._numbers)
        due = max(entry.due, self._not_before.get(entry.key, entry.due))
        if due > now:
            heapq.heappush(self._waiting, (due, entry.ticket, entry))
            self._waiting = _without_void_nodes(self._waiting, live=len(self._entries))
            self._set_timer()
            return
        if entry.ready_order < 0:
            entry.ready_order = entry.ticket
            entry.ready_since = now
        heapq.heappush(self._ready, (-entry.priority, entry.ready_order, entry.ticket, entry))
        self._ready = _without_void_nodes(self._ready, live=len(self._entries))

    def _hand_out(self, now: float) -> None:
        """Give ready keys to waiting `get` calls."""
        while self._getters:
            if self._getters[0].done():  # cancelled, and its task has not run yet
                self._getters.popleft()
                continue
            entry = self._pop_ready()
            if entry is None:
                return
            self._getters.popleft().set_result(self._take(entry, now))

    def _pop_ready(self) -> _Entry | None:
        while self._ready:
            _, _, ticket, entry = heapq.heappop(self._ready)
            if ticket == entry.ticket:
                return entry
        return None

    def _take(self, entry: _Entry, now: float) -> Request:
        del self._entries[entry.key]
        entry.ticket = -1
        self._running[entry.key] = _Run(entry, now)
        waited = now - entry.ready_since
        self._metrics.handed_out(waited=waited)
        return Request(entry.key, tuple(entry.triggers), waited)

    def _put_back(self, key: str) -> None:
        """Requeue a key that a cancelled `get` had already received.

        The key keeps its position and triggers. Any add of the same key in the meantime is merged into it.
        """
        run = self._running.pop(key, None)
        if run is None or self._shut_down:
            return
        now = self._now()
        entry = run.entry
        newer = self._entries.get(key)
        if newer is not None:
            entry.priority = max(entry.priority, newer.priority)
            entry.triggers |= newer.triggers
        self._entries[key] = entry
        self._place(entry, now)
        self._hand_out(now)

    def _keep_apart(self, key: str, run: _Run, now: float) -> None:
        """Record the earliest time at which `key` may be handed out again, and drop expired records."""
        self._run_seconds[key] = now - run.since
        not_before = run.since + self._interval(key)
        self._not_before.pop(key, None)
        if not_before > now:
            self._not_before[key] = not_before
        else:
            del self._run_seconds[key]
        while self._not_before:
            oldest = next(iter(self._not_before))
            if self._not_before[oldest] > now:
                return
            del self._not_before[oldest]
            self._run_seconds.pop(oldest, None)

    def _interval(self, key: str) -> float:
        if not callable(self._min_interval):
            return self._min_interval
        try:
            return self._min_interval(key)
        except Exception:
            # A failing interval function must not block the key.
            _logger.exception("queue %s: the min_interval function failed for key %s", self.name, key)
            return 0.0

    def _set_timer(self) -> None:
        while self._waiting and self._waiting[0][1] != self._waiting[0][2].ticket:
            heapq.heappop(self._waiting)
        if not self._waiting:
            return
        due = self._waiting[0][0]
        if self._timer is not None:
            if self._timer.when() <= due:
                return
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_at(due, self._wake_up, due)

    def _wake_up(self, due: float) -> None:
        """Move every due key from waiting to ready. The loop may call this slightly before `due`."""
        self._timer = None
        now = max(due, self._now())
        while self._waiting and self._waiting[0][0] <= now:
            _, ticket, entry = heapq.heappop(self._waiting)
            if ticket == entry.ticket:
                self._place(entry, now)
        self._set_timer()
        self._hand_out(now)


def _without_void_nodes(heap: list[_Node], *, live: int) -> list[_Node]:
    """Return `heap`, rebuilt if most of its nodes are stale, so that memory stays proportional to the keys."""
    if len(heap) <= 2 * live + _SLACK:
        return heap
    kept = [node for node in heap if node[-2] == node[-1].ticket]
    heapq.heapify(kept)
    return kept
