"""A node's batch assignment (a `Pick`), stored in the node's `pick_<cr>` annotation (ROL-13).

The JSON keys are `rollout`, `batch`, `compartment`, `order` and `time`. `completed: true` is added when the node is
complete. `outcome` is "erroring" or "blocked" if the node stopped without completing. Later reconciles use `outcome` to
recognize a node that has stopped and is waiting to continue (ROL-10a).
"""

from typing import Final, TypeGuard

import msgspec

DEFAULT_COMPARTMENT = "__default__"


class Claim(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """Records that a node's MaintenancePolicies have allowed it to be disrupted.

    While this record exists, the node counts against the budgets of those policies (BUD-2).
    """

    domains: dict[str, str]
    """The node's topology labels when it was admitted. They are saved because a driver change can remove a label."""
    time: str = ""
    group: int = 0
    """The number of nodes that were admitted together, including this node (BUD-7)."""


class Pick(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """A node's assignment to a batch. `time` is when the node was selected, in RFC 3339 and UTC."""

    rollout: int
    batch: int
    compartment: str
    order: int
    time: str
    completed: bool = False
    outcome: str = ""
    new: bool = False
    """The node had never served workloads when it was selected (SAF-3a)."""
    returned: bool = False
    """The node is leaving its batch and starts no new stage. The assignment is removed once its Jobs end (WIN-4)."""
    parked: bool = False
    """The node was waiting for protected pods when its maintenance window closed.

    It stays cordoned until the next window (WIN-4).
    """

    claim: Claim | None = None

    @property
    def over(self) -> bool:
        """Whether the node is complete, so that its batch can be evaluated."""
        return self.completed


_LIMIT: Final = 2**31
"""The operator never writes a number this large."""
_decoder = msgspec.json.Decoder(Pick)


def parse(text: str | None) -> Pick | None:
    """Parse the annotation. Return None if it is invalid, so that the node is assigned again (LIF-1, ROL-13)."""
    if text is None:
        return None
    try:
        pick = _decoder.decode(text)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None
    possible = all(is_possible(number) for number in (pick.rollout, pick.batch, pick.order))
    return pick if possible and min(pick.rollout, pick.batch) >= 1 else None


def is_possible(number: object) -> TypeGuard[int]:
    """Whether the value is an integer in the valid range for rollout, batch and order numbers (LIF-1, ROL-13)."""
    return isinstance(number, int) and not isinstance(number, bool) and 0 <= number < _LIMIT


def after(number: int) -> int:
    """Return `number + 1`, capped at the largest valid number.

    The cap keeps a hand-edited number from stalling the rollout (ROL-12).
    """
    return min(number + 1, _LIMIT - 1)


def completed(pick: Pick) -> Pick:
    """Return a copy of the batch assignment with `completed` set, and `outcome` and `claim` cleared (ROL-13)."""
    return msgspec.structs.replace(pick, completed=True, outcome="", claim=None)


def dump(pick: Pick) -> str:
    """Encode the batch assignment as the annotation's text."""
    return msgspec.json.encode(pick).decode()
