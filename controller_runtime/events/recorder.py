"""The event recorder. It accepts events synchronously, writes them in the background, and never raises to the caller.

If the same event (same object, type, reason and action) occurs again within six minutes, the recorder counts the repeat
instead of creating another Event. It writes the count to the Event's `series` field, first after five seconds and then
at growing intervals. A thousand repeats therefore cost one POST and a few PATCHes.

A spam filter limits the requests for each combination of object, type and reason. Above the limit, count updates are
delayed and new Events are dropped.

The client must not restrict writes to the leader (no `Fence`), because the manager flushes the last events after the
lease is released (trap 46).
"""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict, deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Protocol

from controller_runtime.backoff import Doubling
from controller_runtime.clock import Clock, SystemClock
from controller_runtime.events.event import (
    EVENTS,
    Event,
    EventKey,
    EventType,
    ObjectReference,
    event_body,
    event_name,
    series_patch,
)
from controller_runtime.events.spam import SpamFilter
from controller_runtime.micro_time import micro_time
from controller_runtime.observability.protocols import SILENT, EventMetrics
from controller_runtime.transport import (
    AlreadyExists,
    ApiError,
    NotFound,
    NotServed,
    PatchType,
    Resource,
    TransportError,
)

_logger = logging.getLogger(__name__)
SERIES_SECONDS = 360.0
"""A series ends when its event has not occurred for this long."""
FIRST_PAUSE = 5.0
LONGEST_PAUSE = 60.0
"""The interval between writes of a series starts at `FIRST_PAUSE` and doubles up to this many seconds."""
MAX_SERIES = 4096
_HELP = 4
"""With a backlog of events, the number of concurrent writers is multiplied by this factor."""
TRIES = 12
_RETRY = Doubling(first=0.5, longest=10.0)
_REQUEST_SECONDS = 10.0


class EventClient(Protocol):
    """The client interface that the recorder uses."""

    async def create(
        self, resource: Resource, body: Mapping[str, Any] | bytes, *, namespace: str | None = None
    ) -> bytes:
        """Create an object."""

    async def patch(
        self,
        resource: Resource,
        name: str,
        body: Mapping[str, Any] | Sequence[Any] | bytes,
        patch_type: PatchType,
        *,
        namespace: str | None = None,
    ) -> bytes:
        """Change parts of an object."""


@dataclass(slots=True, eq=False)
class _Series:
    """An event and the number of times it has occurred. A series is in the write queue at most once."""

    key: EventKey
    event: Event
    name: str
    first_time: datetime
    last_time: datetime
    last_seen: float
    """The monotonic time at which the event last occurred."""
    count: int = 1
    written_count: int = 0
    """The count stored on the server; 0 if the Event does not exist yet."""
    written_at: float = 0.0
    pause: float = FIRST_PAUSE
    due: float = 0.0
    held_until: float = 0.0
    """The spam filter blocks the series until this time."""
    busy: bool = False
    """Whether the series is in the write queue or is being written."""

    def next_look(self) -> float:
        """Return the next time to check whether the repeat count must be written.

        That is when the next write is due or when the event has stopped repeating, whichever comes first. The spam
        filter can postpone it.
        """
        return max(min(self.due, self.last_seen + FIRST_PAUSE), self.held_until)


class EventRecorder:
    """Writes Kubernetes events in the background. The method `event` is synchronous, and never blocks or raises.

    - At most `capacity` writes are queued. The default is enough for a thousand nodes that each finish two stages in a
      minute. When the queue is full, the oldest write is dropped and counted in the metrics.
    - Writes are sent in order of arrival, at most `concurrency` at a time, to limit the load on the API server. That
      limit is four times as high while the queue is over a quarter full, so that a large rollout loses no events.
    - A write is tried twelve times while the API server is unavailable. A rejected write is not retried.
    """

    def __init__(
        self,
        client: EventClient,
        reporting_controller: str,
        reporting_instance: str,
        namespace_of_cluster_scoped: str = "default",
        *,
        clock: Clock | None = None,
        metrics: EventMetrics | None = None,
        capacity: int = 4096,
        concurrency: int = 2,
    ) -> None:
        self._client = client
        self._reporting_controller = reporting_controller
        self._reporting_instance = reporting_instance
        self._clock: Clock = SystemClock() if clock is None else clock
        self._metrics: EventMetrics = SILENT if metrics is None else metrics
        self._capacity = capacity
        self._concurrency = concurrency
        self._default_namespace = namespace_of_cluster_scoped
        self._series: OrderedDict[EventKey, _Series] = OrderedDict()  # least recently seen first
        self._counting: dict[_Series, None] = {}  # series with an unwritten count
        self._queue: deque[_Series] = deque()
        self._writing = 0
        self._spam = SpamFilter()
        self._has_work = asyncio.Event()
        self._is_behind = asyncio.Event()
        self._has_counts = asyncio.Event()
        self._idle = asyncio.Event()

    def event(
        self,
        regarding: ObjectReference,
        *,
        type: EventType,  # noqa: A002 - the API's word
        reason: str,
        action: str,
        note: str,
        related: ObjectReference | None = None,
        subject: str | None = None,
    ) -> None:
        """Record an event about the object `regarding`. Call this method from the event loop's thread.

        `reason` is a CamelCase word for the cause, and `action` is what was done. `note` is a sentence, which is
        truncated to 1024 bytes. Invalid arguments are logged, not raised (OBS-6).

        Repeats of an event are counted in one Event. A repeat has the same object, type, reason and `subject`. If no
        subject is given, the action is compared instead.
        """
        try:
            self._record(
                Event(
                    regarding=regarding,
                    related=related,
                    type=type,
                    reason=reason,
                    action=action,
                    note=str(note),
                    subject=subject,
                )
            )
        except Exception:
            self._metrics.dropped(reason="invalid")
            _logger.exception("an event was not recorded")

    async def run(self) -> None:
        """Write events until cancelled."""
        async with asyncio.TaskGroup() as group:
            for number in range(_HELP * self._concurrency):
                helps = number >= self._concurrency
                least, news = (self._capacity // 4, self._is_behind) if helps else (0, self._has_work)
                group.create_task(self._write_forever(least, news), name=f"event writer {number}")
            group.create_task(self._count_forever(), name="event series")

    async def flush(self, timeout: float) -> None:  # noqa: ASYNC109 - called from outside any scope of ours
        """Write all pending events and repeat counts, taking at most `timeout` seconds.

        This method also works after `run` has ended.
        """
        for series in list(self._counting):
            del self._counting[series]
            self._enqueue(series)
        try:
            async with asyncio.timeout(timeout):
                await asyncio.gather(*(self._write_what_waits() for _ in range(_HELP * self._concurrency)))
                while self._writing:
                    self._idle.clear()
                    await self._idle.wait()
        except TimeoutError:
            _logger.warning(
                "timed out writing events; number of unwritten events: %d", len(self._queue) + self._writing
            )

    # --------------------------------------------------------------------------------------------- taking in

    def _record(self, event: Event) -> None:
        if event.type not in ("Normal", "Warning") or not (event.reason and event.action and event.regarding.name):
            raise ValueError(f"an event needs a type, a reason, an action and an object: {event}")
        now = self._clock.monotonic()
        self._end_old_series(now)
        key = EventKey.of(event)
        series = self._series.get(key)
        if series is not None:
            series.count += 1
            series.last_seen = now
            series.last_time = self._clock.now()
            self._series.move_to_end(key)
            self._count_later(series, now)
            return
        if not self._spam.allows(key, now):
            self._metrics.dropped(reason="spam")
            return
        time = self._clock.now()
        series = _Series(key, event, event_name(event.regarding.name), time, time, now)
        self._series[key] = series
        self._enqueue(series)

    def _end_old_series(self, now: float) -> None:
        """Stop tracking events that no longer repeat. Their pending writes are still sent."""
        while self._series:
            oldest = next(iter(self._series.values()))
            if now - oldest.last_seen <= SERIES_SECONDS and len(self._series) < MAX_SERIES:
                return
            del self._series[oldest.key]

    def _count_later(self, series: _Series, now: float) -> None:
        if not series.busy and series not in self._counting:
            series.due = max(series.written_at + series.pause, now + FIRST_PAUSE)
            self._counting[series] = None
            self._has_counts.set()

    def _enqueue(self, series: _Series) -> None:
        if len(self._queue) >= self._capacity:
            oldest = self._queue.popleft()
            oldest.busy = False
            self._forget(oldest)
            self._metrics.dropped(reason="queue_full")
        series.busy = True
        self._queue.append(series)
        self._has_work.set()
        if len(self._queue) > self._capacity // 4:
            self._is_behind.set()

    def _forget(self, series: _Series) -> None:
        """Forget a series whose write failed or was dropped, so that the next repeat creates a new Event."""
        if self._series.get(series.key) is series:
            del self._series[series.key]

    # ----------------------------------------------------------------------------------------------- writing

    async def _count_forever(self) -> None:
        """Queue a write for each repeated event whenever the count in its Event needs updating.

        Counts are updated at growing intervals. A count is also updated as soon as the event stops repeating, so that
        the final count is not minutes late. The spam filter can delay an update.
        """
        while True:
            if not self._counting:
                self._has_counts.clear()
                await self._has_counts.wait()
            now = self._clock.monotonic()
            for series in list(self._counting):
                quiet = now - series.last_seen >= FIRST_PAUSE
                if series.due > now and (not quiet or series.held_until > now):
                    continue
                wait = self._spam.seconds_until_allowed(series.key, now)
                if wait > 0:
                    series.due = series.held_until = now + wait
                    continue
                self._spam.allows(series.key, now)
                del self._counting[series]
                self._enqueue(series)
            next_due = min((it.next_look() for it in self._counting), default=now)
            await self._clock.sleep(min(max(next_due - now, 0.1), FIRST_PAUSE))

    async def _write_forever(self, least: int, news: asyncio.Event) -> None:
        """Write queued events whenever the queue has more than `least` entries.

        Otherwise wait for `news`, which is set when the queue grows beyond that length.
        """
        while True:
            while len(self._queue) <= least:
                news.clear()
                await news.wait()
            await self._write(self._queue.popleft())

    async def _write_what_waits(self) -> None:
        while self._queue:
            await self._write(self._queue.popleft())

    async def _write(self, series: _Series) -> None:
        self._writing += 1
        try:
            await self._write_with_retries(series)
            series.busy = False
            if series.count > series.written_count > 0:
                self._count_later(series, self._clock.monotonic())
        except asyncio.CancelledError:
            self._queue.appendleft(series)  # for the last flush
            raise
        except Exception:
            self._forget(series)
            self._metrics.dropped(reason="rejected")
            _logger.exception("an event about %s could not be written", series.event.regarding.name)
        finally:
            self._writing -= 1
            if self._writing == 0:
                self._idle.set()

    async def _write_with_retries(self, series: _Series) -> None:
        for attempt in range(TRIES):
            count = series.count
            try:
                async with asyncio.timeout(_REQUEST_SECONDS):
                    await self._send(series, count)
            except AlreadyExists:
                pass  # an earlier attempt succeeded, but its response was lost
            except (NotServed, TransportError, TimeoutError):
                await self._clock.sleep(_RETRY.after(attempt + 1))
                continue
            except NotFound as error:
                if series.written_count == 0:
                    return self._give_up(series, error, reason="rejected")  # the namespace is gone
                series.written_count = 0  # the Event expired; the server keeps them for an hour
                series.name = event_name(series.event.regarding.name)
                continue
            except ApiError as error:
                if error.status != 429 and error.status < 500:
                    return self._give_up(series, error, reason="rejected")
                await self._clock.sleep(_RETRY.after(attempt + 1))
                continue
            return self._wrote(series, count)
        return self._give_up(series, None, reason="unreachable")

    async def _send(self, series: _Series, count: int) -> None:
        namespace = series.event.regarding.namespace or self._default_namespace
        patch = series_patch(count=count, time=micro_time(series.last_time))
        if series.written_count:
            await self._client.patch(EVENTS, series.name, patch, PatchType.MERGE, namespace=namespace)
            return
        body = event_body(
            series.event,
            name=series.name,
            namespace=namespace,
            time=micro_time(series.first_time),
            reporting_controller=self._reporting_controller,
            reporting_instance=self._reporting_instance,
        )
        await self._client.create(EVENTS, body if count == 1 else {**body, **patch}, namespace=namespace)

    def _wrote(self, series: _Series, count: int) -> None:
        self._metrics.written()
        if series.written_count:
            series.pause = min(series.pause * 2, LONGEST_PAUSE)
        series.written_count = count
        series.written_at = self._clock.monotonic()

    def _give_up(self, series: _Series, error: ApiError | None, *, reason: str) -> None:
        self._forget(series)
        self._metrics.dropped(reason=reason)
        _logger.warning(
            "event %s about %s %s was not written: %s",
            series.event.reason,
            series.event.regarding.kind,
            series.event.regarding.name,
            error or "the API server did not respond",
        )
