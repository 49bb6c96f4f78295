"""A rollout is seen by a collector: passes, their plans and writes, and what stage pods are given to go on with
(OBS-4).
"""

import asyncio
import json
from typing import Any, Final

from nodewright.api import keys
from tests.cluster.otlp import Receiver, Span, receiver
from tests.cluster.scenario import Scenario, package, scenario
from tests.patience import eventually

CLIENT: Final = 3
"""SPAN_KIND_CLIENT."""
PASS: Final = "reconcile NodeWright"
NAMESPACES: Final = "/namespaces/{namespace}"
JOBS: Final = f"POST /apis/batch/v1{NAMESPACES}/jobs"


@scenario(within=150, exclusive=True)
async def test_a_rollout_is_seen_by_a_collector(s: Scenario) -> None:
    """OBS-4: by the standard variables alone; a pass is a root span, its plan and every write are children, its Jobs
    carry its trace.
    """
    with receiver() as received:
        await asyncio.to_thread(s.stage.stop_operator)
        settings = {
            "OTEL_EXPORTER_OTLP_ENDPOINT": received.endpoint,
            "OTEL_BSP_SCHEDULE_DELAY": "200",
            "OTEL_RESOURCE_ATTRIBUTES": "deployment.environment.name=tests",
        }
        await asyncio.to_thread(lambda: s.stage.start_operator(**settings))
        try:
            await s.nodes(2)
            await s.apply({"tuning": package()}, interruptionBudget={"count": 2})
            await s.until_status("complete")
            await s.until(lambda: all(job.key("state-recorded") for job in s.jobs()), "the end of each stage is told")
            given = list(s.jobs())
            assert len(given) == 4, "two nodes, two stages"
            await asyncio.to_thread(eventually, lambda: has_all_spans(received, s.name, given))
        finally:
            await asyncio.to_thread(s.stage.stop_operator)
            await asyncio.to_thread(s.stage.start_operator)
    check_spans(received, s.name, given)


def has_all_spans(received: Receiver, name: str, given: list[Any]) -> bool:
    """An operator that stops exports for only three seconds, so the spans must have arrived before."""
    try:
        check_spans(received, name, given)
    except AssertionError:
        return False
    return True


def check_spans(received: Receiver, name: str, given: list[Any]) -> None:
    passes = [span for span in received.named(PASS) if span.attributes.get("nodewright.name") == name]
    assert passes
    check_passes(passes)
    check_children(received, passes)
    check_jobs(passes, [dict(job.metadata.annotations) for job in given], received)
    check_stages(received, {job.metadata.name: job for job in given})


def check_passes(passes: list[Span]) -> None:
    """Each is a trace of its own, with OBS-4's attributes and the resource that the environment gave."""
    assert {span.parent for span in passes} == {""}
    assert len({span.trace for span in passes}) == len(passes)
    for span in passes:
        told = span.attributes
        assert {"nodewright.generation", "nodewright.nodes", "nodewright.writes", "nodewright.jobs"} <= set(told)
        assert told["nodewright.trigger"]
        assert told["controller.result"] in ("done", "later")
        assert not span.failed
        assert span.resource["service.name"] == "nodewright-operator"
        assert span.resource["deployment.environment.name"] == "tests"
    assert sum(int(str(span.attributes["nodewright.jobs"])) for span in passes) == 4, "two nodes, two stages"
    assert "complete" in {span.attributes["nodewright.result"] for span in passes}


def check_children(received: Receiver, passes: list[Span]) -> None:
    """A plan in each pass; writes are client spans with HTTP's attributes and the kind of what is written."""
    writes: list[Span] = []
    for span in passes:
        children = received.children(span)
        assert [child.name for child in children].count("plan") == 1
        writes += [child for child in children if child.kind == CLIENT]
    created = [span for span in writes if span.name == JOBS]
    assert len(created) == 4
    for span in writes:
        told = span.attributes
        assert told["http.request.method"] in ("POST", "PATCH", "PUT", "DELETE", "GET")
        # A node's heartbeat may come between a pass and its patch, which is then made again (LIF-2).
        assert int(str(told["http.response.status_code"])) in (200, 201, 409, 422)
        assert str(told["url.template"]).startswith(("/api/", "/apis/"))
        assert told["k8s.api.resource"]
        assert told["server.address"]
        assert int(str(told["server.port"])) > 0
        assert 0 <= span.seconds < 30
    assert {"k8s.node.name"} <= {key for span in writes for key in span.attributes}
    assert {span.attributes.get("k8s.api.subresource") for span in writes} >= {"status"}


def check_jobs(passes: list[Span], annotations: list[dict[str, str]], received: Receiver) -> None:
    """What a Job carries is the trace of a pass, so that an agent's spans are found beside it."""
    traces = {span.trace for span in passes}
    spans = {span.id for span in received.spans}
    for own in annotations:
        version, trace, parent, flags = own[keys.TRACEPARENT].split("-")
        assert (version, flags) == ("00", "01"), json.dumps(own)
        assert trace in traces
        assert parent in spans


def check_stages(received: Receiver, jobs: dict[str, Any]) -> None:
    """Each stage is a span below the pass that created its Job, and leads to it."""
    stages = [span for name in ("stage apply", "stage config") for span in received.named(name)]
    assert sorted(str(span.attributes["k8s.job.name"]) for span in stages) == sorted(jobs), "once each"
    for span in stages:
        told, job = span.attributes, jobs[str(span.attributes["k8s.job.name"])]
        assert told["k8s.job.uid"] == job.metadata.uid
        assert told["k8s.namespace.name"] == job.metadata.namespace
        assert told["k8s.node.name"] == job.spec["template"]["spec"]["nodeName"]
        assert (told["nodewright.package"], told["nodewright.stage"]) == ("tuning", span.name.removeprefix("stage "))
        assert job.metadata.annotations[keys.TRACEPARENT].split("-")[1:3] == [span.trace, span.parent]
        assert not span.failed
