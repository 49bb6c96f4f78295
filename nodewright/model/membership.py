"""The states of a node in its batch, and what each allows (ROL-13). `engine.rollout.membership` derives them.

No other module reads the flags of a `Pick` that these states stand for.
"""

from enum import Enum, auto

from nodewright.model.pick import Pick


class Membership(Enum):
    """The states of a node, with what each one allows.

    - `holds_slot`: the node counts as in progress against the size of its batch.
    - `may_continue`: its admission is current, so a constraint that only holds new starts does not hold it.
    - `keeps_batch_open`: its batch is not evaluated yet.

    A node without a slot still counts against the budget while it is out of service; see `out_of_service`.
    """

    # fmt: off
    #                     holds_slot  may_continue  keeps_batch_open
    NONE        = auto(), False,      False,        False  # in no batch
    ADOPTED     = auto(), True,       True,         True   # has a Job, a cordon or running checks, but no pick
    ACTIVE      = auto(), True,       True,         True
    READMITTING = auto(), True,       False,        True   # in service, and its next step is a cordon (GUA-2)
    SOAKING     = auto(), True,       True,         True
    PARKED      = auto(), True,       True,         True   # cordoned; drains in the next window (WIN-4)
    LEAVING     = auto(), True,       False,        True   # returned to service; its last Job is ending (WIN-4)
    ENDING      = auto(), False,      True,         True   # has an outcome that its pick does not show yet
    STOPPED     = auto(), False,      False,        False  # failed or blocked
    RESUMING    = auto(), False,      False,        False  # was stopped, and has work again (ROL-10a)
    DONE        = auto(), False,      False,        False
    # fmt: on

    def __init__(self, _number: int, holds_slot: bool, may_continue: bool, keeps_batch_open: bool) -> None:
        self.holds_slot = holds_slot
        self.may_continue = may_continue
        self.keeps_batch_open = keeps_batch_open


def membership_by(pick: Pick | None) -> Membership:
    """Return the state that a pick shows by itself: for a write in flight, or for a node that is not selected."""
    if pick is None:
        return Membership.NONE
    if pick.completed:
        return Membership.DONE
    if pick.outcome:
        return Membership.STOPPED
    if pick.returned:
        return Membership.LEAVING
    return Membership.PARKED if pick.parked else Membership.ACTIVE


def has_completed(pick: Pick | None) -> bool:
    """Whether the pick only keeps the result of a node that is complete."""
    return membership_by(pick) is Membership.DONE


def is_blocked_in(pick: Pick) -> bool:
    """Whether the node stopped without a result, so that it counts in no batch (ROL-11)."""
    return pick.outcome == "blocked"


def is_leaving(pick: Pick | None) -> bool:
    """Whether the node was returned to service, even if it has stopped since (WIN-4)."""
    return pick is not None and pick.returned and not pick.completed


def is_parked(pick: Pick | None) -> bool:
    """Whether the node drains in the next window, even if it has stopped since (WIN-4)."""
    return pick is not None and pick.parked
