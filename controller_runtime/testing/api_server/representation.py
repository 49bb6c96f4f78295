"""Encodes responses as full objects, as tables (`kubectl get`), or as metadata only.

The client chooses with the `Accept` header, for example `application/json;as=Table;g=meta.k8s.io;v=v1`.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime

import msgspec

from controller_runtime.testing.api_server import tables
from controller_runtime.testing.api_server.core import encoded
from controller_runtime.testing.api_server.lists import ListPage, encode_list
from controller_runtime.testing.api_server.registry import ResourceType
from controller_runtime.testing.api_server.routes import Route
from controller_runtime.testing.api_server.store import Stored

_META = "meta.k8s.io/v1"


def one(kind: ResourceType, stored: Stored, accept: str, now: datetime) -> bytes:
    """Encode one object in the requested form."""
    match _form(accept):
        case "Table":
            return (
                msgspec.json.encode(tables.table(kind, [stored], {"resourceVersion": str(stored.version)}, now)) + b"\n"
            )
        case "PartialObjectMetadata":
            return msgspec.json.encode(tables.partial_object(stored)) + b"\n"
    return encoded(kind, stored) + b"\n"


def many(route: Route, page: ListPage, accept: str, now: datetime) -> bytes:
    """Encode a page of a list in the requested form."""
    match _form(accept):
        case "Table":
            return msgspec.json.encode(tables.table(route.kind, page.items, page.metadata(), now)) + b"\n"
        case "PartialObjectMetadataList":
            items = [tables.partial_object(stored) for stored in page.items]
            head = {
                "kind": "PartialObjectMetadataList",
                "apiVersion": _META,
                "metadata": page.metadata(),
                "items": items,
            }
            return msgspec.json.encode(head) + b"\n"
    return encode_list(route, page)


def event_form(kind: ResourceType, accept: str, now: Callable[[], datetime]) -> Callable[[Stored], bytes] | None:
    """Return the function that encodes a watch's objects in the requested form, or None to send full objects."""
    match _form(accept):
        case "Table":
            return lambda stored: msgspec.json.encode(
                tables.table(kind, [stored], {"resourceVersion": str(stored.version)}, now())
            )
        case "PartialObjectMetadata":
            return lambda stored: msgspec.json.encode(tables.partial_object(stored))
    return None


def _form(accept: str) -> str:
    """Return the first supported representation in the `Accept` header, or "" for the full object."""
    if ";as=" not in accept:
        return ""
    for choice in accept.split(","):
        media, *parameters = (part.strip() for part in choice.split(";"))
        if media not in ("application/json", "*/*"):
            continue
        given = dict(parameter.partition("=")[::2] for parameter in parameters)
        if given.get("as") and given.get("v", "v1") != "v1":
            continue
        return given.get("as", "")
    return ""
