"""Serves a live report of a rollout on the loopback interface while `watch --web` runs (CLI-12).

The page polls the server for data. However many browsers are open, the server reads the cluster at most once per
polling interval. The URL contains a secret token, because every user of this machine can reach the loopback interface.
The server is read-only.
"""

import asyncio
import contextlib
import secrets
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any, Final

from aiohttp import web

from controller_runtime.transport import ApiError, TransportError
from nodewright.cli.cluster.session import explained
from nodewright.cli.failure import CommandFailed
from nodewright.simulator.report import LOOK_AGAIN_SECONDS, page_of

_HEADERS: Final = {"Cache-Control": "no-store", "Referrer-Policy": "no-referrer", "X-Content-Type-Options": "nosniff"}
_PAGE_WAIT_SECONDS: Final = 0.3
"""How long to wait for the cluster's data before sending the page without it. A large cluster takes seconds to read."""

Look = Callable[[], Awaitable[dict[str, Any]]]
"""Reads the cluster and returns the page's data."""


class LivePage:
    """The request handlers of the live page."""

    def __init__(self, look: Look) -> None:
        self._look = look
        self._reading = asyncio.Lock()
        self._seen: tuple[float, dict[str, Any]] | None = None
        self._asked = float("-inf")
        self._answered = asyncio.Event()

    async def page(self, _: web.Request) -> web.Response:
        """Serve the HTML page. If reading the cluster is slow, send a loading page that fetches the data later."""
        try:
            async with asyncio.timeout(_PAGE_WAIT_SECONDS):
                return await self._answer(_html)
        except TimeoutError:
            response = _html({"title": "Loading the rollout"})
            response.headers.update(_HEADERS)
            return response

    async def data(self, _: web.Request) -> web.Response:
        """Serve the page's data as JSON."""
        return await self._answer(web.json_response)

    async def _answer(self, respond: Callable[[dict[str, Any]], web.Response]) -> web.Response:
        self._asked = time.monotonic()
        try:
            response = respond(await self._fresh())
        except (ApiError, TransportError) as error:
            response = web.Response(status=502, text=explained(error))
        except CommandFailed as error:
            response = web.Response(status=404, text=str(error))
        response.headers.update(_HEADERS)
        self._answered.set()
        return response

    async def _fresh(self) -> dict[str, Any]:
        async with self._reading:
            if self._seen is None or time.monotonic() - self._seen[0] >= LOOK_AGAIN_SECONDS / 2:
                self._seen = (time.monotonic(), await self._look())
            return self._seen[1]

    async def show_the_end(self) -> None:
        """If a browser has the page open, wait until it has fetched the final state."""
        if time.monotonic() - self._asked > 3 * LOOK_AGAIN_SECONDS:
            return
        self._seen = None
        self._answered.clear()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._answered.wait(), 3 * LOOK_AGAIN_SECONDS)


def _html(data: dict[str, Any]) -> web.Response:
    return web.Response(text=page_of(data, live=True), content_type="text/html")


@contextlib.asynccontextmanager
async def served(look: Look) -> AsyncIterator[tuple[LivePage, str]]:
    """Run the web server for the duration of the `async with` block, and yield the `LivePage` and its URL."""
    live, token = LivePage(look), secrets.token_urlsafe(16)
    application = web.Application()
    application.add_routes([web.get(f"/{token}/", live.page), web.get(f"/{token}/data", live.data)])
    runner = web.AppRunner(application, access_log=None, shutdown_timeout=1.0)
    await runner.setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        yield live, f"http://127.0.0.1:{runner.addresses[0][1]}/{token}/"
    finally:
        await runner.cleanup()
