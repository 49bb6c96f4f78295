"""A small HTTP server for probes, metrics or webhooks, which each use their own port.

The manager starts these servers first (`Stage.HTTP`). The server is built on aiohttp, and the module `bounds`
limits its connections.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from collections.abc import Awaitable, Callable, Iterable

from aiohttp import web
from aiohttp.http_exceptions import HttpProcessingError

from controller_runtime.http.authorization import ApiServerAuthorizer, Verdict
from controller_runtime.http.bounds import Bounds, Gate
from controller_runtime.transport import ApiError, TransportError


def _is_ours(record: logging.LogRecord) -> bool:
    """Return False for log records about malformed requests, so that they are not logged.

    Any client can cause such records, and they can contain tokens.
    """
    return record.exc_info is None or not isinstance(record.exc_info[1], HttpProcessingError)


_logger = logging.getLogger(__name__)
_logger.addFilter(_is_ours)

Render = Callable[[str], tuple[bytes, str]]
"""Takes an `Accept` header and returns a body and its content type."""


class HttpServer:
    """Serves `routes` at `host`:`port`, with HTTPS if `tls` is set.

    With an empty `host`, the server listens on every interface. With port 0, it uses any free port.
    """

    def __init__(
        self,
        name: str,
        host: str,
        port: int,
        routes: Iterable[web.RouteDef],
        *,
        tls: ssl.SSLContext | None = None,
        bounds: Bounds | None = None,
    ) -> None:
        self.name = name
        self.port = port
        """The port. If 0 was requested, this is the assigned port once the server has started."""
        self._host = host or None
        self._routes = list(routes)
        self._tls = tls
        self._bounds = bounds or Bounds()
        self._started = asyncio.Event()

    async def wait_started(self) -> None:
        """Wait until the server accepts connections."""
        await self._started.wait()

    async def run(self) -> None:
        """Serve until cancelled. Raises OSError if the address cannot be bound."""
        loop = asyncio.get_running_loop()
        gate = Gate(self._bounds, lambda: runner.server and runner.server(), self._tls)
        app = web.Application(middlewares=[gate.middleware])
        app.add_routes(self._routes)
        runner = web.AppRunner(
            app,
            access_log=None,
            logger=_logger,
            keepalive_timeout=self._bounds.idle,
            shutdown_timeout=2.0,
            lingering_time=2.0,  # lets a client that is still sending read the error
            auto_decompress=False,
            handler_cancellation=True,  # cancel the handler when its client disconnects
        )
        await runner.setup()
        listening: asyncio.Server | None = None
        try:
            listening = await loop.create_server(gate.connection, self._host, self.port)
            self.port = listening.sockets[0].getsockname()[1]
            self._started.set()
            await asyncio.Event().wait()
        finally:
            self._started.clear()
            if listening is not None:
                listening.close()
            await runner.cleanup()
            await gate.close()


def metrics_route(render: Render, *, authorizer: ApiServerAuthorizer | None = None) -> web.RouteDef:
    """Return the `/metrics` route. With `authorizer`, only callers that the API server permits can read it (OBS-3).

    A caller without a valid bearer token then gets a 401, and a caller without permission gets a 403. If the token
    cannot be checked with the API server, the response is a 503.
    """

    async def handle(request: web.Request) -> web.Response:
        body, content_type = render(request.headers.get("Accept", ""))
        return web.Response(body=body, headers={"Content-Type": content_type})

    if authorizer is None:
        return web.get("/metrics", handle)
    return web.get("/metrics", _guarded(handle, authorizer))


def _guarded(
    handle: Callable[[web.Request], Awaitable[web.Response]], authorizer: ApiServerAuthorizer
) -> Callable[[web.Request], Awaitable[web.Response]]:
    async def guard(request: web.Request) -> web.Response:
        scheme, _, token = request.headers.get("Authorization", "").partition(" ")
        if scheme.lower() != "bearer" or not token.strip():
            return _refusal(401)
        try:
            verdict = await authorizer.judge(token.strip())
        except (ApiError, TransportError, ValueError) as error:
            return web.Response(
                status=503, text=f"cannot check the token with the API server: {type(error).__name__}\n"
            )
        match verdict:
            case Verdict.ALLOWED:
                return await handle(request)
            case Verdict.UNKNOWN:
                return _refusal(401)
            case Verdict.FORBIDDEN:
                return _refusal(403)

    return guard


def _refusal(status: int) -> web.Response:
    if status == 401:
        return web.Response(status=401, text="Unauthorized\n", headers={"WWW-Authenticate": "Bearer"})
    return web.Response(status=status, text="Forbidden\n")
