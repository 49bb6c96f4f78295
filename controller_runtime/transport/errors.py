"""The exceptions that a request to the API server can raise.

An error response raises `ApiError` or a subclass. If no response arrives, `TransportError` is raised.

The `reason` in the server's `Status` determines the subclass. Without a reason, the HTTP status does. The message
contains the method, the path, the status and the server's text.
"""

from typing import ClassVar

import msgspec


class Cause(msgspec.Struct, frozen=True, rename={"type": "reason"}):
    """One cause of an API error.

    `type` is a code such as `FieldValueInvalid` or `DisruptionBudget`. `field` is the path of the field concerned.
    """

    type: str = ""
    message: str = ""
    field: str = ""


class ErrorDetails(msgspec.Struct, frozen=True, rename={"retry_after_seconds": "retryAfterSeconds"}):
    """`Status.details`: the object that the error concerns, and the causes."""

    name: str = ""
    group: str = ""
    kind: str = ""
    uid: str = ""
    causes: tuple[Cause, ...] = ()
    retry_after_seconds: int = 0

    def has_cause(self, kind: str) -> bool:
        """Whether one of the causes is of this type."""
        return any(cause.type == kind for cause in self.causes)


class Status(msgspec.Struct, frozen=True):
    """`v1.Status`, the body of an error response and the object of an ERROR watch event."""

    kind: str = ""
    status: str = ""
    code: int = 0
    reason: str = ""
    message: str = ""
    details: ErrorDetails | None = None


_STATUS = msgspec.json.Decoder(Status)
_NO_DETAILS = ErrorDetails()


def decode_status(body: bytes | msgspec.Raw) -> Status:
    """Decode a response body as a `Status`.

    If the body is something else, such as a proxy's error page, return a `Status` whose message is the first 512 bytes
    of the body.
    """
    try:
        return _STATUS.decode(body)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return Status(message=bytes(body[:512]).decode("utf-8", "replace").strip())


class ApiError(Exception):
    """The API server rejected a request.

    `status` is the HTTP status, `reason` the server's reason code, `retry_after` the requested delay in seconds, `body`
    the raw response, and `details` the affected object and the causes.
    """

    reasons: ClassVar[tuple[str, ...]] = ()
    codes: ClassVar[tuple[int, ...]] = ()

    def __init__(
        self,
        *,
        status: int,
        reason: str = "",
        message: str = "",
        details: ErrorDetails | None = None,
        retry_after: float | None = None,
        request: str = "",
        body: bytes = b"",
    ) -> None:
        self.status = status
        self.reason = reason
        self.message = message
        self.details = details or _NO_DETAILS
        self.retry_after = retry_after
        self.request = request
        self.body = body
        super().__init__(f"{request}: {status} {reason}: {message}" if request else f"{status} {reason}: {message}")


class BadRequest(ApiError):  # noqa: N818 - the names are the API server's reasons
    """400: the request is malformed."""

    reasons = ("BadRequest",)
    codes = (400,)


class Unauthorized(ApiError):  # noqa: N818
    """401: the client is not authenticated."""

    reasons = ("Unauthorized",)
    codes = (401,)


class Forbidden(ApiError):  # noqa: N818
    """403: the client lacks permission, or admission denied the request."""

    reasons = ("Forbidden",)
    codes = (403,)


class Absent(ApiError):  # noqa: N818
    """404: the object does not exist, or the server does not serve its resource type."""


class NotFound(Absent):
    """404: the API server confirms that the object does not exist."""

    reasons = ("NotFound",)
    codes = (404,)


class NotServed(Absent):
    """404: the response came from a proxy, or the API server does not serve this resource type.

    Unlike `NotFound`, this error does not prove that the object is missing.
    """


class Conflict(ApiError):  # noqa: N818
    """409: the object changed since it was read, or a precondition failed.

    Read the object from the API server, not from a cache, before you retry (trap 35).
    """

    reasons = ("Conflict",)
    codes = (409,)


class AlreadyExists(ApiError):  # noqa: N818
    """409: an object with that name already exists."""

    reasons = ("AlreadyExists",)


class Gone(ApiError):  # noqa: N818
    """410: the requested resource version is too old."""

    reasons = ("Expired", "Gone")
    codes = (410,)


class Invalid(ApiError):  # noqa: N818
    """422: the object is not valid, or a JSON patch's test failed."""

    reasons = ("Invalid",)
    codes = (422,)


class TooManyRequests(ApiError):  # noqa: N818
    """429: the request may be retried later.

    If a PodDisruptionBudget blocks an eviction, `details.has_cause("DisruptionBudget")` is true.
    """

    reasons = ("TooManyRequests",)
    codes = (429,)


class ServerTimeout(ApiError):  # noqa: N818
    """504, or 500 with a timeout as its reason: the server timed out. The request may still have taken effect."""

    reasons = ("ServerTimeout", "Timeout")
    codes = (504,)


class InternalError(ApiError):
    """5xx: the server failed. The request may still have taken effect."""

    reasons = ("InternalError", "ServiceUnavailable")
    codes = (500, 502, 503)


_CLASSES = (
    BadRequest,
    Unauthorized,
    Forbidden,
    NotFound,
    Conflict,
    AlreadyExists,
    Gone,
    Invalid,
    TooManyRequests,
    ServerTimeout,
    InternalError,
)
_NO_RESOURCE = "the server could not find the requested resource"
_BY_REASON: dict[str, type[ApiError]] = {reason: kind for kind in _CLASSES for reason in kind.reasons}
_BY_CODE: dict[int, type[ApiError]] = {code: kind for kind in _CLASSES for code in kind.codes}


def api_error(
    status: Status, *, code: int, request: str = "", body: bytes = b"", retry_after: float | None = None
) -> ApiError:
    """Return the exception for an error response.

    The `reason` in `status` determines the exception class. If the reason is unknown, the HTTP status `code` does.
    """
    kind = _BY_REASON.get(status.reason) or _BY_CODE.get(code) or (InternalError if code >= 500 else ApiError)
    if kind is NotFound and (not status.reason or status.message == _NO_RESOURCE):
        kind = NotServed
    details = status.details or _NO_DETAILS
    if retry_after is None and details.retry_after_seconds > 0:
        retry_after = float(details.retry_after_seconds)
    return kind(
        status=code,
        reason=status.reason,
        message=status.message,
        details=details,
        retry_after=retry_after,
        request=request,
        body=body,
    )


class TransportError(Exception):
    """No response arrived, because the connection was refused, broke or timed out.

    `sent` is False if the request was never sent, and None if the server may have acted on it.
    """

    def __init__(self, message: str, *, sent: bool | None) -> None:
        super().__init__(message)
        self.sent = sent


class ConfigError(Exception):
    """The cluster's address or credentials are missing or unreadable.

    If this happens during a request, the client raises `TransportError` instead.
    """
