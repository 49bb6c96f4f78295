"""The fields of a package that ask for inspections (INS)."""

from enum import StrEnum
from functools import cached_property
from typing import Final

from pydantic import Field

from nodewright.api.durations import Duration, DurationError, duration_seconds
from nodewright.api.shape import Model

SHORTEST_INTERVAL: Final = 60
DAY: Final = 86400


class InterruptPolicy(StrEnum):
    """On which nodes a package's interrupt runs (INS-7)."""

    ALWAYS = "Always"
    IF_NEEDED = "IfNeeded"


class DriftMode(StrEnum):
    """What follows when a node has drifted."""

    REPORT = "Report"
    REPAIR = "Repair"


class DriftDetection(Model):
    """How often complete nodes are inspected, and whether differences are repaired."""

    interval: Duration = Field(default="24h", description="Time between two inspections of a node. At least 1m.")
    mode: DriftMode = Field(
        default=DriftMode.REPORT,
        description="With Repair, the package runs again on a drifted node, within budgets, policies and hooks.",
    )

    @cached_property
    def seconds(self) -> int:
        """The interval in whole seconds. It is usable even if validation rejects the field."""
        try:
            return max(int(duration_seconds(self.interval)), SHORTEST_INTERVAL)
        except DurationError:
            return DAY
