"""Reviews over HTTP: exact answers to what can be answered, one clear sentence to everything else (ADM-26, traps 41 to
43).
"""

import asyncio
import base64
import io
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Any

import aiohttp
import msgspec
import pytest

from controller_runtime.http.server import HttpServer
from controller_runtime.webhook import AdmissionRequest, Admitted, Cause, allow, deny, patch
from controller_runtime.webhook.handlers import MAX_BODY, Handler, Webhooks
from controller_runtime.webhook.review import API_VERSION

JSON = {"Content-Type": "application/json"}


def review(**request: Any) -> dict[str, Any]:
    asked = {
        "uid": "u-1",
        "operation": "CREATE",
        "kind": {"group": "example.com", "version": "v1", "kind": "Thing"},
        "name": "a",
        "object": {"spec": {"size": 1}},
        "oldObject": None,
        **request,
    }
    return {"apiVersion": API_VERSION, "kind": "AdmissionReview", "request": asked}


@asynccontextmanager
async def served(handler: Handler) -> AsyncIterator[str]:
    webhooks = Webhooks()
    webhooks.add("/judge", handler)
    server = HttpServer("webhooks", "127.0.0.1", 0, webhooks.routes())
    task = asyncio.create_task(server.run())
    try:
        async with asyncio.timeout(5):
            await server.wait_started()
        yield f"http://127.0.0.1:{server.port}/judge"
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def post(
    url: str, body: Any, headers: Mapping[str, str] = JSON, method: str = "POST"
) -> tuple[int, dict[str, Any] | str]:
    data = io.BytesIO(body if isinstance(body, bytes) else msgspec.json.encode(body))
    async with aiohttp.ClientSession() as session, session.request(method, url, data=data, headers=headers) as answer:
        text = await answer.text()
        return answer.status, msgspec.json.decode(text) if answer.content_type == "application/json" else text


async def yes(request: AdmissionRequest) -> Admitted:
    return allow()


async def answered(handler: Handler, **request: Any) -> dict[str, Any]:
    async with served(handler) as url:
        status, body = await post(url, review(**request))
    assert status == 200
    assert isinstance(body, dict)
    assert (body["apiVersion"], body["kind"]) == (API_VERSION, "AdmissionReview")
    assert body["response"]["uid"] == "u-1"
    response: dict[str, Any] = body["response"]
    return response


async def test_a_plain_yes_says_nothing_else() -> None:
    assert await answered(yes) == {"uid": "u-1", "allowed": True}


async def test_a_no_carries_code_reason_and_all_causes() -> None:
    async def no(request: AdmissionRequest) -> Admitted:
        return deny("two faults", code=422, reason="Invalid", causes=[Cause("spec.a", "bad"), Cause("spec.b", "worse")])

    status = (await answered(no))["status"]
    assert (status["code"], status["reason"], status["message"]) == (422, "Invalid", "two faults")
    assert status["details"]["kind"] == "Thing"
    assert [(cause["field"], cause["message"]) for cause in status["details"]["causes"]] == [
        ("spec.a", "bad"),
        ("spec.b", "worse"),
    ]


async def test_warnings_and_audit_annotations_go_with_a_yes() -> None:
    async def warned(request: AdmissionRequest) -> Admitted:
        return allow(warnings=["mind the gap"], audit={"faults": "0"})

    assert await answered(warned) == {
        "uid": "u-1",
        "allowed": True,
        "warnings": ["mind the gap"],
        "auditAnnotations": {"faults": "0"},
    }


async def test_warnings_beyond_what_the_api_server_keeps_are_counted() -> None:
    async def warned(request: AdmissionRequest) -> Admitted:
        return allow(warnings=["w" * 1000] * 10)

    warnings = (await answered(warned))["warnings"]
    assert sum(map(len, warnings)) <= 4096
    assert warnings[-1] == f"and {10 - len(warnings) + 1} more warnings"


async def test_a_patch_is_base64_json_with_its_type_and_an_empty_one_is_left_out() -> None:
    operations = [{"op": "add", "path": "/spec/priority", "value": 200}]

    async def patched(request: AdmissionRequest) -> Admitted:
        return patch(operations)

    async def unpatched(request: AdmissionRequest) -> Admitted:
        return patch([])

    response = await answered(patched)
    assert response["patchType"] == "JSONPatch"
    assert msgspec.json.decode(base64.b64decode(response["patch"])) == operations
    assert await answered(unpatched) == {"uid": "u-1", "allowed": True}


@pytest.mark.parametrize(
    ("request_", "old", "new"),
    [
        ({"operation": "CREATE", "object": {"a": 1}, "oldObject": None}, None, {"a": 1}),
        ({"operation": "UPDATE", "object": {"a": 1}, "oldObject": {"a": 2}, "dryRun": True}, {"a": 2}, {"a": 1}),
        ({"operation": "DELETE", "object": None, "oldObject": {"a": 2}}, {"a": 2}, None),
    ],
)
async def test_a_handler_sees_what_was_before_and_what_will_be(
    request_: dict[str, Any], old: object, new: object
) -> None:
    async def look(request: AdmissionRequest) -> Admitted:
        assert (request.old(), request.new()) == (old, new)
        assert bool(request.dry_run) == bool(request_.get("dryRun"))
        return allow()

    assert (await answered(look, **request_))["allowed"]


@pytest.mark.parametrize(
    ("old", "name"),
    [
        ({"metadata": {"name": "slow"}}, "slow"),
        ({"metadata": {"name": 5}}, ""),
        ({"metadata": 5}, ""),
        ({}, ""),
        (5, ""),
    ],
)
async def test_an_object_of_a_deleted_collection_goes_by_its_own_name(old: object, name: str) -> None:
    """ADM-22: the API server names none of them in its reviews."""
    seen = []

    async def look(request: AdmissionRequest) -> Admitted:
        seen.append(request.name)
        return allow()

    assert (await answered(look, operation="DELETE", name="", object=None, oldObject=old))["allowed"]
    assert seen == [name]


async def test_a_handler_that_fails_refuses_and_echoes_the_uid() -> None:
    async def broken(request: AdmissionRequest) -> Admitted:
        raise RuntimeError("secret detail")

    response = await answered(broken)
    assert not response["allowed"]
    assert "secret detail" not in response["status"]["message"]


@pytest.mark.parametrize("value", [[1], "text", 5])
async def test_an_object_that_is_none_is_bad_input_and_no_failure(value: object) -> None:
    async def look(request: AdmissionRequest) -> Admitted:
        request.new()
        return allow()

    response = await answered(look, object=value)
    assert (response["allowed"], response["status"]["code"]) == (False, 400)
    assert "request.object must be an object" in response["status"]["message"]


async def test_the_api_servers_timeout_is_kept_with_time_for_the_way_back() -> None:
    async def slow(request: AdmissionRequest) -> Admitted:
        await asyncio.sleep(30)
        return allow()

    async with served(slow) as url, asyncio.timeout(0.5):
        _, body = await post(f"{url}?timeout=300ms", review())
    assert isinstance(body, dict)
    assert (body["response"]["allowed"], body["response"]["status"]["code"]) == (False, 504)


GARBAGE: list[tuple[Any, int, str]] = [
    (b"", 400, "not an AdmissionReview in JSON"),
    (b"not json", 400, "not an AdmissionReview in JSON"),
    (b"[" * 100_000, 400, "not an AdmissionReview in JSON"),
    (b'"\xff"', 400, "not an AdmissionReview in JSON"),
    ([], 400, "not an AdmissionReview in JSON"),
    ({}, 400, "only admission.k8s.io/v1 AdmissionReview"),
    ({**review(), "apiVersion": "admission.k8s.io/v1beta1"}, 400, "admission.k8s.io/v1beta1"),
    ({**review(), "kind": "Pod"}, 400, "Pod"),
    ({**review(), "request": None}, 400, "no request"),
    ({**review(), "request": {"uid": 5}}, 400, "request"),
    (review(operation="STEAL"), 400, "STEAL"),
    (b" " * (MAX_BODY + 1), 413, "3 MiB"),
]


@pytest.mark.parametrize(("body", "status", "said"), GARBAGE)
async def test_what_is_no_review_gets_a_4xx_and_a_sentence(body: Any, status: int, said: str) -> None:
    async with served(yes) as url:
        assert (await post(url, body))[0] == status
        answer = (await post(url, body))[1]
    assert isinstance(answer, str)
    assert said in answer


async def test_a_review_of_three_mebibytes_is_read() -> None:
    async with served(yes) as url:
        body = msgspec.json.encode(review(object={"text": ""}))
        padded = body.replace(b'"text":""', b'"text":"' + b"x" * (MAX_BODY - len(body)) + b'"')
        assert len(padded) == MAX_BODY
        assert (await post(url, padded))[0] == 200


async def test_a_body_without_a_length_is_cut_off_where_the_limit_is() -> None:
    async def endless() -> AsyncIterator[bytes]:
        for _ in range(80):
            yield b" " * 64 * 1024

    async with (
        served(yes) as url,
        aiohttp.ClientSession() as session,
        session.post(url, data=endless(), headers=JSON) as answer,
    ):
        assert answer.status == 413


async def test_other_types_methods_and_durations_are_refused() -> None:
    async with served(yes) as url:
        assert (await post(url, review(), {"Content-Type": "text/plain"}))[0] == 415
        assert (await post(url, review(), method="PUT"))[0] == 405
        assert (await post(f"{url}?timeout=soon", review()))[0] == 400
        assert (await post(f"{url}?timeout=0s", review()))[0] == 200


async def test_a_body_that_does_not_come_is_not_waited_for() -> None:
    async with served(yes) as url:
        port = int(url.split(":")[2].split("/")[0])
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        head = "POST /judge?timeout=200ms HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{"
        writer.write(head.encode())
        async with asyncio.timeout(2):
            assert b"408" in await reader.readline()
        writer.close()


async def test_an_http_1_0_client_is_answered() -> None:
    async with served(yes) as url:
        port = int(url.split(":")[2].split("/")[0])
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        body = msgspec.json.encode(review())
        head = f"POST /judge HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
        writer.write(head.encode() + body)
        async with asyncio.timeout(2):
            assert b'"allowed":true' in await reader.read()
        writer.close()


def test_a_path_is_served_once() -> None:
    webhooks = Webhooks()
    webhooks.add("/a", yes)
    with pytest.raises(ValueError, match="already registered"):
        webhooks.add("/a", yes)
    assert webhooks.paths == ("/a",)
