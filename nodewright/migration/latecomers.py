"""Tracks nodes that need adoption after their NodeWright has already adopted its other nodes (MIG-4).

Such nodes appear if the migration is rolled back and the old operator prepares more nodes. Every reconcile reads this
set of nodes, so it is updated as nodes change instead of being recomputed.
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
    """Maps each node that is not adopted yet to the NodeWrights whose legacy state is on that node."""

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
        """The NodeWrights whose legacy state is on at least one node that is not adopted yet.

        A legacy `ignore` label alone does not count as state.
        """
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
