"""The plan of one reconcile. The executor applies it; `node_plan` has the part for one node."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Final

from nodewright.model.deferrals import Deferrals
from nodewright.model.demand import Demand
from nodewright.model.health_record import HealthRecord
from nodewright.model.hooks import HookCall
from nodewright.model.node_plan import ConfigMapDelete, ConfigMapWrite, Event, JobDelete, NodePlan
from nodewright.model.outcome import NodeOutcomes

MAX_BYTES: Final = 900 * 1024
"""The maximum size of a status. Parts of a larger one are left out (CON-6)."""


@dataclass(frozen=True, slots=True)
class StatusDraft:
    """The status that a reconcile wants to publish, built only when it may be written.

    A changed `cr_status` (ROL-21) is written within a second (CON-6). So is an `urgent` draft, for which nodes wait:
    batch state must be stored before the next pick (ROL-11, ROL-15). `at_once` marks the start of a batch, which is
    written immediately. `build()` is pure and costs O(nodes). `long_lists()` returns the lists of nodes that are too
    long for a condition's message, to be logged (ROL-22).
    """

    cr_status: str
    build: Callable[[], dict[str, Any]]
    urgent: bool = False
    at_once: bool = False
    long_lists: Callable[[], Mapping[str, tuple[str, ...]]] = dict
    whole: Callable[[], Mapping[str, Any]] | None = None
    """Returns the untruncated status (CON-6) without conditions. Metrics are computed from it (OBS-1)."""
    least: Callable[[], dict[str, Any]] | None = None
    """Returns the status without its per-node maps, for an API server that rejects its size (LIF-4b)."""


class FinalizerChange(StrEnum):
    """What happens to the CR's finalizer (CHG-11)."""

    ADD = "add"
    REMOVE = "remove"


@dataclass(frozen=True, slots=True)
class Plan:
    """What one reconcile of one NodeWright does.

    The executor applies it in this order: `events`, adding the finalizer, `configmaps`, `nodes` (concurrently),
    `job_deletes` and `configmap_deletes`, `status` (paced, CON-6), and removing the finalizer. A `status` of None
    leaves it unchanged. `wake_at` is the next deadline, in seconds since the epoch.
    """

    finalizer: FinalizerChange | None = None
    configmaps: tuple[ConfigMapWrite, ...] = ()
    nodes: tuple[NodePlan, ...] = ()
    job_deletes: tuple[JobDelete, ...] = ()
    configmap_deletes: tuple[ConfigMapDelete, ...] = ()
    status: StatusDraft | None = None
    events: tuple[Event, ...] = ()
    wake_at: float | None = None
    drains: frozenset[str] | None = None
    """The nodes whose pods must be watched; None leaves the watches unchanged."""
    shares: frozenset[str] = frozenset()
    """Nodes on which the CR waits for a Job that may be another CR's (INT-11)."""
    config_held: Mapping[str, int] = field(default_factory=dict)
    """By package, how many changed keys of its configMap are held back (CHG-1)."""
    outcomes: NodeOutcomes = field(default_factory=NodeOutcomes)
    """The outcome of each selected node. An unchanged outcome is the same object as in the last plan."""
    untainted: Collection[str] = ()
    """New nodes that cannot be tainted: they are left out, and have no outcome (RTR-3)."""
    deferrals: Deferrals = field(default_factory=Deferrals)
    checked: Collection[str] = ()
    """The nodes whose health checks run; a change of their checked pods triggers a reconcile (HLT-3)."""
    health: HealthRecord | None = None
    """The revision's failures and pending approval; None without `spec.health`."""
    hook_calls: frozenset[HookCall] = frozenset()
    """The hook calls to make, or to keep repeating (HOK-4)."""
    is_partial: bool = False
    """Too many nodes are stale to evaluate in one reconcile. Nothing is decided, and the next starts immediately."""
    demand: Demand = ()
    """The capacity under MaintenancePolicies that other NodeWrights must leave to this one (BUD-9)."""
