"""Kubernetes' MicroTime, for Leases and Events."""

from datetime import UTC, datetime


def micro_time(moment: datetime) -> str:
    """Format in UTC with six fractional digits and `Z`.

    Plain `isoformat` omits the digits when the microseconds are zero (trap 32).
    """
    return moment.astimezone(UTC).replace(tzinfo=None).isoformat(timespec="microseconds") + "Z"
