"""Limits the number and the duration of connections, so that unknown clients cannot exhaust a server (OBS-3a).

A connection has five seconds for its TLS handshake. The headers of a request must arrive within ten seconds of the
request's first byte. For the first request, the ten seconds start when the connection is established. A request and its
response must finish within a minute. A connection may idle between requests.

At the connection limit, the server closes an existing connection to accept a new one. It prefers a connection that has
sent no request yet, and otherwise closes the connection that has been idle longest. A new connection is rejected only
if all others are handling a request.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final, Protocol, cast

from aiohttp import web

_logger = logging.getLogger(__name__)
_TURNED_AWAY_LOG_SECONDS: Final = 60.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Bounds:
    """One server's limit on the number of connections, and its timeouts in seconds."""

    connections: int = 100
    handshake: float = 5.0
    head: float = 10.0
    idle: float = 120.0
    """The idle timeout.

    It is longer than the API server's idle timeout (90 s), so the API server never sends a request on a connection that
    this server is closing.
    """
    request: float = 60.0


class _Handler(Protocol):
    """The methods of aiohttp's protocol that this module calls."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None: ...
    def connection_lost(self, exc: BaseException | None) -> None: ...
    def data_received(self, data: bytes) -> None: ...
    def eof_received(self) -> None: ...
    def pause_writing(self) -> None: ...
    def resume_writing(self) -> None: ...


class Gate:
    """Tracks the connections of one server and enforces the limit on their number.

    `handlers` is a function that creates aiohttp's protocol object for a new connection.
    """

    def __init__(self, bounds: Bounds, handlers: Callable[[], object], tls: ssl.SSLContext | None) -> None:
        self.bounds = bounds
        self.tls = tls
        self._handlers = handlers
        self._connections: dict[Connection, None] = {}  # in the order in which they may be closed
        self._by_handler: dict[object, Connection] = {}
        self._requests: set[asyncio.Task[object]] = set()
        self._last_log = float("-inf")

    def __len__(self) -> int:
        return len(self._connections)

    def connection(self) -> Connection:
        """Return the asyncio protocol object for a new connection."""
        return Connection(self, cast(_Handler, self._handlers()))

    @web.middleware
    async def middleware(
        self, request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
    ) -> web.StreamResponse:
        """Run `handler`, and meanwhile protect the request's connection from being closed at the connection limit."""
        connection = self._by_handler.get(request.protocol)
        if connection is None:
            return await handler(request)
        task = asyncio.current_task()
        assert task is not None
        self._requests.add(task)
        connection.begin()
        try:
            return await handler(request)
        finally:
            connection.end()
            self._requests.discard(task)

    def enter(self, connection: Connection, handler: object) -> bool:
        """Register a new connection. Return False if the limit is reached and no idle connection can be closed."""
        if len(self._connections) >= self.bounds.connections and not self._make_room():
            return False
        self._connections[connection] = None
        self._by_handler[handler] = connection
        return True

    def leave(self, connection: Connection, handler: object) -> None:
        """Unregister a connection, so that it no longer counts towards the limit."""
        self._connections.pop(connection, None)
        self._by_handler.pop(handler, None)

    def used(self, connection: Connection) -> None:
        """Mark the connection as the most recently used."""
        if connection in self._connections:
            del self._connections[connection]
            self._connections[connection] = None

    async def close(self) -> None:
        """Close the remaining connections and cancel their requests."""
        handshakes = [each.handshake for each in self._connections if each.handshake is not None]
        for connection in list(self._connections):
            connection.abort()
        requests = list(self._requests)
        for request in requests:
            request.cancel()
        await asyncio.gather(*handshakes, *requests, return_exceptions=True)
        await asyncio.sleep(0)  # aiohttp's connection task ends after the request's task
        await asyncio.sleep(0)

    def _make_room(self) -> bool:
        idle = [each for each in self._connections if not each.is_busy]
        chosen = next((each for each in idle if not each.has_asked), next(iter(idle), None))
        now = asyncio.get_running_loop().time()
        if now - self._last_log > _TURNED_AWAY_LOG_SECONDS:
            self._last_log = now
            _logger.warning("an HTTP server reached its limit of %d connections", self.bounds.connections)
        if chosen is None:
            return False
        chosen.abort()
        return True


class Connection(asyncio.Protocol):
    """Sits between the socket and aiohttp. Performs the TLS handshake and enforces the timeouts of one connection."""

    def __init__(self, gate: Gate, handler: _Handler) -> None:
        self.is_busy = False
        self.has_asked = False
        self._gate = gate
        self._handler = handler
        self._raw: asyncio.Transport | None = None
        self._ends_at: float | None = None
        """The loop time at which the connection is closed unless there is activity."""
        self._timer: asyncio.TimerHandle | None = None
        """The timer that enforces `_ends_at`. It may fire early, and is then set again.

        An active connection moves its deadline often, and creating a new timer each time would be costly.
        """
        self.handshake: asyncio.Task[None] | None = None
        self._is_waiting_for_head = False
        self._is_open = False  # aiohttp has been given the connection

    # --- asyncio's side -------------------------------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Register the connection and start the TLS handshake.

        Abort the connection if the server cannot accept more.
        """
        self._raw = cast(asyncio.Transport, transport)
        if not self._gate.enter(self, self._handler):
            self._raw.abort()
            return
        if self._gate.tls is None:
            self._open(self._raw)
            return
        self._raw.pause_reading()
        self.handshake = asyncio.get_running_loop().create_task(self._shake_hands(self._gate.tls), name="handshake")

    async def _shake_hands(self, tls: ssl.SSLContext) -> None:
        assert self._raw is not None
        try:
            async with asyncio.timeout(self._gate.bounds.handshake):
                secured = await asyncio.get_running_loop().start_tls(
                    self._raw, self, tls, server_side=True, ssl_handshake_timeout=self._gate.bounds.handshake
                )
        except (OSError, TimeoutError):  # includes ssl.SSLError: a failed or abandoned handshake
            self.abort()
            self._gate.leave(self, self._handler)
            return
        finally:
            # A failed or cancelled task keeps its frames, and with them a 256 KiB TLS buffer, in a reference cycle.
            self.handshake = None
        if secured is None or secured.is_closing():
            self._gate.leave(self, self._handler)
            return
        self._open(secured)

    def _open(self, transport: asyncio.Transport) -> None:
        self._raw = transport
        self._is_open = True
        self._wait_for_head()
        self._handler.connection_made(transport)

    def data_received(self, data: bytes) -> None:
        """Forward the data to aiohttp. On the first byte of a new request, start the timeout for its headers."""
        if not self.is_busy and not self._is_waiting_for_head:
            self._wait_for_head()
        self._handler.data_received(data)

    def eof_received(self) -> None:
        """Forward the end of input to aiohttp."""
        if self._is_open:
            self._handler.eof_received()

    def connection_lost(self, exc: BaseException | None) -> None:
        """Unregister the connection and notify aiohttp."""
        self._set_timer(None)
        self._gate.leave(self, self._handler)
        if self._is_open:
            self._is_open = False
            self._handler.connection_lost(exc)

    def pause_writing(self) -> None:
        """Tell aiohttp to pause writing."""
        if self._is_open:
            self._handler.pause_writing()

    def resume_writing(self) -> None:
        """Tell aiohttp to resume writing."""
        if self._is_open:
            self._handler.resume_writing()

    # --- the clock ------------------------------------------------------------------------------------------------

    def begin(self) -> None:
        """Start the request timeout, after the headers have arrived."""
        self.is_busy, self.has_asked, self._is_waiting_for_head = True, True, False
        self._set_timer(self._gate.bounds.request)

    def end(self) -> None:
        """Start the idle timeout, after the response has been built."""
        self.is_busy = False
        self._gate.used(self)
        self._set_timer(self._gate.bounds.idle)

    def abort(self) -> None:
        """Close the connection immediately."""
        if self.handshake is not None and not self.handshake.done():
            self.handshake.cancel()
        if self._raw is not None:
            self._raw.abort()
        self._gate.leave(self, self._handler)

    def _wait_for_head(self) -> None:
        self._is_waiting_for_head = True
        self._set_timer(self._gate.bounds.head)

    def _set_timer(self, seconds: float | None) -> None:
        if seconds is None or not self._is_open:
            self._ends_at = None
            self._rearm(None)
            return
        self._ends_at = asyncio.get_running_loop().time() + seconds
        if self._timer is None or self._timer.when() > self._ends_at:
            self._rearm(self._ends_at)

    def _rearm(self, when: float | None) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None if when is None else asyncio.get_running_loop().call_at(when, self._fire)

    def _fire(self) -> None:
        self._timer = None
        if self._ends_at is None:
            return
        if asyncio.get_running_loop().time() < self._ends_at:
            self._rearm(self._ends_at)
        else:
            self.abort()
