"""Routes admission requests to webhook handlers by URL path (ADM-26, traps 41 to 43).

A valid AdmissionReview always gets an AdmissionReview in response. If the handler fails or times out, the response
denies the request and gives the reason. A body that is not a valid AdmissionReview gets a 4xx response with a
one-sentence explanation, which the API server shows to the user.

To serve the webhooks, add `Webhooks.routes()` to an HTTP server.
"""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Awaitable, Callable
from typing import Final, Protocol

from aiohttp import web

from controller_runtime.observability.protocols import SILENT
from controller_runtime.webhook.review import (
    AdmissionRequest,
    Admitted,
    ReviewError,
    decode_review,
    deny,
    encode_answer,
)

_logger = logging.getLogger(__name__)
Handler = Callable[[AdmissionRequest], Awaitable[Admitted]]
"""Allows or denies one admission request. It must have no side effects, because it may be called repeatedly."""

MAX_BODY: Final = 3 * 1024 * 1024
"""The largest review in bytes (ADM-26): the old and the new object, each at etcd's size limit."""
MAX_BUFFERED: Final = 48 * 1024 * 1024
"""The total bytes buffered for all incoming reviews. It limits the memory that unknown clients can use."""
DEFAULT_TIMEOUT: Final = 10.0
LONGEST_TIMEOUT: Final = 30.0
_MARGIN: Final = 0.1
"""The share of the API server's timeout that is reserved for sending the response."""


class WebhookMetrics(Protocol):
    """Records the metrics of one process's webhooks."""

    def served(self, path: str) -> None:
        """Create the metric series for the webhook at this path."""

    def begun(self, path: str) -> None:
        """Record that an admission request arrived."""

    def answered(self, path: str, code: int, seconds: float) -> None:
        """Record the HTTP status and the duration of a finished admission request."""


class Webhooks:
    """The webhook handlers of a process, by URL path. Add all handlers before the server starts."""

    def __init__(self, *, metrics: WebhookMetrics | None = None) -> None:
        self._handlers: dict[str, Handler] = {}
        self._metrics: WebhookMetrics = metrics or SILENT
        self._buffered = 0

    def add(self, path: str, handler: Handler) -> None:
        """Serve `handler` at `path`. Raises ValueError if the path is taken or does not begin with `/`."""
        if not path.startswith("/") or path in self._handlers:
            raise ValueError(f"{path!r} is already registered, or does not begin with /")
        self._handlers[path] = handler
        self._metrics.served(path)

    @property
    def paths(self) -> tuple[str, ...]:
        """The registered paths."""
        return tuple(self._handlers)

    def routes(self) -> list[web.RouteDef]:
        """Return the routes for a web server. Methods other than POST get a 405."""
        return [web.post(path, self._route(path, handler)) for path, handler in self._handlers.items()]

    def _route(self, path: str, handler: Handler) -> Callable[[web.Request], Awaitable[web.Response]]:
        async def handle(request: web.Request) -> web.Response:
            loop = asyncio.get_running_loop()
            begun = loop.time()
            self._metrics.begun(path)
            code = 499  # the client went away
            try:
                answer = await self._answer(request, handler)
                code = answer.status
                return answer
            finally:
                self._metrics.answered(path, code, loop.time() - begun)

        return handle

    async def _answer(self, request: web.Request, handler: Handler) -> web.Response:
        review: AdmissionRequest | None = None
        try:
            seconds = _timeout(request.query.get("timeout"))
            async with asyncio.timeout(seconds * (1 - _MARGIN)):
                review = decode_review(await self._body(request))
                answer = await _judged(handler, review, request.path)
        except web.HTTPException as refusal:
            return _refusal(refusal.status, refusal.text or refusal.reason)
        except ReviewError as error:
            return _refusal(400, str(error))
        except TimeoutError:
            if review is None:
                return _refusal(408, "timed out reading the request body")
            _logger.warning("%s: %s %s timed out after %g s", request.path, review.operation, review.name, seconds)
            answer = deny(f"the webhook timed out after {seconds:g} s; try again", code=504, reason="Timeout")
        return web.Response(body=encode_answer(review, answer), content_type="application/json")

    async def _body(self, request: web.Request) -> bytes:
        """Read and return the whole request body.

        Raises an HTTP 4xx error if the body is too large or has the wrong content type. Raises a 503 if concurrent
        requests are already buffering too much data.
        """
        if request.content_type != "application/json":
            raise web.HTTPUnsupportedMediaType(
                text=f"the content type is {request.content_type}; send application/json"
            )
        if (request.content_length or 0) > MAX_BODY:
            raise _too_large()
        parts: list[bytes] = []
        size = 0
        try:
            while part := await request.content.readany():
                parts.append(part)
                size += len(part)
                self._buffered += len(part)
                if size > MAX_BODY:
                    raise _too_large()
                if self._buffered > MAX_BUFFERED:
                    raise web.HTTPServiceUnavailable(text="too many concurrent admission requests; try again")
        finally:
            self._buffered -= size
        return b"".join(parts)


async def _judged(handler: Handler, review: AdmissionRequest, path: str) -> Admitted:
    try:
        return await handler(review)
    except ReviewError as error:
        return deny(str(error), code=400, reason="BadRequest")
    except TimeoutError:
        raise  # a timeout inside the handler is treated like the overall timeout
    except Exception:
        _logger.exception("%s: %s of %s failed", path, review.operation, review.name)
        return deny("the webhook failed with an internal error; see its log", code=500, reason="InternalError")


def _too_large() -> web.HTTPException:
    return web.HTTPRequestEntityTooLarge(
        max_size=MAX_BODY,
        actual_size=MAX_BODY + 1,
        text=f"the admission request is larger than {MAX_BODY} bytes (3 MiB)",
    )


def _refusal(status: int, text: str) -> web.Response:
    # The rest of the body is not waited for.
    return web.Response(status=status, text=text + "\n", headers={"Connection": "close"})


_TERM: Final = re.compile(r"([0-9]+(?:\.[0-9]*)?|\.[0-9]+)(ns|us|µs|ms|s|m|h)")
_UNITS: Final = {"ns": 1e-9, "us": 1e-6, "µs": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0}


def _timeout(text: str | None) -> float:
    """Convert the API server's `?timeout=` parameter, a duration such as `10s`, to seconds.

    The result is at most 30. It is 10 if the parameter is missing.
    """
    if not text:
        return DEFAULT_TIMEOUT
    if re.fullmatch(rf"({_TERM.pattern})+", text) is None:
        raise web.HTTPBadRequest(text=f"timeout={text[:50]!r} is not a duration such as 10s")
    seconds = sum(float(number) * _UNITS[unit] for number, unit in _TERM.findall(text))
    return min(seconds, LONGEST_TIMEOUT) or DEFAULT_TIMEOUT
