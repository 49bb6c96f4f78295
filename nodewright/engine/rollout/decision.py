"""Defines `Decision`, which says what one node may do in a reconcile (ROL-10, ROL-13)."""

from enum import Enum, auto

import msgspec

from nodewright.engine.node.facts import NodeFacts, Outcome
from nodewright.engine.rollout.membership import membership_by
from nodewright.model.pick import Pick, completed
from nodewright.model.reason import Reason


class Role(Enum):
    """A node's current role in its compartment."""

    ACTIVE = auto()  # in a batch and in progress: any of its stages may start
    FINISHING = auto()  # its running Job continues, but no new stage starts (ROL-10a, ROL-17)
    DEFINITE = auto()  # in a batch and has an outcome: keeps its pick, holds no slot
    BUSY = auto()  # earlier writes are in flight: it is not planned, and counts as in progress
    WAITING = auto()  # for its turn or its batch
    DEFERRED = auto()  # joins a batch once the picks of this reconcile are written
    DONE = auto()  # complete, nothing to decide


class Decision(msgspec.Struct, frozen=True, gc=False):
    """What a node may do in this reconcile.

    `pick` is the new value of the node's `Pick` annotation, or None for no change. `reason` says why the node waits.
    """

    role: Role
    pick: Pick | None = None
    reason: Reason | None = None
    gives_back: bool = False
    """The node leaves its batch: its cordon and drain annotations are removed (WIN-4).

    Its `Pick` is removed too, unless `pick` is set.
    """
    admitted: bool = False
    """The budget and every constraint have allowed the node in this reconcile, so it may be cordoned (GUA-2)."""


def busy_decision(pick: Pick | None) -> Decision:
    """Return the decision for a node that still has writes in progress.

    `pick` is the `Pick` that the node will have once the writes are stored.
    """
    return Decision(Role.BUSY if membership_by(pick).holds_slot else Role.FINISHING, pick)


def definite_decision(node: NodeFacts, pick: Pick) -> Decision:
    """Return a decision that stores the node's outcome (complete, failed or blocked) in its `Pick` (ROL-13)."""
    if node.outcome is None or node.outcome is Outcome.COMPLETE:
        return Decision(Role.DONE, completed(pick))
    if pick.has_failed and node.unavailable:
        return Decision(Role.DEFINITE, pick)  # the pick may be the only record that it is out of service (SAF-1)
    return Decision(Role.DEFINITE, msgspec.structs.replace(pick, outcome=node.outcome.name.lower()))
