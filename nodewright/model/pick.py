"""A pick: a node's batch assignment, stored in its `pick_<cr>` annotation (ROL-13).

The JSON keys are `rollout`, `batch`, `compartment`, `order` and `time`. `completed: true` is added when the node is
complete. `outcome` ("erroring" or "blocked") is set while the node has ended without completing, so that a later
reconcile knows that it is waiting to continue (ROL-10a).
"""

from typing import Final, TypeGuard

import msgspec

DEFAULT_COMPARTMENT = "__default__"


class Claim(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """A node's admission to disruptive work by its MaintenancePolicies (BUD-2)."""

    domains: dict[str, str]
    """The node's topology labels at the time of admission. A label may vanish while a driver is replaced."""
    time: str = ""
    group: int = 0
    """How many nodes were admitted together with it, itself included (BUD-7)."""


class Pick(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """A node's place in a batch. `time` is RFC 3339, UTC."""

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
    """The node is leaving its batch and starts nothing. The pick is removed when its Jobs have ended (WIN-4)."""
    parked: bool = False
    """The node waited for protected pods when its window closed, and keeps its cordon until the next one (WIN-4)."""

    claim: Claim | None = None

    @property
    def over(self) -> bool:
        """Whether the node is complete, so that its batch can be evaluated."""
        return self.completed


_LIMIT: Final = 2**31
"""The operator never writes a number this large."""
_decoder = msgspec.json.Decoder(Pick)


def parse(text: str | None) -> Pick | None:
    """Parse the annotation. Invalid text or numbers give None (LIF-1), so the node is assigned again (ROL-13)."""
    if text is None:
        return None
    try:
        pick = _decoder.decode(text)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None
    possible = all(is_possible(number) for number in (pick.rollout, pick.batch, pick.order))
    return pick if possible and min(pick.rollout, pick.batch) >= 1 else None


def is_possible(number: object) -> TypeGuard[int]:
    """Whether a rollout, batch or order number, on a node or in the status, is in range (LIF-1, ROL-13)."""
    return isinstance(number, int) and not isinstance(number, bool) and 0 <= number < _LIMIT


def after(number: int) -> int:
    """Return the next number, capped at the largest valid one, so that an edited rollout cannot stall (ROL-12)."""
    return min(number + 1, _LIMIT - 1)


def completed(pick: Pick) -> Pick:
    """Return the pick marked as completed, without its outcome and claim (ROL-13)."""
    return msgspec.structs.replace(pick, completed=True, outcome="", claim=None)


def dump(pick: Pick) -> str:
    """The annotation's text."""
    return msgspec.json.encode(pick).decode()
