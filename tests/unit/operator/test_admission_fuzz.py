"""Anything that can be sent to the webhooks' port gets an answer in time, and never a 500 (ADM-26).

The real handlers behind the real server over TLS; bodies are bytes, reviews with something changed in them, and reviews
of generated objects. `FUZZ_EXAMPLES=20000` looks for longer.
"""

import asyncio
import copy
import json
import os
import re
import ssl
from collections.abc import Iterator
from typing import Any, Final

import msgspec
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from controller_runtime.http.bounds import Bounds
from controller_runtime.http.certificates import Authority
from controller_runtime.http.server import HttpServer
from controller_runtime.http.tls import ServerTls
from controller_runtime.webhook.handlers import MAX_BODY
from nodewright.api import keys
from nodewright.operator.admission.handlers import (
    MUTATE_NODEWRIGHT,
    MUTATE_POLICY,
    VALIDATE_NODEWRIGHT,
    VALIDATE_POLICY,
)
from tests.examples import examples
from tests.unit.operator.generated_objects import changed, documents
from tests.unit.operator.reviewing import PATHS, Cluster, cr

EXAMPLES = int(os.environ.get("FUZZ_EXAMPLES", "60"))
MANY = settings(max_examples=examples(EXAMPLES), deadline=None, suppress_health_check=list(HealthCheck))
NAME: Final = "hooks.ns.svc"
WITHIN: Final = 5.0
JSON: Final = "application/json"
SERVED: Final = [MUTATE_NODEWRIGHT, VALIDATE_NODEWRIGHT, MUTATE_POLICY, VALIDATE_POLICY]


class Served:
    """The webhooks on a port, and a client that sends bytes; server and client share a loop."""

    def __init__(self) -> None:
        self._runner = asyncio.Runner()
        authority = Authority.new("x")
        pair, tls = authority.issue([NAME]), ServerTls()
        tls.use(certificate=pair.certificate, key=pair.key)
        self._trust = ssl.create_default_context(cadata=authority.pair.certificate.decode())
        self.server = self._runner.run(self._started(tls))

    async def _started(self, tls: ServerTls) -> HttpServer:
        cluster = Cluster()
        cluster.node("a", {"tuning|1.2.3": "config"}, gpu="yes")
        cluster.policy("slow")
        bounds = Bounds(head=1.0, request=3.0)
        server = HttpServer("webhooks", "127.0.0.1", 0, cluster.webhooks.routes(), tls=tls.context, bounds=bounds)
        self._serving = asyncio.create_task(server.run())
        await server.wait_started()
        return server

    def close(self) -> None:
        self._runner.run(self._stopped())
        self._runner.close()

    async def _stopped(self) -> None:
        self._serving.cancel()
        await asyncio.gather(self._serving, return_exceptions=True)

    def send(self, raw: bytes) -> tuple[int, bytes]:
        """Send it as it is; status (0 if the connection was closed without a word) and body. Raises TimeoutError."""
        return self._runner.run(self._sent(raw))

    async def _sent(self, raw: bytes) -> tuple[int, bytes]:
        async with asyncio.timeout(WITHIN):
            reader, writer = await asyncio.open_connection(
                "127.0.0.1", self.server.port, ssl=self._trust, server_hostname=NAME
            )
            try:
                writer.write(raw)
                head = await reader.readuntil(b"\r\n\r\n")
                length = re.search(rb"(?i)\r\ncontent-length: *(\d+)", head)
                body = await (reader.read() if length is None else reader.readexactly(int(length[1])))
            except (ConnectionError, asyncio.IncompleteReadError):
                return 0, b""
            finally:
                writer.close()
        return int(head.split()[1]), body

    def post(self, path: str, body: bytes, *, version: str = "1.1", **headers: str) -> tuple[int, bytes]:
        given_ = {"Content-Type": JSON, "Content-Length": str(len(body)), "Host": "x", "Connection": "close"}
        given_ |= {name.replace("_", "-"): value for name, value in headers.items()}
        head = "".join(f"{name}: {value}\r\n" for name, value in given_.items() if value)
        return self.send(f"POST {path} HTTP/{version}\r\n{head}\r\n".encode() + body)


@pytest.fixture(scope="module")
def served() -> Iterator[Served]:
    place = Served()
    yield place
    place.close()


def review(new: Any, old: Any = None, *, kind: str = keys.NODEWRIGHT_KIND, **changes: Any) -> dict[str, Any]:
    operation = "CREATE" if old is None else "DELETE" if new is None else "UPDATE"
    request = {
        "uid": "u-1",
        "kind": {"group": keys.GROUP, "version": keys.VERSION, "kind": kind},
        "name": "demo",
        "operation": operation,
        "object": new,
        "oldObject": old,
        "userInfo": {"username": "somebody", "groups": ["a"]},
        "dryRun": True,
        **changes,
    }
    return {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}


def check_answer(status: int, body: bytes) -> None:
    """A review's answer without a failure in it, or a 4xx and a sentence."""
    if status != 200:
        assert 400 <= status < 500, (status, body)
        assert 0 < len(body) < 2000
        return
    response = json.loads(body)["response"]
    assert isinstance(response["allowed"], bool)
    if not response["allowed"]:
        assert response["status"]["code"] in (400, 403, 422), response
        assert response["status"]["message"]


@MANY
@given(st.binary(max_size=400), st.sampled_from(SERVED))
def test_bytes_are_answered(served: Served, body: bytes, path: str) -> None:
    check_answer(*served.post(path, body))


@MANY
@given(st.binary(max_size=300))
def test_what_is_no_http_ends_the_connection_or_is_refused(served: Served, raw: bytes) -> None:
    status, _ = served.send(raw + b"\r\n\r\n")
    assert status == 0 or 400 <= status < 500
    check_answer(*served.post(VALIDATE_NODEWRIGHT, msgspec.json.encode(review(cr({})))))


@MANY
@given(st.sampled_from(sorted(PATHS)).flatmap(lambda kind: st.tuples(documents(kind), st.none() | documents(kind))))
def test_objects_and_changes_of_them_are_judged(
    served: Served, given_: tuple[dict[str, Any], dict[str, Any] | None]
) -> None:
    new, old = given_
    kind = new["kind"]
    body = json.dumps(review(new, old, kind=kind)).encode()
    for verb in ("mutate", "validate"):
        status, answer = served.post(f"/{verb}-{PATHS[kind]}?timeout=10s", body)
        assert status == 200, answer
        check_answer(status, answer)


REVIEWS: Final = [
    review(cr({"packages": {"tuning": {"version": "1.2.3", "image": "a"}}})),
    review(cr({"priority": 1}), cr({"packages": {"tuning": {"version": "1.2.3", "image": "a"}}})),
    review(None, {"metadata": {"name": "slow"}}, kind=keys.DEPLOYMENT_POLICY_KIND, name="slow"),
]


@MANY
@given(changed(st.sampled_from(REVIEWS).map(copy.deepcopy)), st.sampled_from(SERVED))
def test_reviews_with_something_changed_in_them_are_answered(served: Served, body: Any, path: str) -> None:
    check_answer(*served.post(path, json.dumps(body).encode()))


TOO_DEEP: Final = 100_000
"""More levels than any supported Python can decode; 3.13 decodes several thousand."""
UNREADABLE: Final = [b'"\xff"', b"1e999", b'"\\ud800"', pytest.param(b"[" * TOO_DEEP + b"]" * TOO_DEEP, id="deep")]


@pytest.mark.parametrize("unreadable", UNREADABLE)
@pytest.mark.parametrize("path", SERVED)
def test_what_cannot_be_decoded_is_refused_wherever_it_stands(served: Served, path: str, unreadable: bytes) -> None:
    """Of a member that nobody looks into, too: what is allowed was read whole."""
    kind = keys.NODEWRIGHT_KIND if "nodewright" in path else keys.DEPLOYMENT_POLICY_KIND
    for place in ("kind", "metadata", "spec"):
        for old in (None, {"metadata": {"name": "demo"}}):
            body = json.dumps(review({"metadata": {"name": "demo"}, place: "here"}, old, kind=kind)).encode()
            status, answer = served.post(path, body.replace(b'"here"', unreadable))
            check_answer(status, answer)
            assert status != 200 or not json.loads(answer)["response"]["allowed"], (place, old)


@MANY
@given(
    st.sampled_from(
        ["", "?timeout=10s", "?timeout=1ms", "?timeout=", "?timeout=-1s", "?timeout=1e9s", "?a=b&timeout=9h", "?%"]
    ),
    st.sampled_from(["1.0", "1.1", "1.2", "2.0", "9"]),
    st.sampled_from([JSON, f"{JSON}; charset=utf-8", "text/json", "", "application/yaml", "multipart/form-data", "x"]),
    st.sampled_from(["", "identity", "gzip", "chunked"]),
    st.sampled_from([-1, 0, 1, 10**12]),
)
def test_heads_of_all_kinds_are_answered(
    served: Served, query: str, version: str, content_type: str, encoding: str, longer: int
) -> None:
    """What is said of a body and what comes may differ; the body that is missing is not waited for."""
    body = msgspec.json.encode(review(cr({})))
    headers = {"Content_Type": content_type, "Content_Encoding": encoding if encoding != "chunked" else ""}
    length = len(body) + longer
    if encoding == "chunked":
        headers |= {"Transfer_Encoding": "chunked", "Content_Length": ""}
    elif longer != 1:  # one byte that never comes is `test_bad_input...`'s
        headers["Content_Length"] = str(length)
    status, answer = served.post(f"{VALIDATE_NODEWRIGHT}{query}", body, version=version, **headers)
    assert status < 500, answer


# Each of these inputs gets an answer that says what is wrong.
WRONG_KIND: Final = review(cr({}), kind=keys.DEPLOYMENT_POLICY_KIND)
OLD_REVIEW: Final = {**review(cr({})), "apiVersion": "admission.k8s.io/v1beta1"}
OLD_OBJECT: Final = review(
    {**cr({}), "apiVersion": "skyhook.nvidia.com/v1alpha1"},
)
OLD_VERSION: Final = review({**cr({}), "apiVersion": f"{keys.GROUP}/v1alpha0"})
DEEP: Final = json.dumps(review("here")).replace('"here"', '{"a":' * TOO_DEEP + "1" + "}" * TOO_DEEP).encode()


def test_bad_input_is_told_what_is_wrong_with_it(served: Served) -> None:
    """ADM-26"""

    def said(body: Any, **headers: str) -> tuple[int, str]:
        raw = body if isinstance(body, bytes) else json.dumps(body).encode()
        status, answer = served.post(VALIDATE_NODEWRIGHT, raw, **headers)
        if status != 200:
            return status, answer.decode()
        result = json.loads(answer)["response"]
        assert not result["allowed"]
        return result["status"]["code"], result["status"]["message"]

    for status, sentence, body, headers in (
        (400, "the body is not an AdmissionReview in JSON", b"priority: 5", {}),
        (400, "only nodewright.nvidia.com/v1alpha1 NodeWright, not nodewright.nvidia.com/v1alpha1 DeploymentPolicy",
         WRONG_KIND, {}),
        (400, "admission.k8s.io/v1beta1 AdmissionReview; only admission.k8s.io/v1", OLD_REVIEW, {}),
        (400, "the object is skyhook.nvidia.com/v1alpha1 NodeWright; "
         "this webhook handles only nodewright.nvidia.com/v1alpha1", OLD_OBJECT, {}),
        (400, "the object is nodewright.nvidia.com/v1alpha0 NodeWright; this webhook handles only", OLD_VERSION, {}),
        (413, "larger than 3145728 bytes (3 MiB)", b" " * (MAX_BODY + 1), {}),
        (415, "the content type is application/yaml; send application/json",
         REVIEWS[0], {"Content_Type": "application/yaml"}),
        (400, "the body is not an AdmissionReview in JSON", DEEP, {}),
    ):  # fmt: skip
        code, text = said(body, **headers)
        assert (code, sentence in text) == (status, True), text


def test_an_http_1_0_client_and_a_slow_body_are_answered(served: Served) -> None:
    """ADM-26"""
    body = msgspec.json.encode(REVIEWS[0])
    status, answer = served.post(VALIDATE_NODEWRIGHT, body, version="1.0", Host="", Connection="")
    assert status == 200
    assert json.loads(answer)["response"]["allowed"]
    status, answer = served.post(f"{VALIDATE_NODEWRIGHT}?timeout=300ms", body, Content_Length=str(len(body) + 1))
    assert status == 408
    assert answer == b"timed out reading the request body\n"
