"""Formats timestamps as the Kubernetes `MicroTime` type, which Leases and Events use."""

from datetime import UTC, datetime


def micro_time(moment: datetime) -> str:
    """Format `moment` in UTC with six fractional digits, such as `2026-01-02T03:04:05.000000Z`.

    Plain `isoformat` omits the digits when the microseconds are zero (trap 32).
    """
    return moment.astimezone(UTC).replace(tzinfo=None).isoformat(timespec="microseconds") + "Z"
