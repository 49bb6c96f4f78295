"""The restrictions on a NodeWright during the migration from the old operator (MIG-3, MIG-4)."""

from dataclasses import dataclass
from typing import Final

from nodewright.model.reason import Reason


@dataclass(frozen=True, slots=True)
class MigrationHold:
    """What a reconcile may not do while the migration is in progress."""

    held: Reason | None = None
    """If set, no node may be selected for a batch, and this is the reason."""
    stopped: bool = False
    """If true, nodes that are already in progress may not start their next stage."""
    untouched: Reason | None = None
    """If set, nothing may be written to any node, not even its status annotation, and this is the reason."""
    followed: bool = False
    """The NodeWright's spec is still mirrored from a Skyhook."""
    others: frozenset[str] = frozenset()
    """Nodes that the old operator prepared and that this operator has not adopted yet. Nothing is written to them."""


NO_MIGRATION_HOLD: Final = MigrationHold()
