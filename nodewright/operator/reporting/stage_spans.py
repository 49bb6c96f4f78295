"""Emits a span for each finished stage, in the trace of the reconcile that created its Job (OBS-4)."""

from opentelemetry import trace
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from nodewright.api import keys
from nodewright.engine.node.job_views import described
from nodewright.engine.node.progress import seconds
from nodewright.model.objects import Job

_propagator = TraceContextTextMapPropagator()


def tell_stage(tracer: trace.Tracer, cr: str, node: str, job: Job) -> None:
    """Emit the span of a finished Job.

    The span is built from the Job alone, so a new leader can report stages that the previous leader started. A Job
    without a trace is skipped. Job times are whole seconds, so the span may start before its parent.
    """
    meta = job.metadata
    if keys.TRACEPARENT not in meta.annotations:
        return
    stage, package = meta.labels.get(keys.LABEL_STAGE, ""), described(job)
    span = tracer.start_span(
        f"stage {stage}",
        _propagator.extract({"traceparent": meta.annotations[keys.TRACEPARENT]}),
        start_time=_nanoseconds(job.status.start_time or meta.creation_timestamp),
        attributes={
            "nodewright.name": cr,
            "nodewright.package": package.name,
            "nodewright.version": package.version,
            "nodewright.stage": stage,
            "k8s.node.name": node,
            "k8s.namespace.name": meta.namespace,
            "k8s.job.name": meta.name,
            "k8s.job.uid": meta.uid,
        },
    )
    end = job.condition("Complete")
    if end is None and (end := job.condition("Failed")) is not None:
        span.set_attribute("error.type", end.reason)
        span.set_status(trace.StatusCode.ERROR, end.message)
    span.end(_nanoseconds(end.last_transition_time if end is not None else None))


def _nanoseconds(time: str | None) -> int | None:
    """Convert a timestamp to nanoseconds. Return None if it is missing, which makes the span use the current time."""
    return int(max(0.0, seconds(time))) * 1_000_000_000 or None
