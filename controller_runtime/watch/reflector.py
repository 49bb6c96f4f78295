"""The reflector, which lists and watches a resource by running the state machine in `machine.py`.

Each informer has one reflector. The reflector passes the objects to a `Sink`, which decodes and caches them. The
reflector retries every failure with `WatchBackoff`, sets a deadline on every network wait, and yields to other tasks
during long bursts of events.
"""

import asyncio
import inspect
import logging
import random
from collections import Counter, deque
from typing import Generic, Protocol, TypeVar

import msgspec

from controller_runtime.clock import Clock, SystemClock
from controller_runtime.transport import Absent, ApiError, Resource, Stream, TransportError
from controller_runtime.transport.errors import decode_status
from controller_runtime.watch import nesting
from controller_runtime.watch.backoff import WatchBackoff
from controller_runtime.watch.faults import fault_of_error, fault_of_event
from controller_runtime.watch.lines import LineSplitter
from controller_runtime.watch.machine import (
    Apply,
    Begin,
    Bookmark,
    Commit,
    Discard,
    Empty,
    Ended,
    Failed,
    Fault,
    FetchPage,
    Input,
    Item,
    OpenStream,
    Page,
    Pause,
    Stage,
    Start,
    State,
    step,
)

_logger = logging.getLogger(__name__)

PAGE_SIZE = 500
SHORTEST_WATCH = 300
LONGEST_WATCH = 600
DEADLINE_MARGIN = 10.0
"""A silent watch is abandoned this many seconds after the server's own timeout (trap 14)."""
SILENCE = 120.0
"""A watch that receives nothing for this many seconds counts as dead, provided that the server sends bookmarks.

Bookmarks arrive about once a minute (LIF-2a).
"""
LIST_STALL = 30.0
"""A streaming list is abandoned after this many seconds of silence."""
LIST_TIMEOUT = 120.0
SHORT_WATCH_SECONDS = 1.0
"""A watch that ends within this many seconds of being opened counts as failed (trap 15)."""
TURN_SECONDS = 0.01
"""The longest time to work before yielding to other tasks."""
_END_OF_LIST = "k8s.io/initial-events-end"


class WatchClient(Protocol):
    """The client interface that a reflector uses."""

    async def list(
        self,
        resource: Resource,
        *,
        namespace: str | None = None,
        label_selector: str | None = None,
        field_selector: str | None = None,
        limit: int | None = None,
        continue_: str | None = None,
        resource_version: str | None = None,
        resource_version_match: str | None = None,
        timeout: float = 60.0,  # noqa: ASYNC109 - the client's signature
    ) -> bytes:
        """Read a page of a collection."""

    async def stream(self, path: str, *, query: dict[str, str], gather: bool = True) -> Stream:
        """Open a watch. If `gather` is true, events that arrive in quick succession are read together."""


class HasMetadata(Protocol):
    """An object whose metadata has a resourceVersion."""

    @property
    def metadata(self) -> "HasVersion":
        """The metadata."""


class HasVersion(Protocol):
    """The metadata that a watch reads."""

    @property
    def resource_version(self) -> str:
        """The object's resourceVersion."""


Decoded = TypeVar("Decoded", bound=HasMetadata)


class Sink(Protocol[Decoded]):
    """Receives the objects that a `Reflector` lists and watches, and updates a cache. All methods are synchronous."""

    def decode(self, raw: bytes | msgspec.Raw) -> Decoded | None:
        """Decode one object from a list or a watch event.

        If the object is unreadable, log and count the failure, and return None (trap 50).
        """

    def begin(self) -> None:
        """Start collecting the objects of a new list. The cache stays unchanged until `commit`."""

    def stage(self, kind: str, item: Decoded) -> None:
        """Apply one change to the list that is being collected. `kind` is ADDED, MODIFIED or DELETED."""

    def discard(self) -> None:
        """Discard the incomplete list that is being collected."""

    def commit(self, resource_version: str) -> None:
        """Replace the cache with the completed list."""

    def apply(self, kind: str, item: Decoded) -> None:
        """Apply one change to the cache."""


class _Event(msgspec.Struct, frozen=True, gc=False):
    type: str
    object: msgspec.Raw


class _Meta(msgspec.Struct, frozen=True, rename={"resource_version": "resourceVersion", "continue_": "continue"}):
    resource_version: str = ""
    continue_: str = ""
    annotations: dict[str, str] = {}


class _Marked(msgspec.Struct, frozen=True):
    metadata: _Meta = _Meta()


class _Page(msgspec.Struct, frozen=True):
    metadata: _Meta = _Meta()
    items: list[msgspec.Raw] | None = None


_EVENT = msgspec.json.Decoder(_Event)
_BOOKMARK = msgspec.json.Decoder(_Marked)
_PAGE = msgspec.json.Decoder(_Page)


def _event(line: bytes) -> _Event:
    """Decode one line of a watch as an event. Use a slower parser if the JSON is nested too deeply (LIF-4b)."""
    try:
        return _EVENT.decode(line)
    except RecursionError:
        found = dict(nesting.parts(line))
        return _Event(
            msgspec.json.decode(found.get("type", b'""'), type=str), msgspec.Raw(found.get("object", b"null"))
        )


def _page(body: bytes) -> _Page:
    """Decode a page of a list. Use a slower parser if the JSON is nested too deeply (LIF-4b)."""
    try:
        return _PAGE.decode(body)
    except RecursionError:
        found = dict(nesting.parts(body))
        metadata = msgspec.json.decode(found.get("metadata", b"{}"), type=_Meta)
        return _Page(metadata, [msgspec.Raw(item) for _, item in nesting.parts(found.get("items", b"[]"))])


class Reflector(Generic[Decoded]):
    """Lists and watches one resource, and passes the objects and their changes to a `Sink` while `run` runs."""

    def __init__(
        self,
        client: WatchClient,
        resource: Resource,
        sink: Sink[Decoded],
        *,
        namespace: str | None = None,
        label_selector: str | None = None,
        field_selector: str | None = None,
        clock: Clock | None = None,
        rng: random.Random | None = None,
        streaming: bool = True,
        optional: bool = False,
        gather: bool = True,
        counts: Counter[str] | None = None,
    ) -> None:
        self.counts: Counter[str] = Counter() if counts is None else counts
        """Counters: `list`, `watch`, `event`, `bookmark`, `undecodable`, and each `Fault` by its value."""
        self._client = client
        self._resource = resource
        self._sink = sink
        self._namespace = namespace
        self._label_selector = label_selector
        self._field_selector = field_selector
        self._clock: Clock = clock or SystemClock()
        self._rng = rng or random.Random()
        self._backoff = WatchBackoff(clock=self._clock, rng=self._rng)
        self._streaming = streaming
        self._optional = optional
        # The `stream` of a client that was written for the first release has no `gather`.
        takes = inspect.signature(client.stream).parameters.values()
        self._gather = {"gather": gather} if any(p.name == "gather" or p.kind is p.VAR_KEYWORD for p in takes) else {}
        self._stream: Stream | None = None
        self._lines: deque[bytes] = deque()
        self._splitter = LineSplitter()
        self._opened = 0.0
        self._opened_version = ""
        self._has_advanced = False
        self._deadline = 0.0
        self._stall = float("inf")
        self._bookmarked = False
        self._last_message = 0.0
        self._current: tuple[str, Decoded] | None = None
        self._items: list[msgspec.Raw] | None = None
        self._retry_after: float | None = None
        self._absent = False
        self._turn_ends = 0.0
        self.last_progress = self._clock.monotonic()
        """The monotonic time at which the server last sent an event, a bookmark or a page."""

    async def run(self) -> None:
        """List and watch until cancelled.

        Raises:
            Exception: only if this class or the `Sink` has a bug. The informer then starts a new reflector.
        """
        state: State = Empty(streaming=self._streaming)
        happened: Input = Start()
        try:
            while True:
                state, effects = step(state, happened)
                outcome: Input | None = None
                for effect in effects:
                    match effect:
                        case Apply():
                            self._apply()
                        case Stage():
                            await self._stage()
                        case Begin():
                            self._sink.begin()
                        case Discard():
                            self._sink.discard()
                        case Commit(version=version):
                            self.counts["list"] += 1
                            self._stall = float("inf")
                            self._sink.commit(version)
                        case Pause(fault=fault):
                            await self._pause(fault)
                        case FetchPage():
                            outcome = await self._fetch(effect)
                        case OpenStream():
                            outcome = await self._open(effect)
                happened = outcome if outcome is not None else await self._next()
        finally:
            self._close()

    # --- requests ---------------------------------------------------------------------------------------------

    async def _fetch(self, page: FetchPage) -> Input:
        self._close()
        first = not page.continue_
        try:
            body = await self._client.list(
                self._resource,
                namespace=self._namespace,
                label_selector=self._label_selector,
                field_selector=self._field_selector,
                limit=PAGE_SIZE if page.paged else None,
                continue_=page.continue_ or None,
                resource_version=page.version if first and page.version else None,
                resource_version_match="NotOlderThan" if first and page.version else None,
                timeout=LIST_TIMEOUT,
            )
            answer = _page(body)
        except (ApiError, TransportError) as error:
            return self._failed(fault_of_error(error), error)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            return self._failed(Fault.OTHER, error)
        self._progress()
        self._items = answer.items or []
        return Page(answer.metadata.resource_version, answer.metadata.continue_)

    async def _open(self, wish: OpenStream) -> Input | None:
        """Open a watch. Return None on success, otherwise a `Failed` that describes the problem."""
        self._close()
        self._opened_version, self._has_advanced = wish.version, False
        self.counts["watch"] += 1
        seconds = self._rng.randint(SHORTEST_WATCH, LONGEST_WATCH)
        query = {"watch": "true", "allowWatchBookmarks": "true", "timeoutSeconds": str(seconds)}
        if wish.initial:
            query["sendInitialEvents"] = "true"
            query["resourceVersionMatch"] = "NotOlderThan"
        if wish.version:
            query["resourceVersion"] = wish.version
        if self._label_selector:
            query["labelSelector"] = self._label_selector
        if self._field_selector:
            query["fieldSelector"] = self._field_selector
        path = self._resource.path(namespace=self._namespace)
        try:
            self._stream = await self._client.stream(path, query=query, **self._gather)
        except (ApiError, TransportError) as error:
            return self._failed(fault_of_error(error, streaming_list=wish.initial), error)
        self._opened = self._last_message = self._clock.monotonic()
        self._deadline = self._opened + seconds + DEADLINE_MARGIN
        self._stall = LIST_STALL if wish.initial else float("inf")
        return None

    def _close(self) -> None:
        if self._stream is not None:
            self._stream.close()
            self._stream = None
        self._lines.clear()
        self._splitter = LineSplitter()

    # --- events -----------------------------------------------------------------------------------------------

    async def _next(self) -> Input:
        """Wait for the watch's next event, end or failure, and return it as an input for the state machine."""
        while True:
            while self._lines:
                if self._clock.monotonic() >= self._turn_ends:
                    await self._give_turn()
                happened = self._read(self._lines.popleft())
                if happened is not None:
                    return happened
            end = await self._receive()
            if end is not None:
                return end

    async def _receive(self) -> Input | None:
        """Read more data from the stream and return None. If the stream has ended, return `Ended` or `Failed`."""
        stream = self._stream
        if stream is None:
            return self._failed(Fault.CUT, "no stream is open")
        now = self._clock.monotonic()
        patience = min(self._deadline - now, self._stall)
        if self._bookmarked:
            patience = min(patience, self._last_message + SILENCE - now)
        try:
            async with asyncio.timeout(max(patience, 0.0)):
                chunk = await stream.chunk()
        except TimeoutError:
            return self._failed(Fault.STALLED, f"received nothing for {patience:.0f} s")
        except TransportError as error:
            return self._failed(Fault.CUT, error)
        if chunk:
            self._last_message = self._clock.monotonic()
            self._lines.extend(self._splitter.feed(chunk))
            return None
        lasted = self._clock.monotonic() - self._opened
        self._close()
        if lasted < SHORT_WATCH_SECONDS:
            return self._failed(Fault.CUT, f"the server ended the watch after {lasted:.2f} s")
        return Ended()

    def _read(self, line: bytes) -> Input | None:
        """Decode one event. Return None if its object is unreadable."""
        try:
            event = _event(line)
            if event.type == "BOOKMARK":
                metadata = _BOOKMARK.decode(event.object).metadata
                self._progress()
                self.counts["bookmark"] += 1
                self._bookmarked = True
                return Bookmark(metadata.resource_version, metadata.annotations.get(_END_OF_LIST) == "true")
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            return self._failed(Fault.OTHER, f"received a line that is not a watch event: {error}")
        if event.type not in ("ADDED", "MODIFIED", "DELETED"):
            # The object is a Status, not the watched kind (trap 1).
            status = decode_status(event.object)
            self._retry_after = status.details.retry_after_seconds if status.details else None
            return self._failed(
                fault_of_event(status), f"{event.type} event: {status.code} {status.reason}: {status.message}"
            )
        self._progress()
        self.counts["event"] += 1
        item = self._sink.decode(event.object)
        if item is None:
            return None
        self._current = (event.type, item)
        return Item(item.metadata.resource_version)

    def _apply(self) -> None:
        """Apply the watch event that has just arrived to the cache.

        If the event has the resourceVersion from which the watch was opened, the server has sent it before. Such an
        event does not shorten the retry delay if the watch breaks.
        """
        assert self._current is not None
        kind, item = self._current
        self._has_advanced = item.metadata.resource_version not in ("", self._opened_version)
        self._sink.apply(kind, item)

    async def _stage(self) -> None:
        """Add the objects that have just arrived, in a watch event or a page, to the list that is being collected."""
        items, self._items = self._items, None
        if items is None:
            assert self._current is not None
            self._sink.stage(*self._current)
            return
        for raw in items:
            if self._clock.monotonic() >= self._turn_ends:
                await self._give_turn()
            item = self._sink.decode(raw)
            if item is not None:
                self._sink.stage("ADDED", item)

    # --- waits ------------------------------------------------------------------------------------------------

    async def _give_turn(self) -> None:
        await asyncio.sleep(0)
        self._turn_ends = self._clock.monotonic() + TURN_SECONDS

    async def _pause(self, fault: Fault) -> None:
        self._close()
        if fault is Fault.CUT and self._has_advanced:
            seconds = self._backoff.resume_delay()
        else:
            seconds = self._backoff.delay(fault, at_least=self._retry_after)
        self._retry_after, self._has_advanced = None, False
        await self._clock.sleep(seconds)

    def _progress(self) -> None:
        self.last_progress = self._clock.monotonic()
        if self._absent:
            self._absent = False
            _logger.log(logging.DEBUG if self._optional else logging.INFO, "%s can now be watched", self._resource)

    def _failed(self, fault: Fault, error: object) -> Failed:
        self.counts[fault.value] += 1
        if isinstance(error, ApiError):
            self._retry_after = error.retry_after
        if fault is Fault.ABSENT:
            if not self._absent:
                _logger.log(
                    logging.DEBUG if self._optional and isinstance(error, Absent) else logging.WARNING,
                    "%s cannot be watched; retrying until the resource is installed and RBAC allows it: %s",
                    self._resource,
                    error,
                )
            self._absent = True
        elif fault in (Fault.EXPIRED, Fault.CUT, Fault.UNSUPPORTED):
            _logger.info("%s: %s: %s", self._resource, fault.value, error)
        else:
            # A newly installed resource returns 429 for about a second.
            starting = self._optional and fault is Fault.BUSY and isinstance(error, ApiError) and error.status == 429
            _logger.log(
                logging.DEBUG if starting else logging.WARNING, "%s: %s: %s", self._resource, fault.value, error
            )
        return Failed(fault)
