"""A stage's span is made of its Job (OBS-4); that it is told once, below the right pass, `tests/cluster/test_traces.py`
shows.
"""

from typing import Any

import pytest
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import StatusCode

from nodewright.api import keys
from nodewright.model.objects import Condition, Job, JobStatus, ObjectMeta
from nodewright.operator.reporting.stage_spans import tell_stage

TRACE, PASS = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
SAMPLED = {keys.TRACEPARENT: f"00-{TRACE}-{PASS}-01"}


def told(annotations: dict[str, str], **condition: Any) -> tuple[ReadableSpan, ...]:
    exporter, provider = InMemorySpanExporter(), TracerProvider(shutdown_on_exit=False)
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    end = Condition(status="True", last_transition_time="2026-01-02T03:04:15Z", **condition)
    status = JobStatus(start_time="2026-01-02T03:04:05Z", conditions=(end,))
    metadata = ObjectMeta(name="j1", labels={keys.LABEL_STAGE: "apply"}, annotations=annotations)
    tell_stage(provider.get_tracer("test"), "demo", "n1", Job(metadata, status=status))
    return exporter.get_finished_spans()


def test_a_stage_that_failed_says_why_and_lasts_as_long_as_its_job() -> None:
    """OBS-4"""
    (span,) = told(SAMPLED, type="Failed", reason="BackoffLimitExceeded", message="too often")
    assert span.parent is not None
    assert (f"{span.parent.trace_id:032x}", f"{span.parent.span_id:016x}") == (TRACE, PASS)
    assert (span.status.status_code, span.status.description) == (StatusCode.ERROR, "too often")
    assert dict(span.attributes or {})["error.type"] == "BackoffLimitExceeded"
    assert (span.end_time or 0) - (span.start_time or 0) == 10 * 10**9


@pytest.mark.parametrize("annotations", [{}, {keys.TRACEPARENT: f"00-{TRACE}-{PASS}-00"}])
def test_a_pass_that_nobody_follows_has_no_stages(annotations: dict[str, str]) -> None:
    """OBS-4: sampling is the pass's"""
    assert told(annotations, type="Complete") == ()


def test_what_others_wrote_into_a_job_does_no_harm() -> None:
    (span,) = told({keys.TRACEPARENT: "mine", keys.ANNOTATION_PACKAGE: "["}, type="Complete")
    assert span.parent is None
    assert dict(span.attributes or {})["nodewright.package"] == ""
