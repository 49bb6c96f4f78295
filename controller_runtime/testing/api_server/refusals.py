"""The error responses of Kubernetes. Each function returns the `Status` that the real API server sends."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import msgspec

from controller_runtime.testing.api_server.values import ApiResponse

MODIFIED = "the object has been modified; please apply your changes to the latest version and try again"


@dataclass(frozen=True, slots=True)
class FieldProblem:
    """A validation error of one field.

    `reason` is a code such as `FieldValueInvalid`. `text` is the part of the message after the field's path.
    """

    field: str
    reason: str
    text: str

    def cause(self) -> dict[str, str]:
        """Return the error as an entry of `details.causes`."""
        return {"reason": self.reason, "message": self.text, "field": self.field}


class RefusalError(Exception):
    """An exception that makes the server reject the current request.

    The response is a `Status`, or plain text in the cases where the real server also sends plain text.
    """

    def __init__(
        self,
        code: int,
        reason: str,
        message: str,
        *,
        details: dict[str, Any] | None = None,
        metadata: dict[str, Any] | None = None,
        text: str | None = None,
    ) -> None:
        self.code = code
        self.reason = reason
        self.message = message
        self.details = details
        self.metadata = metadata or {}
        self.text = text
        self.warnings: tuple[str, ...] = ()
        """Additional messages for `Warning` headers."""
        super().__init__(f"{code} {reason}: {message}")

    def status(self) -> dict[str, Any]:
        """The `v1.Status`."""
        status: dict[str, Any] = {
            "kind": "Status",
            "apiVersion": "v1",
            "metadata": self.metadata,
            "status": "Failure",
            "message": self.message,
        }
        if self.reason:
            status["reason"] = self.reason
        if self.details is not None:
            status["details"] = self.details
        status["code"] = self.code
        return status

    def response(self) -> ApiResponse:
        """Return the HTTP response, with `Retry-After` if the status has `retryAfterSeconds`."""
        if self.text is not None:
            return ApiResponse(self.code, self.text.encode(), content_type="text/plain; charset=utf-8")
        seconds = (self.details or {}).get("retryAfterSeconds")
        headers = {"Retry-After": str(seconds)} if seconds else {}
        headers |= warning_header(self.warnings)
        return ApiResponse(self.code, msgspec.json.encode(self.status()) + b"\n", headers)


def warning_header(warnings: Sequence[str]) -> dict[str, str]:
    """Return the `Warning` header for these warnings, or no header if there are none."""
    if not warnings:
        return {}
    said = ", ".join('299 - "' + text.replace("\\", "\\\\").replace('"', '\\"') + '"' for text in warnings)
    return {"Warning": said}


def warned(answer: ApiResponse, warnings: Sequence[str]) -> ApiResponse:
    """Return the response with these warnings added."""
    if not warnings:
        return answer
    said = warning_header(warnings)["Warning"]
    own = answer.headers.get("Warning")
    return msgspec.structs.replace(answer, headers={**answer.headers, "Warning": f"{own}, {said}" if own else said})


def qualified(group: str, word: str) -> str:
    """Return a name with its group, such as `jobs.batch` or `configmaps`."""
    return f"{word}.{group}" if group else word


def _details(group: str, kind: str, name: str = "", **more: Any) -> dict[str, Any]:
    details: dict[str, Any] = {"name": name, "group": group, "kind": kind, **more}
    return {key: value for key, value in details.items() if value}


def page_not_found() -> RefusalError:
    """Return the 404 for an unknown path. It is plain text, not a `Status`."""
    return RefusalError(404, "", "404 page not found", text="404 page not found\n")


def not_found(group: str, plural: str, name: str) -> RefusalError:
    """Return the 404 for an object that does not exist."""
    message = f'{qualified(group, plural)} "{name}" not found'
    return RefusalError(404, "NotFound", message, details=_details(group, plural, name))


def no_such_resource() -> RefusalError:
    """Return the 404 for an unknown resource or subresource in a known API group."""
    return RefusalError(404, "NotFound", "the server could not find the requested resource", details={})


def already_exists(group: str, plural: str, name: str) -> RefusalError:
    """Return the 409 for an object whose name is already in use."""
    message = f'{qualified(group, plural)} "{name}" already exists'
    return RefusalError(409, "AlreadyExists", message, details=_details(group, plural, name))


def conflict(group: str, word: str, name: str, why: str) -> RefusalError:
    """Return the 409 for a failed precondition. `word` is the plural or kind that the message uses for the resource."""
    message = f'Operation cannot be fulfilled on {qualified(group, word)} "{name}": {why}'
    return RefusalError(409, "Conflict", message, details=_details(group, word, name))


def invalid(group: str, kind: str, name: str, problems: Sequence[FieldProblem]) -> RefusalError:
    """Return the 422 for an object that fails validation."""
    texts = list(dict.fromkeys(f"{problem.field}: {problem.text}" for problem in problems))
    said = texts[0] if len(texts) == 1 else f"[{', '.join(texts)}]"
    message = f'{qualified(group, kind)} "{name}" is invalid: {said}'
    causes = [problem.cause() for problem in problems]
    return RefusalError(422, "Invalid", message, details=_details(group, kind, name, causes=causes))


def unprocessable(message: str) -> RefusalError:
    """Return the 422 for a patch that cannot be applied, for example because of a failed `test` or a missing path."""
    return RefusalError(422, "Invalid", message, details={})


def bad_request(message: str) -> RefusalError:
    """Return the 400 for a malformed request."""
    return RefusalError(400, "BadRequest", message)


def forbidden(group: str, plural: str, name: str, why: str, causes: list[dict[str, str]] | None = None) -> RefusalError:
    """Return the 403 for a request that an admission check denied."""
    message = f'{qualified(group, plural)} "{name}" is forbidden: {why}'
    return RefusalError(403, "Forbidden", message, details=_details(group, plural, name, causes=causes))


def unauthorized() -> RefusalError:
    """Return the 401 for a client that is not authenticated."""
    return RefusalError(401, "Unauthorized", "Unauthorized")


def media_type_not_handled() -> RefusalError:
    """Return the 415 for a patch type that the server does not support for any resource."""
    return RefusalError(415, "UnsupportedMediaType", "415: Unsupported Media Type", details={})


def method_not_allowed() -> RefusalError:
    """Return the 405 for a verb that the resource does not support."""
    message = "the server does not allow this method on the requested resource"
    return RefusalError(405, "MethodNotAllowed", message, details={})


def unsupported_media_type(accepted: Sequence[str]) -> RefusalError:
    """Return the 415 for a patch type that this resource does not accept."""
    message = "the body of the request was in an unknown format - accepted media types include: " + ", ".join(accepted)
    return RefusalError(415, "UnsupportedMediaType", message)


def expired(message: str, *, continue_: str = "") -> RefusalError:
    """Return the 410 for a resourceVersion that is too old.

    `continue_` is a token with which the client can list the remaining objects at the latest version instead.
    """
    return RefusalError(410, "Expired", message, metadata={"continue": continue_} if continue_ else None)


def too_large_version(asked: int, current: int) -> RefusalError:
    """Return the 504 for a resourceVersion that does not exist yet."""
    details = {
        "causes": [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}],
        "retryAfterSeconds": 1,
    }
    message = f"Timeout: Too large resource version: {asked}, current: {current}"
    return RefusalError(504, "Timeout", message, details=details)


def too_many_requests(
    message: str, *, retry_after: int = 0, causes: list[dict[str, str]] | None = None
) -> RefusalError:
    """Return the 429 that tells the client to retry later."""
    details: dict[str, Any] = {}
    if causes:
        details["causes"] = causes
    if retry_after:
        details["retryAfterSeconds"] = retry_after
    return RefusalError(429, "TooManyRequests", message, details=details)


def plain_error(message: str) -> RefusalError:
    """Return a 500 error that has no reason code."""
    return RefusalError(500, "", message)
