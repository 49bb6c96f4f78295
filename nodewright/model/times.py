"""Formats times as Kubernetes writes them."""

from datetime import UTC, datetime
from typing import Final

LAST_TIME: Final = 253402300799.0
"""The end of the year 9999, the last time that `rfc3339` can write."""


def rfc3339(moment: float) -> str:
    """Seconds since the epoch as RFC 3339 in whole seconds, UTC."""
    return datetime.fromtimestamp(moment, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
