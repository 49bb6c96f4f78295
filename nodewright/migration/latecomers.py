"""Tracks the nodes that the old operator prepared during a rollback and that still need adoption (MIG-4).

Their NodeWright had already finished adopting its other nodes. The set is updated as nodes change, because every
reconcile reads it.
"""

from controller_runtime.cache import Change, Store
from nodewright.migration.adoption import EVERY_CR, not_taken_over
from nodewright.model.objects import Node


def is_marked_anew(change: Change[Node]) -> bool:
    """Whether the node is new or its annotations or labels changed. Most changes are only heartbeats."""
    old, new = change.old, change.new
    if old is None or new is None:
        return new is not None
    before, after = old.metadata, new.metadata
    return before.annotations != after.annotations or before.labels != after.labels


class Latecomers:
    """Tracks the nodes that are not adopted yet, and for which NodeWrights each node has legacy state."""

    def __init__(self, nodes: Store[Node]) -> None:
        self._by_node: dict[str, frozenset[str]] = {}
        for each in nodes.values():
            self._see(each)
        nodes.subscribe(self._changed)

    def of(self, cr: str) -> frozenset[str]:
        """Return the names of this NodeWright's nodes that are not adopted yet."""
        return frozenset(name for name, crs in self._by_node.items() if cr in crs or EVERY_CR in crs)

    @property
    def prepared(self) -> frozenset[str]:
        """The NodeWrights with legacy state on a node that is not adopted yet. An `ignore` label is not state."""
        return frozenset().union(*self._by_node.values()) - {EVERY_CR}

    def _changed(self, change: Change[Node]) -> None:
        old, new = change.old, change.new
        if new is not None:
            if is_marked_anew(change):
                self._see(new)
        elif old is not None:
            self._by_node.pop(old.name, None)

    def _see(self, node: Node) -> None:
        crs = not_taken_over(node)
        if crs:
            self._by_node[node.name] = crs
        else:
            self._by_node.pop(node.name, None)
