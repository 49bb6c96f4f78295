"""Field validation errors, with Kubernetes' messages.

Schema validation creates them, and the server turns them into the causes of a 422 `Status`.
"""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from controller_runtime.schema.values import JsonValue, go_float, go_quoted


class ErrorType(StrEnum):
    """The type of an error. The value is the cause's `reason` in a `Status`."""

    REQUIRED = "FieldValueRequired"
    INVALID = "FieldValueInvalid"
    TYPE_INVALID = "FieldValueTypeInvalid"
    NOT_SUPPORTED = "FieldValueNotSupported"
    DUPLICATE = "FieldValueDuplicate"
    TOO_LONG = "FieldValueTooLong"
    TOO_MANY = "FieldValueTooMany"
    FORBIDDEN = "FieldValueForbidden"


@dataclass(frozen=True)
class FieldError:
    """A validation error in one field.

    The error appears twice in the `Status` response. `str()` gives the text for the top-level message, and `message`
    gives the text for the entry in `details.causes`.
    """

    path: str
    """The field's path, such as `spec.packages[0].name`, or `<nil>` if Kubernetes reports this error without a path."""
    type: ErrorType
    message: str

    def __str__(self) -> str:
        return f"{self.path}: {self.message}"


def shown(value: JsonValue) -> str:
    """Format an invalid value: strings in quotes, numbers plain, and the rest as JSON with sorted keys."""
    if isinstance(value, str):
        return go_quoted(value)
    if isinstance(value, float):
        return go_float(value)
    text = json.dumps(value, ensure_ascii=False, sort_keys=True, separators=(",", ":"))
    for letter in "<>&":
        text = text.replace(letter, f"\\u{ord(letter):04x}")
    return text


def required(path: str) -> FieldError:
    """Return the error for a required field that is missing."""
    return FieldError(path, ErrorType.REQUIRED, "Required value")


def invalid(
    path: str,
    value: JsonValue,
    detail: str,
    *,
    type: ErrorType = ErrorType.INVALID,  # noqa: A002
) -> FieldError:
    """Return the error for a value that breaks a validation rule."""
    return FieldError(path, type, f"Invalid value: {shown(value)}: {detail}")


def not_supported(path: str, value: JsonValue, supported: Sequence[JsonValue]) -> FieldError:
    """Return the error for a value that is not among the allowed values."""
    known = ", ".join(go_quoted(each if isinstance(each, str) else shown(each)) for each in supported)
    return FieldError(path, ErrorType.NOT_SUPPORTED, f"Unsupported value: {shown(value)}: supported values: {known}")


def duplicate(path: str, value: JsonValue) -> FieldError:
    """Return the error for a duplicate value or key."""
    return FieldError(path, ErrorType.DUPLICATE, f"Duplicate value: {shown(value)}")


def too_long(path: str, most: int) -> FieldError:
    """Return the error for a string that is too long. The message says "bytes", but Kubernetes counts characters."""
    unit = "byte" if most == 1 else "bytes"
    return FieldError(path, ErrorType.TOO_LONG, f"Too long: may not be more than {most} {unit}")


def too_many(path: str, actual: int, most: int) -> FieldError:
    """Return the error for a list or map that has too many items."""
    unit = "item" if most == 1 else "items"
    return FieldError(path, ErrorType.TOO_MANY, f"Too many: {actual}: must have at most {most} {unit}")
