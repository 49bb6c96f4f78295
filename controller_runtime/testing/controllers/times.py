"""Formats and parses API timestamps."""

from datetime import UTC, datetime


def stamp(now: datetime) -> str:
    """Format a `metav1.Time`: RFC 3339, whole seconds, UTC."""
    return now.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def moment(text: str | None) -> datetime | None:
    """Parse a `metav1.Time` or `MicroTime`. Return None for an empty one."""
    return datetime.fromisoformat(text) if text else None


def seconds_since(text: str | None, now: datetime) -> float:
    """Return the seconds since that time, or 0 for an empty one."""
    then = moment(text)
    return 0.0 if then is None else (now - then).total_seconds()
