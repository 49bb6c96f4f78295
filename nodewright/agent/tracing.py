"""Records a span for each step, so that a rollout's trace includes the work on the host (OBS-4).

Spans are sent as OTLP JSON over plain HTTP, if TRACEPARENT and an endpoint are set. The standard `OTEL_*` variables set
the endpoint, headers and resource attributes, or turn tracing off. A step never waits for the collector, and never
fails because of it.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import re
import time
import urllib.request
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import unquote

ENDPOINT: Final = "OTEL_EXPORTER_OTLP_ENDPOINT"
HEADERS: Final = "OTEL_EXPORTER_OTLP_HEADERS"
TRACES_ENDPOINT: Final = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
TRACES_HEADERS: Final = "OTEL_EXPORTER_OTLP_TRACES_HEADERS"
TRACEPARENT: Final = "TRACEPARENT"

_TRACEPARENT: Final = re.compile(r"[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})")
_SAMPLED: Final = 1
_PATIENCE: Final = 2.0
"""The timeout for sending spans, in seconds."""

_INTERNAL: Final = 1
_OK: Final = 1
_ERROR: Final = 2


@dataclass
class Span:
    """The span of one step. Set `error` if the step failed."""

    name: str
    attributes: dict[str, str | int]
    error: str | None = None
    started: int = 0
    ended: int = 0


class Tracer:
    """Collects spans, and sends them just before the agent exits."""

    def __init__(self, environment: Mapping[str, str], version: str) -> None:
        found = _TRACEPARENT.fullmatch(environment.get(TRACEPARENT, "").strip())
        self._url = _url(environment)
        wanted = found is not None and int(found[3], 16) & _SAMPLED and self._url.startswith(("http://", "https://"))
        self._parent = found if wanted and not _is_disabled(environment) else None
        self._headers = _pairs(environment.get(TRACES_HEADERS) or environment.get(HEADERS, ""))
        self._resource = _resource(environment, version)
        self._version = version
        self._spans: list[Span] = []

    @property
    def is_on(self) -> bool:
        """Whether spans are exported."""
        return self._parent is not None

    @contextlib.contextmanager
    def span(self, name: str, **attributes: str | int) -> Iterator[Span]:
        """Record a span that covers the `with` block."""
        span = Span(name, {f"nodewright.{key}": value for key, value in attributes.items()}, started=time.time_ns())
        try:
            yield span
        except BaseException as error:
            span.error = span.error or str(error)
            raise
        finally:
            span.ended = time.time_ns()
            self._spans.append(span)

    def send(self) -> str | None:
        """Send the collected spans. Return an error message if sending failed, and otherwise None."""
        spans, self._spans = self._spans, []
        if self._parent is None or not spans:
            return None
        body = json.dumps(self._request(spans)).encode()
        try:
            request = urllib.request.Request(
                self._url, data=body, headers={**self._headers, "Content-Type": "application/json"}, method="POST"
            )
            with urllib.request.urlopen(request, timeout=_PATIENCE):
                return None
        except (OSError, ValueError, http.client.HTTPException) as error:  # HTTPException: the reply is not HTTP
            return f"cannot send the trace to the collector: {error}"

    def _request(self, spans: list[Span]) -> dict[str, Any]:
        return {
            "resourceSpans": [
                {
                    "resource": {"attributes": _attributes(self._resource)},
                    "scopeSpans": [
                        {
                            "scope": {"name": "nodewright.agent", "version": self._version},
                            "spans": [self._encoded(span) for span in spans],
                        }
                    ],
                }
            ]
        }

    def _encoded(self, span: Span) -> dict[str, Any]:
        assert self._parent is not None
        status: dict[str, Any] = {"code": _OK} if span.error is None else {"code": _ERROR, "message": span.error}
        return {
            "traceId": self._parent[1],
            "spanId": os.urandom(8).hex(),
            "parentSpanId": self._parent[2],
            "name": span.name,
            "kind": _INTERNAL,
            "startTimeUnixNano": str(span.started),
            "endTimeUnixNano": str(span.ended),
            "attributes": _attributes(span.attributes),
            "status": status,
        }


def _attributes(values: Mapping[str, str | int]) -> list[dict[str, Any]]:
    return [
        {"key": key, "value": {"intValue": str(value)} if isinstance(value, int) else {"stringValue": value}}
        for key, value in values.items()
    ]


def _url(environment: Mapping[str, str]) -> str:
    """Return the URL for spans: the OTLP traces endpoint if set, else the general OTLP endpoint plus `/v1/traces`."""
    base = environment.get(ENDPOINT, "").strip().rstrip("/")
    return environment.get(TRACES_ENDPOINT, "").strip() or f"{base}/v1/traces"


def _is_disabled(environment: Mapping[str, str]) -> bool:
    exporters = environment.get("OTEL_TRACES_EXPORTER", "").strip().lower()
    return environment.get("OTEL_SDK_DISABLED", "").strip().lower() == "true" or exporters == "none"


def _resource(environment: Mapping[str, str], version: str) -> dict[str, str]:
    resource = {"service.name": "nodewright-agent", "service.version": version}
    resource.update(_pairs(environment.get("OTEL_RESOURCE_ATTRIBUTES", "")))
    resource["service.name"] = environment.get("OTEL_SERVICE_NAME", "").strip() or resource["service.name"]
    return resource


def _pairs(text: str) -> dict[str, str]:
    pairs = (each.partition("=") for each in text.split(",") if "=" in each)
    return {unquote(name.strip()): unquote(value.strip()) for name, _, value in pairs}
