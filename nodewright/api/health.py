"""`spec.health` of a NodeWright: checks, soak, halt and approval (HLT)."""

from enum import StrEnum
from functools import cached_property
from typing import Final

from pydantic import Field

from nodewright.api.durations import Duration, DurationError, duration_seconds
from nodewright.api.selectors import LabelSelector
from nodewright.api.shape import Model

DEFAULT_TIMEOUT: Final = "15m"
DEFAULT_STABLE_FOR: Final = "1m"


class OnHalt(StrEnum):
    """What follows a halt (RBK-7)."""

    STOP = "Stop"
    ROLLBACK = "Rollback"


class ConditionCheck(Model):
    """A condition that the Node must have."""

    type: str = Field(default="", description="Type of the Node condition.", json_schema_extra={"required": True})
    status: str = Field(
        default="",
        description='Required status: "True", "False" or "Unknown", in quotes.',
        json_schema_extra={"required": True},
    )


class PodCheck(Model):
    """Pods that must be Ready on the node."""

    namespace: str = Field(default="", description="Namespace of the pods.", json_schema_extra={"required": True})
    selector: LabelSelector = Field(
        default_factory=LabelSelector,
        description="Selects the pods. An empty selector selects every pod in the namespace.",
    )

    @cached_property
    def query(self) -> tuple[str, str]:
        """The namespace and the `labelSelector` query parameter with which to list these pods."""
        return self.namespace, self.selector.query()


class Check(Model):
    """One health check. It has exactly one of `condition`, `allocatable`, `devices`, `pod` and `hook`."""

    name: str = Field(
        default="", description="Name that identifies the check in messages.", json_schema_extra={"required": True}
    )
    condition: ConditionCheck | None = Field(
        default=None, description="Passes if the Node has this condition with this status."
    )
    allocatable: str | None = Field(
        default=None,
        description="Name of a resource. Passes if the node's allocatable amount is at least what it was before the "
        "change, and above 0. Without nodeSelector, an existing node that never reported the resource is skipped.",
    )
    pod: PodCheck | None = Field(
        default=None, description="Passes if the node has at least one matching pod, and all matching pods are Ready."
    )
    hook: str | None = Field(default=None, description="Name of a Health hook. Passes if the hook allows the node.")
    node_selector: LabelSelector | None = Field(
        default=None,
        description="Runs the check on exactly the nodes that match before or after their change. All nodes if unset.",
    )
    devices: str | None = Field(
        default=None,
        description="Name of a DRA driver. Like allocatable, but counts the node's devices in its ResourceSlices.",
    )

    @property
    def counted(self) -> str:
        """The key of the check's amount in a node's baseline, or "" if the check counts nothing."""
        return f"devices of {self.devices}" if self.devices else self.allocatable or ""


class Health(Model):
    """The checks that a node must pass after its packages have run, and the rules for halting the rollout."""

    checks: tuple[Check, ...] = Field(
        default=(), description="Checks that each node must pass, in addition to Ready=True."
    )
    timeout: Duration | None = Field(
        default=None, description="How long to wait for the checks to pass. Defaults to 15m."
    )
    stable_for: Duration | None = Field(
        default=None, description="How long the checks must keep passing before the node is uncordoned. Defaults to 1m."
    )
    soak: Duration | None = Field(
        default=None,
        description="How long a node must stay healthy under workloads to count as succeeded. No soak if unset.",
    )
    max_failed: int = Field(
        default=0,
        json_schema_extra={"minimum": 0},
        description="Number of nodes that may fail. The rollout halts when more fail.",
    )
    approve_after: tuple[int, ...] = Field(
        default=(), description="Batch numbers. After each of these batches, the rollout waits for approval."
    )
    on_halt: OnHalt | None = Field(
        default=None, description="Defaults to Stop. With Rollback, a halt returns the nodes to the last good revision."
    )

    max_failed_percent: int = Field(
        default=0,
        json_schema_extra={"minimum": 0, "maximum": 100},
        description="Tolerates further failed nodes: this percentage of the nodes that have passed, rounded down. "
        "It does not apply once five of ten consecutive nodes have failed.",
    )
    keep_devices: bool | None = Field(
        default=None,
        description="Each node needs as much of each extended resource, and as many DRA devices, as it had before the "
        "change. Defaults to true if the packages only update or reboot the host, and otherwise to false.",
    )

    @cached_property
    def drivers(self) -> tuple[str, ...]:
        """The drivers whose devices the checks count."""
        return tuple(sorted({each.devices for each in self.checks if each.devices}))

    @cached_property
    def timeout_seconds(self) -> float:
        """`timeout` in seconds."""
        return _seconds(self.timeout, DEFAULT_TIMEOUT)

    @cached_property
    def stable_seconds(self) -> float:
        """`stableFor` in seconds."""
        return _seconds(self.stable_for, DEFAULT_STABLE_FOR)

    @cached_property
    def soak_seconds(self) -> float:
        """`soak` in seconds, or 0 if there is no soak."""
        return _seconds(self.soak, "0")


def _seconds(text: str | None, default: str) -> float:
    try:
        return duration_seconds(default if text is None else text)
    except DurationError:
        return duration_seconds(default)  # validation reports it
