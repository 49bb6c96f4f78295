"""The status of a NodeWright (CON-5), and the enums of node state (CON-10).

Users do not write the status, so parsing drops malformed parts instead of reporting an error (LIF-1). The engine writes
the whole status, but uses only the batch state and the conditions as input to the next reconcile.
"""

from collections.abc import Mapping
from enum import StrEnum
from functools import cached_property
from typing import Any

import msgspec
from pydantic import Field

from nodewright.api.shape import Model, parse_leniently


class Status(StrEnum):
    """The status of a NodeWright, or of one of its nodes (ROL-20, ROL-21)."""

    COMPLETE = "complete"
    IN_PROGRESS = "in_progress"
    WAITING = "waiting"
    BLOCKED = "blocked"
    ERRORING = "erroring"
    PAUSED = "paused"
    DISABLED = "disabled"
    UNKNOWN = "unknown"


class Stage(StrEnum):
    """One phase of a package on a node (LIF-5)."""

    APPLY = "apply"
    UPGRADE = "upgrade"
    CONFIG = "config"
    INTERRUPT = "interrupt"
    POST_INTERRUPT = "post-interrupt"
    UNINSTALL = "uninstall"
    UNINSTALL_INTERRUPT = "uninstall-interrupt"

    @cached_property
    def is_uninstall(self) -> bool:
        """Whether the stage is part of an uninstall."""
        return self in (Stage.UNINSTALL, Stage.UNINSTALL_INTERRUPT)

    @cached_property
    def is_interrupt(self) -> bool:
        """Whether the stage runs as an interrupt Job."""
        return self in (Stage.INTERRUPT, Stage.UNINSTALL_INTERRUPT)

    @cached_property
    def order(self) -> int:
        """The stage's position in the install or uninstall sequence, used to compare progress (JOB-8)."""
        return _ORDER[self]


_ORDER = {
    Stage.APPLY: 0,
    Stage.UPGRADE: 0,
    Stage.CONFIG: 1,
    Stage.INTERRUPT: 2,
    Stage.POST_INTERRUPT: 3,
    Stage.UNINSTALL: 10,
    Stage.UNINSTALL_INTERRUPT: 11,
}


class State(StrEnum):
    """The state of a package's current stage on a node (LIF-11)."""

    COMPLETE = "complete"
    IN_PROGRESS = "in_progress"
    SKIPPED = "skipped"
    ERRORING = "erroring"
    UNKNOWN = "unknown"


class Condition(Model):
    """A standard Kubernetes condition."""

    type: str = Field(
        default="", description="Type of the condition. Unique in the list.", json_schema_extra={"required": True}
    )
    status: str = Field(default="", description="True, False or Unknown.", json_schema_extra={"required": True})
    reason: str = Field(
        default="", description="Machine-readable reason for the status.", json_schema_extra={"required": True}
    )
    message: str = Field(default="", description="Human-readable details.")
    last_transition_time: str = Field(
        default="",
        description="When the status last changed.",
        json_schema_extra={"required": True, "format": "date-time"},
    )
    observed_generation: int = Field(default=0, description="Generation of the spec that the condition describes.")


class BatchState(Model):
    """The progress of a compartment's batches (ROL-11)."""

    current_batch: int = Field(default=1, description="Number of the current batch, starting at 1.")
    evaluated: bool = Field(
        default=False, description="Whether the current batch has been counted as succeeded or failed."
    )
    consecutive_failures: int = Field(default=0, description="Number of consecutive failed batches.")
    completed_nodes: int = Field(default=0, description="Nodes that succeeded since the batch state was last reset.")
    failed_nodes: int = Field(default=0, description="Nodes that failed since the batch state was last reset.")
    should_stop: bool = Field(default=False, description="If true, no new batch starts until the batch state is reset.")
    last_batch_size: int = Field(default=0, description="Size of the last batch, as set by the strategy.")
    last_batch_failed: bool = Field(default=False, description="Whether the last batch failed.")


class CompartmentStatus(Model):
    """One compartment of the rollout."""

    matched: int = Field(default=0, description="Number of nodes in the compartment.")
    ceiling: int = Field(default=0, description="Number of nodes that the budget allows at a time.")
    in_progress: int = Field(default=0, description="Number of nodes in progress.")
    completed: int = Field(default=0, description="Number of complete nodes.")
    progress_percent: int = Field(default=0, description="Percentage of the nodes that are complete or erroring.")
    batch_state: BatchState = Field(default_factory=BatchState, description="Progress of the compartment's batches.")


class NodeWrightStatus(Model):
    """The status that the operator publishes. Every field may be absent."""

    observed_generation: int = Field(default=0, description="Generation of the spec that this status describes.")
    status: str = Field(default="", description="Overall status of the NodeWright.")
    node_status: dict[str, str] = Field(default_factory=dict, description="Status of each selected node.")
    node_state: dict[str, dict[str, Any]] = Field(
        default_factory=dict, description="State of each package on each node, keyed by package|version."
    )
    conditions: tuple[Condition, ...] = Field(
        default=(),
        description="The NodeWright's conditions.",
        json_schema_extra={"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"]},
    )
    node_boot_ids: dict[str, str] = Field(
        default_factory=dict, description="Boot ID that each node had when its packages ran."
    )
    node_priority: dict[str, str] = Field(default_factory=dict, description="When each node was selected for a batch.")
    node_order: dict[str, int] = Field(
        default_factory=dict, description="SKYHOOK_NODE_ORDER of each node that was selected for a batch."
    )
    node_order_offset: int = Field(default=0, description="The next SKYHOOK_NODE_ORDER to assign.")
    rollout: int = Field(default=0, description="A counter that increases whenever the batch state is reset.")
    config_updates: dict[str, tuple[str, ...]] = Field(
        default_factory=dict,
        description="For each package, the configMap keys that changed and are not rolled out yet.",
    )
    compartment_statuses: dict[str, CompartmentStatus] = Field(
        default_factory=dict, description="Status of each compartment."
    )
    nodes_in_progress: int = Field(default=0, description="Number of nodes in progress.")
    complete_nodes: str = Field(default="", description="Complete nodes out of all selected nodes, such as 3/5.")
    revision: str = Field(default="", description="Digest of the packages' versions and applied configurations.")
    package_list: str = Field(default="", description="Packages as name:version, separated by commas.")
    stall_cause: str = Field(
        default="", description="While Stalled: BudgetUsedUp if failed nodes use the whole budget, or else its reason."
    )
    ready_generation: int = Field(
        default=0, description="With only recurring work: the generation, once it has been Ready on at least one node."
    )


def parse_status(raw: bytes | str | Mapping[str, Any] | msgspec.Raw | None) -> NodeWrightStatus:
    """Parse a status and drop its malformed parts. Never raises."""
    if raw is None:
        return NodeWrightStatus()
    return parse_leniently(NodeWrightStatus, raw, path="status")[0]
