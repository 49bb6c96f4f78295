"""Decides whether the old operator is still working, and builds the `MigrationHold` that restricts a reconcile.

No node is adopted while the old operator is working (MIG-3).
"""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from nodewright.migration.legacy import LegacyObject, is_adopted, is_mirror
from nodewright.model.migration_hold import NO_MIGRATION_HOLD, MigrationHold
from nodewright.model.objects import ObjectMeta
from nodewright.model.reason import Code, Reason
from nodewright.words import shortened

LOOK_AGAIN_SECONDS: Final = 20.0
SETTLING_SECONDS: Final = 3.0
"""How long to wait for a running old operator to give a new Skyhook its first status."""
_NAMES_SHOWN: Final = 10
_AT_REST: Final = frozenset({"", "complete", "paused", "disabled"})
"""The statuses in which the old operator has nothing in progress. Any other status counts as busy."""

_READING = Reason(
    Code.LEGACY_HOLD,
    "checking whether the old operator is still working on any Skyhook",
    "the API server returns the list of Skyhooks",
)
ADOPTION = Reason(Code.ADOPTION, "adopting its nodes from the old operator", "the legacy state of each node is copied")
"""The reason that a mirrored NodeWright shows until its nodes are adopted."""


@dataclass(frozen=True, slots=True, order=True)
class Holder:
    """The name and status of a Skyhook that blocks adoption because the old operator is still working on it."""

    name: str
    status: str


def holders(skyhooks: Iterable[LegacyObject]) -> tuple[Holder, ...]:
    """Return the Skyhooks that the old operator is working on, sorted by name (MIG-3)."""
    found = ((each.name, each.reported_status) for each in skyhooks)
    return tuple(sorted(Holder(name, status) for name, status in found if status not in _AT_REST))


def settles_in(skyhooks: Iterable[LegacyObject], now: float) -> float:
    """Return how many seconds to wait for the old operator to give newly created Skyhooks a status, or 0.

    A Skyhook without a status does not block adoption (MIG-3), but adopting its nodes right after its creation would
    race with the old operator. A Skyhook is ignored if clock skew puts its creation time more than `SETTLING_SECONDS`
    in the future.
    """
    waits = (
        SETTLING_SECONDS - (now - made)
        for each in skyhooks
        if not each.reported_status and (made := _made(each)) is not None
    )
    return max((wait for wait in waits if 0 < wait <= 2 * SETTLING_SECONDS), default=0.0)


def _made(skyhook: LegacyObject) -> float | None:
    try:
        return datetime.fromisoformat(skyhook.metadata.creation_timestamp or "").timestamp()
    except ValueError:
        return None


def reason(holding: tuple[Holder, ...]) -> Reason:
    """Describe for users what blocks adoption and what unblocks it."""
    shown = shortened([f"{each.name} ({each.status})" for each in holding], _NAMES_SHOWN)
    return Reason(
        Code.LEGACY_HOLD,
        f"the old operator is still working on {_skyhooks(holding)} {shown}, so no node is adopted or started",
        "the old operator finishes or, if it is no longer running, you delete each listed Skyhook",
    )


def _skyhooks(holding: tuple[Holder, ...]) -> str:
    return "Skyhook" if len(holding) == 1 else "Skyhooks"


def gate(
    meta: ObjectMeta,
    *,
    holding: tuple[Holder, ...],
    known: bool,
    followed: bool = False,
    late: frozenset[str] = frozenset(),
    failure: str = "",
) -> MigrationHold:
    """Return what the migration forbids in a reconcile of this NodeWright.

    `holding` has the Skyhooks that the old operator is still working on. `known` is whether the legacy objects have
    been listed. `followed` is whether the NodeWright's Skyhook exists. `failure` is the error that blocks adoption.
    `late` names the nodes that the old operator prepared after the first adoption and that are not adopted yet.

    A mirrored NodeWright writes to no node until all its nodes are adopted. Adoption can therefore assume that a
    missing label or annotation was never set (MIG-4). If the migration is rolled back after adoption, the NodeWright
    starts no work for as long as the old operator is working.
    """
    held = reason(holding) if holding else None if known else _READING
    mirrored = is_mirror(meta)
    if mirrored and not is_adopted(meta):
        return MigrationHold(held=held, stopped=True, untouched=held or _adoption(failure), followed=followed)
    return (
        NO_MIGRATION_HOLD
        if held is None and not late
        else MigrationHold(held=held, stopped=mirrored and held is not None, others=late)
    )


def _adoption(failure: str) -> Reason:
    return Reason(ADOPTION.code, f"{ADOPTION.text}: {failure}", ADOPTION.release) if failure else ADOPTION
