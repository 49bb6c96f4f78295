"""What one node may do in a reconcile (ROL-10, ROL-13)."""

from enum import Enum, auto

import msgspec

from nodewright.engine.node.facts import NodeFacts, Outcome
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

    `pick` is the new value of its annotation, or None to leave it. `reason` says why the node is held.
    """

    role: Role
    pick: Pick | None = None
    reason: Reason | None = None
    gives_back: bool = False
    """The node loses its cordon and drain keys, and its pick unless `pick` is set (WIN-4)."""


def busy_decision(pick: Pick | None) -> Decision:
    """Return the decision for a node with writes in flight, from the pick that it will have."""
    working = pick is not None and not pick.over and not pick.outcome
    return Decision(Role.BUSY if working else Role.FINISHING, pick)


def definite_decision(node: NodeFacts, pick: Pick) -> Decision:
    """Return the decision that records a node's terminal outcome in its pick (ROL-13)."""
    if node.outcome is None or node.outcome is Outcome.COMPLETE:
        return Decision(Role.DONE, completed(pick))
    if pick.outcome == "erroring" and node.unavailable:
        return Decision(Role.DEFINITE, pick)  # the pick may be the only record that it is out of service (SAF-1)
    return Decision(Role.DEFINITE, msgspec.structs.replace(pick, outcome=node.outcome.name.lower()))
