"""The embedded API server with one kind of object, behind a client that logs requests and misbehaves when told to.

The server stores, lists, compacts and builds the watches. A test decides when a watch gets a bookmark or ends, and can
send it anything through its `Line`.
"""

import asyncio
import json
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

import msgspec

from controller_runtime.cache import ObjectMeta
from controller_runtime.testing.api_server import ApiRequest, ApiServer, EmbeddedClient
from controller_runtime.testing.api_server.watches import Watch
from controller_runtime.transport import Resource, TransportError
from controller_runtime.transport.errors import ApiError, api_error, decode_status
from tests.unit.any_kind import definition_of

WIDGETS = Resource("example.com", "v1", "widgets", "Widget", namespaced=True)


class Widget(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    """What the tests' caches read of a widget: not its `noise`."""

    metadata: ObjectMeta
    color: str = ""
    size: int = 0


class LoopClock:
    """The event loop's time, which looptime makes virtual."""

    def monotonic(self) -> float:
        return asyncio.get_running_loop().time()

    def boottime(self) -> float:
        return self.monotonic()

    def now(self) -> datetime:
        return datetime.fromtimestamp(1_800_000_000 + self.monotonic(), UTC)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)


class ManualClock:
    """Time that moves only when told to, for what does not wait."""

    def __init__(self) -> None:
        self.time = 1000.0
        self.slept: list[float] = []

    def monotonic(self) -> float:
        return self.time

    def boottime(self) -> float:
        return self.time

    def now(self) -> datetime:
        return datetime.fromtimestamp(1_800_000_000 + self.time, UTC)

    async def sleep(self, seconds: float) -> None:
        self.slept.append(seconds)
        self.time += seconds
        await asyncio.sleep(0)


def status(
    code: int, reason: str = "", message: str = "", causes: list[dict[str, str]] | None = None
) -> dict[str, Any]:
    """A `v1.Status` that refuses."""
    details = {"causes": causes} if causes else {}
    return {
        "kind": "Status",
        "status": "Failure",
        "code": code,
        "reason": reason,
        "message": message,
        "details": details,
    }


EXPIRED = status(410, "Expired", "too old resource version")
AHEAD = status(504, "Timeout", "Too large resource version: 9, current: 5", [{"reason": "ResourceVersionTooLarge"}])


def refusal(answer: dict[str, Any]) -> ApiError:
    """The exception the client makes of a refusal."""
    body = json.dumps(answer).encode()
    return api_error(decode_status(body), code=answer["code"], body=body)


@dataclass
class Line:
    """One open watch."""

    watch: Watch | None = None
    """What the server sends, unless the test supplies everything."""
    chunks: deque[bytes] = field(default_factory=deque)
    ready: asyncio.Event = field(default_factory=asyncio.Event)
    ended: bool = False
    broken: bool = False
    closed: bool = False

    def send(self, *events: dict[str, Any]) -> None:
        for event in events:
            self.write(json.dumps(event).encode() + b"\n")

    def write(self, chunk: bytes) -> None:
        if chunk:
            self.chunks.append(chunk)
            self.ready.set()

    def end(self, *, broken: bool = False) -> None:
        self.ended, self.broken = not broken, broken
        self.ready.set()

    async def chunk(self) -> bytes:
        while not self.chunks:
            if self.broken:
                raise TransportError("cut", sent=None)
            if self.ended:
                return b""
            self.ready.clear()
            await self.ready.wait()
        return self.chunks.popleft()

    def close(self) -> None:
        self.closed = True


class WidgetServer:
    """Holds widgets in namespace `n`; has a client's `list` and `stream`. The first change gets version 11."""

    def __init__(self, *, page_size: int | None = None) -> None:
        self.requests: list[dict[str, str]] = []
        self.lines: list[Line] = []
        self.on_watch: deque[Callable[[Line], None] | dict[str, Any] | Exception] = deque()
        """What happens to the next watches instead of being served: a function of the stream, a Status, an exception.
        """
        self.on_list: deque[Callable[[], bytes | None] | dict[str, Any] | Exception] = deque()
        self.streaming = True
        self._page_size = page_size
        self.restore_empty()

    # --- what the cluster does --------------------------------------------------------------------------------

    @property
    def version(self) -> int:
        return self._server.version

    @property
    def objects(self) -> dict[str, dict[str, Any]]:
        return self._server.stored(WIDGETS)

    def put(self, name: str, **fields: Any) -> dict[str, Any]:
        """Create or change a widget."""
        new = {"metadata": {"name": name, "namespace": "n", "uid": f"uid-{name}-{self.version}"}}
        return self._delivered(self._server.overwrite(WIDGETS, self.objects.get(f"n/{name}", new) | fields))

    def remove(self, name: str) -> dict[str, Any] | None:
        """Delete a widget, if it is there."""
        key = f"n/{name}"
        return self._delivered(self._server.erase(WIDGETS, key)) if key in self.objects else None

    def change_another_kind(self) -> None:
        self._server.load({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"generateName": "other-"}})

    def bookmark(self) -> None:
        """Tell every open watch how far it is."""
        for line in self.open_lines:
            if line.watch is not None:
                line.write(line.watch.bookmark())

    def cut(self, *, broken: bool = True) -> None:
        """End every open watch."""
        for line in self.open_lines:
            line.end(broken=broken)

    def restore_empty(self) -> None:
        """Go back to version 10, before the first widget. Every watch is cut."""
        self._server = ApiServer(managed_fields=False)
        self._server.load(definition_of(WIDGETS))
        while self.version < 10:
            self.change_another_kind()
        self.cut()

    def forget(self) -> None:
        """Compact: no version before the present one can be watched."""
        self._server.expire_window()

    @property
    def open_lines(self) -> list[Line]:
        return [line for line in self.lines if not line.closed and not line.ended and not line.broken]

    def asked(self, what: str) -> list[dict[str, str]]:
        """The requests of a kind: `list`, `watch` (plain ones) or `streaming`."""
        return [request for request in self.requests if request["what"] == what]

    # --- the client's side ------------------------------------------------------------------------------------

    async def list(self, resource: Resource, *, limit: int | None = None, **options: Any) -> bytes:
        logged = {name: options.get(option) or "" for name, option in _LOGGED.items()}
        path = resource.path(namespace=options.get("namespace"))
        self.requests.append({**logged, "what": "list", "limit": str(limit or ""), "path": path})
        await asyncio.sleep(0)
        if self.on_list and isinstance(answer := _ordered(self.on_list)(), bytes):
            return answer
        return await EmbeddedClient(self._server).list(resource, limit=limit and (self._page_size or limit), **options)

    async def stream(self, path: str, *, query: dict[str, str], gather: bool) -> Any:
        initial = query.get("sendInitialEvents") == "true"
        version = query.get("resourceVersion", "")
        self.requests.append({**query, "what": "streaming" if initial else "watch", "version": version, "path": path})
        await asyncio.sleep(0)
        line = Line()
        if self.on_watch:
            _ordered(self.on_watch)(line)
        elif initial and not self.streaming:
            raise refusal(status(422, "Invalid", "sendInitialEvents is forbidden"))
        else:
            line.watch = self._server.watch(ApiRequest(method="GET", path=path, query=query))
        self.lines.append(line)
        return self._delivered(line)

    def _delivered(self, result: Any) -> Any:
        """Pass what the server has for the open watches to their lines, one event in each chunk."""
        for line in self.open_lines:
            while line.watch is not None and (chunk := line.watch.poll()):
                for event in chunk.splitlines(keepends=True):
                    line.write(event)
            if line.watch is not None and line.watch.is_over:
                line.end()
        return result


_LOGGED = {
    "version": "resource_version",
    "match": "resource_version_match",
    "continue": "continue_",
    "labelSelector": "label_selector",
    "fieldSelector": "field_selector",
}


def _ordered(queue: deque[Any]) -> Callable[..., Any]:
    """Return the next function that the test has ordered, or raise the error that it has ordered."""
    what = queue.popleft()
    if callable(what):
        return what
    raise what if isinstance(what, Exception) else refusal(what)
