"""An index of the node metadata ConfigMaps that carry a NodeWright's label (CON-16)."""

from collections.abc import Set as AbstractSet

from nodewright.api import keys
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.writes.foreign_configmaps import NOTHING_FOREIGN
from nodewright.model.journal import Changes
from nodewright.model.objects import owner_uid
from nodewright.model.snapshot import Snapshot


class NodeConfigMaps:
    """An index of a NodeWright's node metadata ConfigMaps.

    `names` has all their names. `unclaimed` has the names that have not yet been matched to a selected node.
    """

    def __init__(self) -> None:
        self.foreign = NOTHING_FOREIGN
        self.names: set[str] = set()
        self.unclaimed: set[str] = set()

    def are_all_in(self, claimed: AbstractSet[str]) -> bool:
        """Whether every indexed ConfigMap belongs to a selected node. `claimed` has those nodes' ConfigMap names."""
        self.unclaimed = {name for name in self.unclaimed if name in self.names and name not in claimed}
        return not self.unclaimed

    def refresh(self, scope: Scope, snapshot: Snapshot, changes: Changes | None) -> AbstractSet[str]:
        """Update the index from `changes`, or from all ConfigMaps if `changes` is None.

        Return the names of the ConfigMaps that have disappeared.
        """
        if changes is not None:
            news = [c.metadata for c in changes.metadata if c.metadata.labels.get(keys.NODE_META_LABEL) == scope.name]
            if all(owner_uid(each) == scope.uid and each.name not in self.foreign.held for each in news):
                self.names.update(each.name for each in news)
                self.unclaimed.update(each.name for each in news)
                return frozenset()
        self.foreign = self.foreign.seen(scope, snapshot)
        before, self.names = self.names, {each.metadata.name for each in self.foreign.every}
        self.unclaimed = set(self.names)
        return before - self.names
