"""Remembers the last state of deleted nodes, because a node can fail and be deleted between two reconciles (GUA-1)."""

from typing import Final

from nodewright.api import keys
from nodewright.model import pick
from nodewright.model.objects import Node

_KEPT: Final = 256


class DeletedNodes(dict[str, Node]):
    """The latest nodes that were deleted while a NodeWright was changing them, by UID."""

    def changed(self, old: Node | None, new: Node | None) -> None:
        """Take note of a change in the store of Nodes."""
        if old is None or (new is not None and new.metadata.uid == old.metadata.uid):
            return
        picks = (pick.parse(text) for key, text in old.metadata.annotations.items() if key.startswith(keys.PICK_PREFIX))
        if any(each is not None and each.changed for each in picks):
            self[old.metadata.uid] = old
        if len(self) > _KEPT:
            del self[next(iter(self))]
