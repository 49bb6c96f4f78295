"""The result of a reconcile for one node. A `Plan` has one for each selected node."""

from collections import Counter
from collections.abc import Mapping
from enum import StrEnum
from functools import cached_property
from typing import Final

import msgspec

from nodewright.api.status import Status
from nodewright.model import node_state
from nodewright.model.node_plan import NodePlan
from nodewright.model.node_state import NodeState
from nodewright.model.reason import Code, Reason

_REFUSALS: Final = frozenset({Code.JOB_REFUSED, Code.JOB_NAME_TAKEN, Code.WRITE_FAILED})


class Mode(StrEnum):
    """Whether the user has paused or disabled the NodeWright (ROL-18)."""

    RUN = "run"
    PAUSED = "paused"
    DISABLED = "disabled"


class NodeOutcome(msgspec.Struct, frozen=True, dict=True):
    """The result of a reconcile for one node.

    It has the writes to make, the node's state entries and status, the reason why the node is waiting, and the time at
    which to evaluate the node again.
    """

    plan: NodePlan
    entries: NodeState
    status: Status
    reason: Reason | None
    wake_at: float | None
    watches_pods: bool = False
    """The operator must watch the node's pods, because the node is being drained or will be."""
    refused: tuple[Reason, ...] = ()
    """Why Jobs could not be created for the node. These are reported even if `reason` names another cause (JOB-15a)."""
    stands_still: bool = False
    """The node makes no progress because the API server rejects its writes (ROL-22a)."""

    @cached_property
    def shown(self) -> dict[str, dict[str, object]]:
        """The node's entries in the form of `status.nodeState`. The result is cached, so do not modify it."""
        return node_state.to_plain(self.entries)


class NodeOutcomes(dict[str, NodeOutcome]):
    """A dict of each node's `NodeOutcome`, with totals kept up to date. Change it only with `put` and `remove`.

    `statuses` and `reasons` count the nodes with each status and reason code; a count may be 0. `refused` has the nodes
    for which the API server rejects a Job or a write.
    """

    def __init__(self, outcomes: Mapping[str, NodeOutcome] | None = None) -> None:
        super().__init__()
        self.statuses: Counter[Status] = Counter()
        self.reasons: Counter[Code] = Counter()
        self.refused: set[str] = set()
        for name, outcome in (outcomes or {}).items():
            self.put(name, outcome)

    def put(self, name: str, outcome: NodeOutcome) -> None:
        """Add or replace a node's outcome."""
        if name in self:
            self._count(name, -1)
        self[name] = outcome
        self._count(name, +1)

    def remove(self, name: str) -> None:
        """Remove a node's outcome."""
        self._count(name, -1)
        del self[name]

    def copy(self) -> "NodeOutcomes":
        """Return an independent copy."""
        other = NodeOutcomes()
        other.update(self)
        other.statuses, other.reasons, other.refused = self.statuses.copy(), self.reasons.copy(), self.refused.copy()
        return other

    def _count(self, name: str, step: int) -> None:
        outcome = self[name]
        reason = outcome.reason
        self.statuses[outcome.status] += step
        if reason is not None:
            self.reasons[reason.code] += step
        if outcome.refused or (reason is not None and reason.code in _REFUSALS):
            (self.refused.add if step > 0 else self.refused.remove)(name)
