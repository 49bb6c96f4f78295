"""Converts an endpoint's response to a verdict, and to text that is safe to show to users (HOK-1, HOK-2)."""

import base64
import re
from collections.abc import Iterator
from http import HTTPStatus
from typing import Final, NamedTuple

import msgspec
from yarl import URL

from nodewright.api.hooks import NODE_VARIABLE
from nodewright.model.hooks import HookReply, Verdict
from nodewright.model.texts import shorten
from nodewright.operator.hooks.endpoints import Endpoint

_HIDDEN: Final = "[hidden]"
_ESCAPE_SEQUENCE: Final = re.compile(r"\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)")
_HAS_SERIES: Final = re.compile(rb'"result"\s*:\s*\[\s*\{')
_LABEL_ESCAPES: Final = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n", "'": "\\x27", "`": "\\x60"})
_QUERY_REMARKS: Final = ("PromQL info", "PromQL warning")
"""The prefixes of warnings about the query itself. Any other warning means that data may be missing."""
_SERIES_SHOWN: Final = 3
_SHORTEST_HEADER: Final = 4
"""A shorter header value is not masked, because it would match ordinary text."""
_SHORTEST_KEY: Final = 12
"""A part of a URL's path or query that is at least this long is masked. It may be a secret, as in a Slack webhook."""


class Response(NamedTuple):
    """An HTTP response with the start of its body."""

    status: int
    body: bytes
    is_cut: bool = False
    retry_after: str | None = None


def query_for(query: str, node: str) -> str:
    """Return the query with `$node` replaced by the node's name, escaped for use inside a PromQL string."""
    return NODE_VARIABLE.sub(lambda _: node.translate(_LABEL_ESCAPES), query)


def hook_reply(response: Response, endpoint: Endpoint) -> HookReply:
    """Convert a hook's HTTP response to a verdict: 2xx allows, 409 denies, and anything else is unknown."""
    if HTTPStatus.OK <= response.status < HTTPStatus.MULTIPLE_CHOICES:
        return HookReply(Verdict.ALLOWED)
    if response.status == HTTPStatus.CONFLICT:
        return HookReply(Verdict.DENIED, _shown(response.body, endpoint, is_cut=response.is_cut) or "HTTP 409")
    return _unexpected(response, endpoint)


class _Series(msgspec.Struct):
    metric: dict[str, str] = {}


class _Data(msgspec.Struct, rename="camel"):
    result_type: str
    result: msgspec.Raw


class _QueryResult(msgspec.Struct, rename="camel"):
    status: str
    data: _Data | None = None
    error: str = ""
    warnings: list[str] | None = None
    is_partial: bool | None = None


def query_reply(response: Response, endpoint: Endpoint) -> HookReply:
    """Convert the response to a Prometheus query to a verdict.

    The verdict is `ALLOWED` if the result is empty, `DENIED` if it has any series, and `UNKNOWN` after an error. An
    empty result that may be incomplete is `UNKNOWN` too (GUA-4).
    """
    is_ok = response.status == HTTPStatus.OK
    if is_ok and response.is_cut and _HAS_SERIES.search(response.body):
        return HookReply(Verdict.DENIED, "the query returned too many series to list")
    try:
        result = msgspec.json.decode(response.body, type=_QueryResult)
        if result.error:
            return HookReply(Verdict.UNKNOWN, _shown(f"the query failed: {result.error}".encode(), endpoint))
        if is_ok and result.status == "success" and result.data is not None:
            reply = _series_reply(result.data, endpoint)
            return _empty_reply(result, endpoint) if reply.verdict is Verdict.ALLOWED else reply
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        pass
    if is_ok:
        return HookReply(Verdict.UNKNOWN, "the response is not the result of a Prometheus query")
    return _unexpected(response, endpoint)


def printable(text: str) -> str:
    """The text as one line, without terminal escapes and control characters."""
    kept = (each if each.isprintable() else " " for each in _ESCAPE_SEQUENCE.sub("", text))
    return " ".join("".join(kept).split())


def _series_reply(data: _Data, endpoint: Endpoint) -> HookReply:
    if data.result_type not in ("vector", "matrix"):
        return HookReply(
            Verdict.UNKNOWN, "the query returns a single value; change it to return time series (a vector)"
        )
    series = msgspec.json.decode(data.result, type=list[_Series])
    if not series:
        return HookReply(Verdict.ALLOWED)
    names = ", ".join(sorted(map(_series_name, series))[:_SERIES_SHOWN])
    return HookReply(Verdict.DENIED, _shown(f"the query returned {len(series)} series: {names}".encode(), endpoint))


def _empty_reply(result: _QueryResult, endpoint: Endpoint) -> HookReply:
    gaps = sorted(each for each in result.warnings or () if not each.startswith(_QUERY_REMARKS))
    if not gaps and not result.is_partial:
        return HookReply(Verdict.ALLOWED)
    text = f"the query returned no series, but the result is partial: {'; '.join(gaps)}".removesuffix(": ")
    return HookReply(Verdict.UNKNOWN, _shown(text.encode(), endpoint))


def _series_name(series: _Series) -> str:
    labels = ",".join(f'{name}="{value}"' for name, value in sorted(series.metric.items()) if name != "__name__")
    return f"{series.metric.get('__name__', '')}{{{labels}}}"


def _unexpected(response: Response, endpoint: Endpoint) -> HookReply:
    if HTTPStatus.MULTIPLE_CHOICES <= response.status < HTTPStatus.BAD_REQUEST:
        return HookReply(Verdict.UNKNOWN, f"HTTP {response.status}; redirects are not followed")
    body = _shown(response.body, endpoint, is_cut=response.is_cut)
    return HookReply(Verdict.UNKNOWN, shorten(f"HTTP {response.status}: {body}".removesuffix(": ")))


def _shown(body: bytes, endpoint: Endpoint, *, is_cut: bool = False) -> str:
    """Return the body as one line of at most 1 KiB. Secrets are masked, since an endpoint may echo them."""
    text = printable(body.decode("utf-8", "replace"))
    secrets = sorted(filter(None, set(_secrets(endpoint))), key=len, reverse=True)
    text = re.sub("|".join(map(re.escape, secrets)), _HIDDEN, text)
    if is_cut:  # the cut may have gone through a secret
        ends = (size for each in secrets for size in range(1, len(each)) if text.endswith(each[:size]))
        text = text[: len(text) - max(ends, default=0)]
    return shorten(text)


def _secrets(endpoint: Endpoint) -> Iterator[str]:
    url = endpoint.url
    yield from (endpoint.token, str(url), url.human_repr(), str(url.origin()), f"{url.host}:{url.port}")
    yield from (path for path in (url.raw_path_qs, url.raw_path, url.path) if path != "/")
    yield from (part for part in (*url.parts, *url.query.values()) if len(part) >= _SHORTEST_KEY)
    for _, value in endpoint.headers:
        yield from (part for part in (value, value.rpartition(" ")[2]) if len(part) >= _SHORTEST_HEADER)
    yield from _passwords(url)
    yield from _passwords(URL(endpoint.proxy or ""))


def _passwords(url: URL) -> Iterator[str]:
    if url.user or url.password:
        yield url.password or ""
        yield base64.b64encode(f"{url.user or ''}:{url.password or ''}".encode()).decode()
