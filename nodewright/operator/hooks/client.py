"""Sends one request to an endpoint, within limits of time, memory and concurrency (HOK-1, HOK-4)."""

import asyncio
import ssl
from collections import defaultdict
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final

import aiohttp
import msgspec
from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
from prometheus_client import CollectorRegistry, Counter, Histogram

import nodewright
from controller_runtime.clock import Clock
from controller_runtime.transport.proxies import SOCKS_ERRORS, is_socks, socks_connector
from controller_runtime.transport.retry import retry_after
from nodewright.api.hooks import Hook
from nodewright.model.hooks import HookReply, Verdict
from nodewright.operator.hooks.endpoints import Endpoint, EndpointError, Endpoints
from nodewright.operator.hooks.replies import Response, hook_reply, query_for, query_reply

MOST_CALLS: Final = 16
MOST_CALLS_PER_ENDPOINT: Final = 8
"""The limit on concurrent calls to one endpoint.

It is lower than `MOST_CALLS`, so that an endpoint that hangs cannot block calls to other endpoints.
"""
LONGEST_WAIT: Final = 600.0
"""The limit on `Retry-After`, in seconds."""
_QUERY_PATH: Final = "/api/v1/query"
_READ_OF_REPLY: Final = 4 * 1024
_READ_OF_QUERY: Final = 64 * 1024
_FAILURES: Final = (
    (
        (aiohttp.ClientProxyConnectionError, aiohttp.ClientHttpProxyError, *SOCKS_ERRORS),
        "the connection through the proxy failed; check the endpoint's proxyUrl",
    ),
    (ssl.SSLCertVerificationError, "the endpoint's TLS certificate is not trusted; check its caFile and host name"),
    (ssl.SSLError, "the TLS handshake failed"),
    (aiohttp.ClientConnectorDNSError, "the endpoint's host name cannot be resolved"),
    (aiohttp.ClientConnectorError, "the connection could not be opened"),
    (aiohttp.ClientResponseError, "the response is not valid HTTP"),
)
"""The message to show for each exception type. An exception's own message is not shown, since it contains the URL."""


@dataclass(frozen=True, slots=True)
class Message:
    """The request for a NodeWright's hook. If the hook has a Prometheus query, the query is sent instead of `body`."""

    nodewright: str
    hook: Hook
    body: Mapping[str, object]
    node: str = ""
    content_type: str = "application/json"


@dataclass(frozen=True, slots=True)
class Attempt:
    """The result of one call, with what is needed to decide when to repeat it."""

    reply: HookReply
    status: int | None = None
    """The HTTP status; None if there was no response."""
    retry_after: float = 0.0
    """The seconds for which a failing endpoint asked not to be called."""


class HookClient:
    """Calls endpoints, and records a span and metrics for each call."""

    def __init__(
        self, endpoints: Endpoints, *, clock: Clock, tracer: trace.Tracer, registry: CollectorRegistry
    ) -> None:
        self.endpoints = endpoints
        self._clock = clock
        self._tracer = tracer
        self._all = asyncio.Semaphore(MOST_CALLS)
        self._each = defaultdict[str, asyncio.Semaphore](lambda: asyncio.Semaphore(MOST_CALLS_PER_ENDPOINT))
        self._calls = Counter(
            "nodewright_hook_calls_total",
            "Hook calls by result: allowed, denied or unknown. A delivered notification counts as allowed.",
            ("endpoint", "when", "result"),
            registry=registry,
        )
        self._seconds = Histogram(
            "nodewright_hook_call_duration_seconds", "Duration of hook calls.", ("endpoint",), registry=registry
        )

    @asynccontextmanager
    async def turn(self, hook: Hook) -> AsyncIterator[None]:
        """Wait until the concurrency limits allow another call. Make calls only inside this context manager."""
        async with self._each[hook.endpoint], self._all:
            yield

    async def send(self, message: Message) -> HookReply:
        """Make the call. Any failure results in a reply with the verdict `UNKNOWN`."""
        return (await self.attempt(message)).reply

    async def attempt(self, message: Message) -> Attempt:
        """Make the call like `send`, and also return the response's status and `Retry-After`."""
        hook, begun = message.hook, self._clock.monotonic()
        attributes = {
            "nodewright.name": message.nodewright,
            "nodewright.hook.name": hook.name,
            "nodewright.hook.when": str(hook.when),
            "nodewright.hook.endpoint": hook.endpoint,
            **({"k8s.node.name": message.node} if message.node else {}),
        }
        with self._tracer.start_as_current_span(
            f"hook {hook.when}",
            context=Context(),  # a call is repeated long after the reconcile that first asked for it
            kind=trace.SpanKind.CLIENT,
            attributes=attributes,
            record_exception=False,
            set_status_on_exception=False,
        ) as span:
            attempt = await self._try(message)
            reply = attempt.reply
            span.set_attribute("nodewright.hook.result", reply.verdict.value)
            if reply.verdict is Verdict.UNKNOWN:
                span.set_status(trace.StatusCode.ERROR, reply.text)
        self._calls.labels(hook.endpoint, str(hook.when), reply.verdict.value).inc()
        self._seconds.labels(hook.endpoint).observe(self._clock.monotonic() - begun)
        return attempt

    async def _try(self, message: Message) -> Attempt:
        hook = message.hook
        try:
            endpoint = self.endpoints.get(hook.endpoint)
            async with asyncio.timeout(hook.timeout_seconds):
                response = await _request(endpoint, message)
            reply = hook_reply(response, endpoint) if hook.query is None else query_reply(response, endpoint)
            wait = retry_after(response.retry_after, self._clock) if reply.verdict is Verdict.UNKNOWN else None
            return Attempt(reply, response.status, min(wait or 0.0, LONGEST_WAIT))
        except EndpointError as error:
            text = str(error)
        except TimeoutError:
            text = f"no response within {hook.timeout_seconds:g}s"
        except (aiohttp.ClientError, OSError, *SOCKS_ERRORS) as error:
            broken = "the connection was closed before the response was complete"
            text = next((text for kind, text in _FAILURES if isinstance(error, kind)), broken)
        except Exception as error:  # noqa: BLE001 - no endpoint may stop the operator, or get its URL into a log
            text = f"the call failed ({type(error).__name__})"
        return Attempt(HookReply(Verdict.UNKNOWN, text))


async def _request(endpoint: Endpoint, message: Message) -> Response:
    headers = {"User-Agent": f"nodewright-operator/{nodewright.__version__}", "Accept-Encoding": "identity"}
    TraceContextTextMapPropagator().inject(headers)
    if endpoint.token:
        headers["Authorization"] = f"Bearer {endpoint.token}"
    url, query = endpoint.url, message.hook.query
    if query is None:
        method, body, limit = "POST", msgspec.json.encode(message.body), _READ_OF_REPLY
        headers["Content-Type"] = message.content_type
    else:
        method, body, limit = "GET", None, _READ_OF_QUERY
        path = url.path.rstrip("/").removesuffix(_QUERY_PATH) + _QUERY_PATH
        url = url.with_path(path).with_query(url.query).update_query(query=query_for(query, message.node))
        if "partial_response" not in url.query:  # otherwise Thanos without a store returns an empty success
            url = url.update_query(partial_response="false")
    replaced = {name.lower() for name, _ in endpoint.headers}
    headers = {name: value for name, value in headers.items() if name.lower() not in replaced} | dict(endpoint.headers)
    async with (
        _session(endpoint.proxy) as session,
        session.request(method, url, data=body, headers=headers, ssl=endpoint.tls(), allow_redirects=False) as response,
    ):
        try:
            content, is_cut = await response.content.readexactly(limit), True
        except asyncio.IncompleteReadError as whole:
            content, is_cut = whole.partial, False
        return Response(response.status, content, is_cut, response.headers.get("Retry-After"))


def _session(proxy: str | None) -> aiohttp.ClientSession:
    """Return a session for one call, so that no connection or cookie outlives a change of the endpoint."""
    socks = socks_connector(proxy) if proxy and is_socks(proxy) else None
    return aiohttp.ClientSession(
        connector=socks, proxy=None if socks else proxy, auto_decompress=False, timeout=aiohttp.ClientTimeout()
    )
