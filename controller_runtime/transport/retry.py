"""Decides whether to retry a rejected request.

A request is retried only if the server asks for a retry and repeating the request is safe (trap 34).
"""

import re
from email.utils import parsedate_to_datetime

from controller_runtime.backoff import Doubling
from controller_runtime.clock import Clock
from controller_runtime.transport.errors import ApiError, Forbidden

MAX_ATTEMPTS = 6
MAX_RETRY_AFTER = 30.0
"""The longest `Retry-After` to wait for, in seconds. With a longer one, the error is raised to the caller."""
FORBIDDEN = Doubling(first=0.5, longest=2.0)
_TWICE_IS_ONCE = ("GET", "PUT", "DELETE")


def wait_before_retry(method: str, error: ApiError, *, apply: bool = False) -> float | None:
    """Return the seconds to wait before a retry, or None if the request must not be retried (trap 34)."""
    if error.status == 429:
        if error.details.has_cause("DisruptionBudget"):
            return None
        wait = 1.0 if error.retry_after is None else error.retry_after
    elif error.status >= 500 and error.retry_after is not None:
        twice_is_once = method in _TWICE_IS_ONCE or apply
        if not twice_is_once:
            return None
        wait = error.retry_after
    else:
        return None
    return None if wait > MAX_RETRY_AFTER else max(wait, 0.1)


def is_missing_right(error: ApiError) -> bool:
    """Whether the request was denied for lack of permission (RBAC), rather than by a quota or an admission check."""
    return isinstance(error, Forbidden) and re.search(r'forbidden: User ".*" cannot ', error.message) is not None


def retry_after(header: str | None, clock: Clock) -> float | None:
    """Return the seconds in a `Retry-After` header, given as a number or a date. Return None for anything else."""
    if header is None:
        return None
    text = header.strip()
    if text.isascii() and text.isdigit():
        return float(text)
    try:
        moment = parsedate_to_datetime(text)
        return max((moment - clock.now()).total_seconds(), 0.0)
    except (ValueError, TypeError):
        return None
