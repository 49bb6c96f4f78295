"""A span for each step, sent by OTLP in JSON to whoever takes it (OBS-4)."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import pytest

from nodewright.agent import tracing
from tests.unit.agent.rig import Rig, step

TRACE, PARENT = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"


class Collector(HTTPServer):
    def __init__(self) -> None:
        self.requests: list[tuple[str, dict[str, str], Any]] = []
        self.answer = 200
        self.says: bytes | None = None
        """In the place of an answer."""
        super().__init__(("127.0.0.1", 0), Taken)

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.server_port}"

    @property
    def spans(self) -> list[dict[str, Any]]:
        ((_, _, body),) = self.requests
        (resource,) = body["resourceSpans"]
        assert {"key": "service.name", "value": {"stringValue": "nodewright-agent"}} in resource["resource"][
            "attributes"
        ]
        (scope,) = resource["scopeSpans"]
        return list(scope["spans"])


class Taken(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        assert isinstance(self.server, Collector)
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.requests.append((self.path, {name.title(): value for name, value in self.headers.items()}, body))
        if self.server.says is not None:
            self.wfile.write(self.server.says)
            return
        self.send_response(self.server.answer)
        self.end_headers()

    def log_message(self, *arguments: Any) -> None:
        pass


@pytest.fixture
def collector(rig: Rig) -> Iterator[Collector]:
    server = Collector()
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    rig.environment |= {"TRACEPARENT": f"00-{TRACE}-{PARENT}-01", "OTEL_EXPORTER_OTLP_ENDPOINT": server.url}
    yield server
    server.shutdown()
    thread.join()
    server.server_close()


def test_every_step_has_a_span_in_the_rollouts_trace(rig: Rig, collector: Collector) -> None:
    """OBS-4."""
    rig.package({"apply": [step("a"), step("b")]}, scripts={"b.sh": "exit 3"})
    rig.environment["OTEL_EXPORTER_OTLP_HEADERS"] = "x-token=a%20b"
    rig.run("apply")
    first, second = collector.spans
    assert {(each["traceId"], each["parentSpanId"]) for each in (first, second)} == {(TRACE, PARENT)}
    assert [each["name"] for each in (first, second)] == ["step a", "step b"]
    assert first["spanId"] != second["spanId"]
    assert int(first["startTimeUnixNano"]) < int(first["endTimeUnixNano"]) <= int(second["startTimeUnixNano"])
    assert (first["status"]["code"], second["status"]["code"]) == (1, 2)
    attributes = {each["key"]: each["value"] for each in second["attributes"]}
    assert attributes["nodewright.package"] == {"stringValue": "tuning"}
    assert attributes["process.exit.code"] == {"intValue": "3"}
    path, headers, _ = collector.requests[0]
    assert path == "/v1/traces"
    assert headers["Content-Type"] == "application/json"
    assert headers["X-Token"] == "a b"


@pytest.mark.parametrize(
    "changed",
    [
        {"TRACEPARENT": ""},
        {"TRACEPARENT": "nonsense"},
        {"TRACEPARENT": f"00-{TRACE}-{PARENT}-00"},
        {"OTEL_EXPORTER_OTLP_ENDPOINT": ""},
        {"OTEL_EXPORTER_OTLP_ENDPOINT": "collector:4317"},
    ],
)
def test_nothing_is_sent_unless_both_are_there_and_the_trace_is_sampled(
    rig: Rig, collector: Collector, changed: dict[str, str]
) -> None:
    """OBS-4: costs nothing when off."""
    rig.environment |= changed
    rig.package({"apply": [step("a")]})
    assert rig.run("apply").code == 0
    assert collector.requests == []


def test_a_collector_that_refuses_fails_nothing(rig: Rig, collector: Collector) -> None:
    """OBS-4: best effort."""
    collector.answer = 503
    rig.package({"apply": [step("a")]})
    result = rig.run("apply")
    assert result.code == 0
    assert "cannot send the trace to the collector" in result.err


@pytest.mark.parametrize("url", ["http://a b:4318", "http://[::1", "http://127.0.0.1:99999"])
def test_an_endpoint_that_is_no_address_fails_nothing(rig: Rig, collector: Collector, url: str) -> None:
    """OBS-4."""
    rig.environment["OTEL_EXPORTER_OTLP_ENDPOINT"] = url
    rig.package({"apply": [step("a")]})
    result = rig.run("apply")
    assert result.code == 0
    assert "cannot send the trace to the collector" in result.err


def test_a_collector_that_speaks_grpc_fails_nothing(rig: Rig, collector: Collector) -> None:
    """OBS-4: its port 4317 is the one that most exporters are given."""
    settings_frame = b"\x00\x00\x06\x04\x00\x00\x00\x00\x00\x00\x05\x00\x00\x40\x00"
    collector.says = settings_frame
    rig.package({"apply": [step("a")]})
    result = rig.run("apply")
    assert result.code == 0
    assert "cannot send the trace to the collector" in result.err


def test_a_collector_that_is_not_there_fails_nothing(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    """OBS-4: nor is it waited for."""
    assert tracing._PATIENCE <= 2
    rig.environment |= {
        "TRACEPARENT": f"00-{TRACE}-{PARENT}-01",
        "OTEL_EXPORTER_OTLP_ENDPOINT": "http://127.0.0.1:1/",
    }
    rig.package({"apply": [step("a")]})
    assert rig.run("apply").code == 0


@pytest.mark.parametrize("off", [{"OTEL_SDK_DISABLED": "True"}, {"OTEL_TRACES_EXPORTER": "none"}])
def test_the_standard_variables_turn_tracing_off(rig: Rig, collector: Collector, off: dict[str, str]) -> None:
    """OBS-4."""
    rig.package({"apply": [step("a")]})
    rig.environment |= off
    assert rig.run("apply").code == 0
    assert collector.requests == []


@pytest.mark.parametrize(
    ("variables", "name"),
    [
        ({"OTEL_RESOURCE_ATTRIBUTES": "zone=a,service.name=hosts"}, "hosts"),
        ({"OTEL_RESOURCE_ATTRIBUTES": "zone=a,service.name=hosts", "OTEL_SERVICE_NAME": "tuning"}, "tuning"),
    ],
)
def test_the_standard_variables_give_endpoint_headers_and_resource(
    rig: Rig, collector: Collector, variables: dict[str, str], name: str
) -> None:
    """OBS-4: the variables for traces win over the general ones, and that endpoint is used as it is."""
    rig.package({"apply": [step("a")]})
    rig.environment |= variables | {
        "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": f"{collector.url}/own",
        "OTEL_EXPORTER_OTLP_HEADERS": "x-token=all",
        "OTEL_EXPORTER_OTLP_TRACES_HEADERS": "x-token=traces",
    }
    rig.run("apply")
    ((path, headers, body),) = collector.requests
    resource = {
        each["key"]: each["value"]["stringValue"] for each in body["resourceSpans"][0]["resource"]["attributes"]
    }
    assert (path, headers["X-Token"], resource["service.name"], resource["zone"]) == ("/own", "traces", name, "a")
