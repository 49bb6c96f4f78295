"""OpenTelemetry tracing, configured by the standard `OTEL_*` environment variables (OBS-4).

The OpenTelemetry SDK is imported only if an endpoint is set.

`OTEL_EXPORTER_OTLP_ENDPOINT` or `OTEL_EXPORTER_OTLP_TRACES_ENDPOINT` turns tracing on. `OTEL_SDK_DISABLED=true` or
`OTEL_TRACES_EXPORTER=none` turns it off. The protocol is OTLP over HTTP. The SDK itself reads sampling
(`OTEL_TRACES_SAMPLER`), resource attributes, headers, timeouts and batch sizes.

`RequestSpans` creates a client span for each API request that is made as part of a sampled trace.
"""

from __future__ import annotations

import logging
import os
import threading
from collections.abc import Mapping
from typing import Protocol
from urllib.parse import urlsplit

from opentelemetry import trace

from controller_runtime.transport import Resource

_logger = logging.getLogger(__name__)
_FLUSH_SECONDS = 3.0
_PROTOCOL = "http/protobuf"


class TracingError(ValueError):
    """The SDK rejected the `OTEL_*` variables."""


class Tracing(Protocol):
    """Provides tracers, and flushes their spans at shutdown."""

    @property
    def is_on(self) -> bool:
        """Whether spans are exported."""

    def tracer(self, name: str) -> trace.Tracer:
        """Return a tracer, which is a no-op when tracing is off."""

    def shut_down(self) -> None:
        """Export the remaining spans.

        This call blocks for up to three seconds, so make it when the event loop has nothing else to do.
        """


def set_up_tracing(
    *, service_name: str, service_version: str, service_instance: str, environ: Mapping[str, str] | None = None
) -> Tracing:
    """Set up tracing from the `OTEL_*` environment variables.

    `OTEL_SERVICE_NAME` and `OTEL_RESOURCE_ATTRIBUTES` take precedence over the `service_*` arguments.

    Raises:
        TracingError: the SDK rejects a value. For most invalid values, the SDK just logs and uses its default.
    """
    variables = os.environ if environ is None else environ
    if not _is_wanted(variables):
        return _Off()
    protocol = (
        variables.get("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL") or variables.get("OTEL_EXPORTER_OTLP_PROTOCOL") or _PROTOCOL
    )
    if protocol.strip().lower() != _PROTOCOL:
        _logger.warning("OTEL_EXPORTER_OTLP_PROTOCOL=%s is not supported; sending traces with %s", protocol, _PROTOCOL)
    names = {"service.name": service_name, "service.version": service_version, "service.instance.id": service_instance}
    try:
        return _sdk(names)
    except (ValueError, RuntimeError) as error:
        raise TracingError(f"the OTEL_* variables are invalid: {error}") from error


def _is_wanted(variables: Mapping[str, str]) -> bool:
    if variables.get("OTEL_SDK_DISABLED", "").strip().lower() == "true":
        return False
    if variables.get("OTEL_TRACES_EXPORTER", "").strip().lower() == "none":
        return False
    return bool(
        variables.get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "").strip()
        or variables.get("OTEL_EXPORTER_OTLP_ENDPOINT", "").strip()
    )


class _Off:
    """A `Tracing` that does nothing."""

    is_on = False

    def tracer(self, name: str) -> trace.Tracer:
        """Return a no-op tracer."""
        return trace.NoOpTracer()

    def shut_down(self) -> None:
        """Do nothing."""


def _sdk(defaults: Mapping[str, str]) -> Tracing:
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
    from opentelemetry.sdk.resources import OTELResourceDetector
    from opentelemetry.sdk.resources import Resource as ServiceResource
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor

    resource = ServiceResource.create(dict(defaults)).merge(OTELResourceDetector().detect())
    provider = TracerProvider(resource=resource, shutdown_on_exit=False)
    provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))

    class _On:
        is_on = True

        def tracer(self, name: str) -> trace.Tracer:
            return provider.get_tracer(name)

        def shut_down(self) -> None:
            # The SDK's own timeouts do not end a request to a collector that never responds.
            last = threading.Thread(target=provider.shutdown, name="last spans", daemon=True)
            last.start()
            last.join(_FLUSH_SECONDS)
            if last.is_alive():
                _logger.info("timed out exporting the remaining trace spans at shutdown")

    return _On()


class RequestSpans:
    """A `RequestObserver` that creates a client span for each API request that is made as part of a sampled trace.

    `server` is the API server's URL. A span is marked as failed only after a 5xx response or no response. Other errors,
    such as a conflict or a missing object, are recorded as span attributes.

    The parent span may already have ended, because work that a reconcile started can continue after the reconcile.
    """

    def __init__(self, tracer: trace.Tracer, *, server: str = "") -> None:
        self._tracer = tracer
        address = urlsplit(server)
        self._fixed: dict[str, str | int] = {}
        if address.hostname:
            self._fixed = {
                "server.address": address.hostname,
                "server.port": address.port or (80 if address.scheme == "http" else 443),
            }

    def started(self, method: str, resource: Resource | None, name: str | None, subresource: str | None) -> object:
        """Start and return a span for the request. Return None if the current span is not sampled."""
        if not trace.get_current_span().get_span_context().trace_flags.sampled:
            return None
        attributes: dict[str, str | int] = {"http.request.method": method, **self._fixed}
        template = ""
        if resource is not None:
            template = _template(resource, name, subresource)
            attributes["url.template"] = template
            attributes["k8s.api.group"] = resource.group
            attributes["k8s.api.resource"] = resource.plural
            if subresource:
                attributes["k8s.api.subresource"] = subresource
            if name and resource.kind in ("Node", "Job", "Pod"):
                attributes[f"k8s.{resource.kind.lower()}.name"] = name
        return self._tracer.start_span(
            f"{method} {template}".strip(), kind=trace.SpanKind.CLIENT, attributes=attributes
        )

    def finished(self, handle: object, outcome: int | BaseException, attempts: int) -> None:
        """End the request's span, and record the HTTP status or the exception on it."""
        if not isinstance(handle, trace.Span):
            return
        status = outcome if isinstance(outcome, int) else getattr(outcome, "status", None)
        if isinstance(status, int):
            handle.set_attribute("http.response.status_code", status)
        if attempts > 1:
            handle.set_attribute("http.request.resend_count", attempts - 1)
        if isinstance(outcome, BaseException):
            handle.set_attribute("error.type", type(outcome).__name__)
            if not isinstance(status, int) or status >= 500:
                handle.set_status(trace.StatusCode.ERROR, str(outcome))
        handle.end()


def _template(resource: Resource, name: str | None, subresource: str | None) -> str:
    root = f"/apis/{resource.api_version}" if resource.group else f"/api/{resource.version}"
    namespace = "/namespaces/{namespace}" if resource.namespaced else ""
    tail = ("/{name}" if name else "") + (f"/{subresource}" if subresource else "")
    return f"{root}{namespace}/{resource.plural}{tail}"
