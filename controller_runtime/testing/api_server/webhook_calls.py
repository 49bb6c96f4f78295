"""Calls an admission webhook over HTTPS, as an API server does.

The call uses the webhook's Service or URL, CA bundle, timeout and failure policy. The embedded cluster has no pod
network, so only Services of type ExternalName can be reached.
"""

from __future__ import annotations

import asyncio
import base64
import ssl
from typing import Any, Final
from urllib.parse import urlsplit

import aiohttp
import msgspec

from controller_runtime.testing.api_server.refusals import RefusalError
from controller_runtime.testing.api_server.values import Object
from controller_runtime.testing.api_server.webhooks import Call, internal_error

_DEFAULT_TIMEOUT: Final = 10


class _CallFailedError(Exception):
    """The call produced no valid response; the message says why."""


async def answer_of(call: Call) -> tuple[Object | None, list[str]]:
    """Return the webhook's `response` and warnings. The response is None if the call failed and may be ignored.

    Raises:
        RefusalError: 500, the call failed and the failure policy is Fail.
    """
    try:
        response = await _asked(call)
    except _CallFailedError as error:
        if call.webhook.get("failurePolicy", "Fail") == "Ignore":
            return None, []
        raise _failed(call, str(error)) from error
    if response.get("patch"):
        response = {**response, "patch": base64.b64decode(response["patch"])}
    return response, [str(each) for each in response.get("warnings") or ()]


def _failed(call: Call, why: str) -> RefusalError:
    return internal_error(f'failed calling webhook "{call.name}": {why}')


async def _asked(call: Call) -> Object:
    seconds = call.webhook.get("timeoutSeconds") or _DEFAULT_TIMEOUT
    shown, dialled, server_name = _address(call)
    bundle = base64.b64decode(call.webhook["clientConfig"].get("caBundle") or "")
    post = f'failed to call webhook: Post "{shown}?timeout={seconds}s"'
    if not dialled:
        raise _CallFailedError(f"{post}: no Service of type ExternalName of that name")
    try:
        trust = ssl.create_default_context(cadata=bundle.decode()) if bundle else ssl.create_default_context()
        async with (
            asyncio.timeout(seconds),
            aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=trust, force_close=True)) as session,
            session.post(
                f"{dialled}?timeout={seconds}s",
                data=call.review,
                headers={"Content-Type": "application/json"},
                server_hostname=server_name,
            ) as answer,
        ):
            body = await answer.read()
    except TimeoutError as error:
        raise _CallFailedError(f"{post}: context deadline exceeded") from error
    except (aiohttp.ClientError, OSError, ValueError) as error:
        raise _CallFailedError(f"{post}: {error}") from error
    if answer.status != 200:
        raise _CallFailedError(f"failed to call webhook: {body.decode(errors='replace').strip() or answer.status}")
    return _response(call, body)


def _response(call: Call, body: bytes) -> Object:
    try:
        review: Any = msgspec.json.decode(body)
        asked = msgspec.json.decode(call.review)["request"]["uid"]
        response: Object = review["response"]
        kind, answered = (review.get("apiVersion"), review.get("kind")), response["uid"]
    except (msgspec.MsgspecError, KeyError, TypeError, AttributeError) as error:
        raise _CallFailedError(f"received invalid webhook response: {error}") from error
    if kind != ("admission.k8s.io/v1", "AdmissionReview"):
        expected = "expected webhook response of admission.k8s.io/v1, Kind=AdmissionReview"
        raise _CallFailedError(f"received invalid webhook response: {expected}, got {kind[0]}, Kind={kind[1]}")
    if answered != asked:
        raise _CallFailedError(f'received invalid webhook response: expected response.uid="{asked}", got "{answered}"')
    if response.get("patch") and response.get("patchType") != "JSONPatch":
        raise _CallFailedError("received invalid webhook response: response.patchType must be JSONPatch")
    return response


def _address(call: Call) -> tuple[str, str, str]:
    """Return the URL to show in messages, the URL to call, and the TLS server name of the webhook.

    The URL to call is "" if the webhook cannot be reached.
    """
    config = call.webhook["clientConfig"]
    if config.get("url"):
        return config["url"], config["url"], urlsplit(config["url"]).hostname or ""
    service = config["service"]
    host, port = f"{service['name']}.{service['namespace']}.svc", service.get("port") or 443
    path = "/" + str(service.get("path") or "").lstrip("/")
    spec = (call.service or {}).get("spec") or {}
    outside = spec.get("externalName") if spec.get("type") == "ExternalName" else ""
    return f"https://{host}:{port}{path}", f"https://{outside}:{port}{path}" if outside else "", host
