"""The restrictions on a NodeWright during the migration from the old operator (MIG-3, MIG-4)."""

from dataclasses import dataclass
from typing import Final

from nodewright.model.reason import Reason


@dataclass(frozen=True, slots=True)
class MigrationHold:
    """What a reconcile may not do."""

    held: Reason | None = None
    """Why no node is selected for a batch."""
    stopped: bool = False
    """Nodes in progress do not start their next stage either."""
    untouched: Reason | None = None
    """Why nothing is written to any node, not even its Status."""
    followed: bool = False
    """The spec still follows a Skyhook."""
    others: frozenset[str] = frozenset()
    """Nodes that the old operator prepared and that are not taken over yet. Nothing is written to them."""


NO_MIGRATION_HOLD: Final = MigrationHold()
