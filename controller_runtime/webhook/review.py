"""AdmissionReview v1: the request and response types of a handler, and their encoding (trap 41)."""

from __future__ import annotations

import base64
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property
from typing import Any, Final

import msgspec

API_VERSION: Final = "admission.k8s.io/v1"
KIND: Final = "AdmissionReview"
_MOST_WARNING_CHARACTERS: Final = 4096
"""The limit on the total length of a response's warnings. The API server truncates anything beyond it."""


class Operation(StrEnum):
    """The operation that an admission request asks to perform on the object."""

    CREATE = "CREATE"
    UPDATE = "UPDATE"
    DELETE = "DELETE"
    CONNECT = "CONNECT"


class ReviewError(ValueError):
    """The request body is not a valid AdmissionReview. The message gives the reason."""


class GroupVersionKind(msgspec.Struct, frozen=True):
    """The API group, version and kind of the object in an admission request."""

    group: str = ""
    version: str = ""
    kind: str = ""


class UserInfo(msgspec.Struct, frozen=True):
    """The user who made the request."""

    username: str = ""
    uid: str = ""
    groups: list[str] | None = None


Fields = dict[str, msgspec.Raw]
"""An object's fields by name, each as the JSON text that came in."""
_Value = Fields | list[Any] | str | int | float | bool | None
"""Any JSON value where an object is expected. The type is checked later, so the handler can report the error."""
_UNREADABLE: Final = (msgspec.MsgspecError, ValueError, RecursionError)
"""The exceptions that decoding untrusted JSON can raise."""


class AdmissionRequest(msgspec.Struct, frozen=True, rename="camel", dict=True):
    """An admission request. `object` is null on DELETE, and `oldObject` is null on CREATE.

    Objects can be large, so they are decoded only on demand. `new_fields` and `old_fields` return the top-level fields
    as raw JSON, and `decode_field` decodes one such field. `new()` and `old()` decode the whole object. Their results
    are cached, so do not modify them.
    """

    uid: str
    operation: Operation
    kind: GroupVersionKind = GroupVersionKind()
    name: str = ""
    namespace: str = ""
    sub_resource: str = ""
    user_info: UserInfo = UserInfo()
    dry_run: bool | None = None
    object: _Value = None
    old_object: _Value = None

    @property
    def new_fields(self) -> Fields | None:
        """The top-level fields of the proposed object, as raw JSON. None on DELETE.

        Raises ReviewError if the request's `object` is not a JSON object.
        """
        return _fields(self.object, "object")

    @property
    def old_fields(self) -> Fields | None:
        """The top-level fields of the stored object, as raw JSON. None on CREATE.

        Raises ReviewError if the request's `oldObject` is not a JSON object.
        """
        return _fields(self.old_object, "oldObject")

    def new(self) -> dict[str, Any] | None:
        """Decode and return the object as it would be after the request, or None on DELETE.

        Raises ReviewError if a field is unreadable.
        """
        return self._new

    def old(self) -> dict[str, Any] | None:
        """Decode and return the object as it was before the request, or None on CREATE.

        Raises ReviewError if a field is unreadable.
        """
        return self._old

    @cached_property
    def _new(self) -> dict[str, Any] | None:
        return None if self.new_fields is None else decode_fields(self.new_fields)

    @cached_property
    def _old(self) -> dict[str, Any] | None:
        return None if self.old_fields is None else decode_fields(self.old_fields)


def decode_fields(fields: Fields) -> dict[str, Any]:
    """Decode all fields into plain JSON values. Raises ReviewError if one is unreadable."""
    return {name: decode_field(fields, name) for name in fields}


def decode_field(fields: Fields, name: str) -> Any:
    """Decode and return the field `name`, or return None if it is absent. Raises ReviewError if it is unreadable."""
    if name not in fields:
        return None
    try:
        return msgspec.json.decode(fields[name])
    except _UNREADABLE as error:
        raise ReviewError(f"the object's field {name[:200]} cannot be read: {error}") from error


def _fields(value: _Value, where: str) -> Fields | None:
    if value is not None and not isinstance(value, dict):
        raise ReviewError(f"request.{where} must be an object, not {type(value).__name__}")
    return value


@dataclass(frozen=True, slots=True)
class Cause:
    """One validation error, which kubectl lists as `* field: message`."""

    field: str
    message: str
    reason: str = "FieldValueInvalid"


@dataclass(frozen=True, slots=True, kw_only=True)
class Admitted:
    """A handler's decision. Create it with `allow`, `patch` or `deny`."""

    allowed: bool
    message: str = ""
    code: int = 0
    reason: str = ""
    causes: tuple[Cause, ...] = ()
    warnings: tuple[str, ...] = ()
    audit: Mapping[str, str] = field(default_factory=dict)
    """Annotations for the audit log. The API server prefixes each key with the webhook's name."""
    operations: tuple[Mapping[str, Any], ...] = ()
    """A JSON patch of the object."""


def allow(*, warnings: Sequence[str] = (), audit: Mapping[str, str] | None = None) -> Admitted:
    """Admit the request, with optional warnings for the user."""
    return Admitted(allowed=True, warnings=tuple(warnings), audit=audit or {})


def patch(operations: Sequence[Mapping[str, Any]], *, warnings: Sequence[str] = ()) -> Admitted:
    """Admit the request and apply this JSON patch. An empty patch changes nothing."""
    return Admitted(allowed=True, operations=tuple(operations), warnings=tuple(warnings))


def deny(
    message: str,
    *,
    code: int = 403,
    reason: str = "Forbidden",
    causes: Sequence[Cause] = (),
    warnings: Sequence[str] = (),
    audit: Mapping[str, str] | None = None,
) -> Admitted:
    """Deny the request. The user's client receives `code` and `reason`.

    kubectl lists `causes` if the reason is `Invalid` (422).
    """
    return Admitted(
        allowed=False,
        message=message,
        code=code,
        reason=reason,
        causes=tuple(causes),
        warnings=tuple(warnings),
        audit=audit or {},
    )


class _Head(msgspec.Struct, frozen=True, rename="camel"):
    api_version: str = ""
    kind: str = ""


class _Review(_Head, frozen=True, rename="camel"):
    request: AdmissionRequest | None = None


class _Named(msgspec.Struct, frozen=True):
    name: str = ""


_head = msgspec.json.Decoder(_Head)
_review = msgspec.json.Decoder(_Review)


def decode_review(body: bytes) -> AdmissionRequest:
    """Decode an AdmissionReview and return its request.

    Raises:
        ReviewError: the body is not JSON, is not an AdmissionReview v1, or has no request.
    """
    try:
        review = _review.decode(body)
    except _UNREADABLE as error:
        _check(_head_of(body))  # report a wrong kind before any error in its content
        raise ReviewError(f"the AdmissionReview cannot be read: {error}") from error
    _check(review)
    if review.request is None:
        raise ReviewError("the AdmissionReview has no request")
    return review.request if review.request.name else _named(review.request)


def _named(request: AdmissionRequest) -> AdmissionRequest:
    """Return the request with its `name` copied from the object's metadata.

    This is needed because the API server omits `name` when a whole collection is deleted.
    """
    found = request.old_object if request.object is None else request.object
    if not isinstance(found, dict) or "metadata" not in found:
        return request
    try:
        metadata = msgspec.json.decode(found["metadata"], type=_Named)
    except _UNREADABLE:
        return request  # the handler reports the error if it reads the metadata
    return msgspec.structs.replace(request, name=metadata.name)


def _head_of(body: bytes) -> _Head:
    try:
        return _head.decode(body)
    except _UNREADABLE as error:
        raise ReviewError(f"the body is not an AdmissionReview in JSON: {error}") from error


def _check(head: _Head) -> None:
    if head.kind != KIND or head.api_version != API_VERSION:
        found = f"{head.api_version or '(no apiVersion)'} {head.kind or '(no kind)'}"
        raise ReviewError(f"the request body has the type {found[:200]}; only {API_VERSION} {KIND} is supported")


def encode_answer(request: AdmissionRequest, answer: Admitted) -> bytes:
    """Encode the AdmissionReview that responds to `request`."""
    response: dict[str, Any] = {"uid": request.uid, "allowed": answer.allowed}
    if not answer.allowed:
        response["status"] = _status(request, answer)
    if answer.operations and answer.allowed:
        response["patchType"] = "JSONPatch"
        response["patch"] = base64.b64encode(msgspec.json.encode(answer.operations)).decode()
    if answer.warnings:
        response["warnings"] = _within_limit(answer.warnings)
    if answer.audit:
        response["auditAnnotations"] = dict(answer.audit)
    return msgspec.json.encode({"apiVersion": API_VERSION, "kind": KIND, "response": response})


def _status(request: AdmissionRequest, answer: Admitted) -> dict[str, Any]:
    status: dict[str, Any] = {
        "status": "Failure",
        "message": answer.message,
        "reason": answer.reason,
        "code": answer.code,
    }
    if answer.causes:
        causes = [{"reason": each.reason, "message": each.message, "field": each.field} for each in answer.causes]
        kind = request.kind
        status["details"] = {"name": request.name, "group": kind.group, "kind": kind.kind, "causes": causes}
    return status


def _within_limit(warnings: Sequence[str]) -> list[str]:
    kept: list[str] = []
    left = _MOST_WARNING_CHARACTERS
    for index, warning in enumerate(warnings):
        more = f"and {len(warnings) - index} more warning{'' if index == len(warnings) - 1 else 's'}"
        if len(warning) + len(more) > left:
            return [*kept, more]
        left -= len(warning)
        kept.append(warning)
    return kept
