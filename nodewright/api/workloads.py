"""The fields of a NodeWright that shorten the time nodes are out of service: `pacing` and `workloads` (WRK)."""

from enum import StrEnum
from typing import Final

from pydantic import Field

from nodewright.api.durations import DURATION_PATTERN, Duration, DurationError, duration_seconds
from nodewright.api.shape import Model

_CORDON_AFTER: Final = "24h"


class Pacing(StrEnum):
    """Whether the next node waits for the whole batch, or starts as soon as the budget allows (WRK-1)."""

    BATCHES = "Batches"
    ROLLING = "Rolling"


class BusyNodes(StrEnum):
    """Whether a node with protected pods is cordoned or deferred (WRK-4)."""

    CORDON = "Cordon"
    DEFER = "Defer"


class Workloads(Model):
    """How the rollout handles autoscalers, and nodes that run protected pods (WRK-3 to WRK-9)."""

    honor_pod_annotation: bool = Field(
        default=False,
        description='Also protect pods with the annotation nodewright.nvidia.com/non-interruptible: "true".',
    )
    busy_nodes: BusyNodes = Field(
        default=BusyNodes.CORDON,
        description="What to do with a node that runs protected pods. With Cordon, the node is cordoned and waits for "
        "the pods to finish. With Defer, other nodes go first.",
    )
    cordon_after: Duration = Field(
        default=_CORDON_AFTER,
        description="With busyNodes: Defer, how long a node is deferred before it is cordoned anyway.",
        json_schema_extra={"pattern": DURATION_PATTERN, "default": _CORDON_AFTER},
    )
    protect_from_autoscalers: bool = Field(
        default=False, description="Keep Cluster Autoscaler and Karpenter from removing a node that is in progress."
    )

    @property
    def cordon_after_seconds(self) -> float:
        """`cordonAfter` in seconds. If the value is invalid, validation reports it and this returns the default."""
        try:
            return duration_seconds(self.cordon_after)
        except DurationError:
            return duration_seconds(_CORDON_AFTER)
