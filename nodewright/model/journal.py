"""A log of changed objects, which lets a reconcile skip unchanged nodes.

The operator's stores write it and the engine reads it. It is only an optimization: without a usable journal, a
reconcile evaluates every node.
"""

from collections.abc import Sequence
from itertools import takewhile
from typing import Final, NamedTuple, TypeVar

from nodewright.api import keys
from nodewright.model.objects import ConfigMap, Job, Node, Pod

MOST_LABELS: Final = 20_000
"""The journal is reset when it holds more than this many values of the `…/node` label.

The limit is needed because Jobs and pods can have any value in that label.
"""
T = TypeVar("T")


class Changes(NamedTuple):
    """The changes since a position in the journal.

    `nodes` and `metadata` are the added or changed Nodes and metadata ConfigMaps, in their current state. `labels` has
    the value of the `…/node` label of every Job and pod that was added, changed or deleted, for any NodeWright. A
    missing label appears as "".
    """

    nodes: Sequence[Node]
    metadata: Sequence[ConfigMap]
    labels: Sequence[str]


class Journal:
    """A log of the latest change of each object. `position` increases with every change.

    Older changes of an object are dropped, so the log never has more entries than the cluster has objects.
    """

    def __init__(self) -> None:
        self.position = 0
        self._beginning = 0
        self._nodes: dict[str, tuple[int, Node]] = {}
        self._metadata: dict[str, tuple[int, ConfigMap]] = {}
        self._labels: dict[str, tuple[int, str]] = {}

    def since(self, position: int) -> Changes | None:
        """Return the changes after `position`, or None if the journal has been reset since that position."""
        if position < self._beginning:
            return None
        return Changes(_after(self._nodes, position), _after(self._metadata, position), _after(self._labels, position))

    def node_changed(self, new: Node | None) -> None:
        """Record an added or changed node. Pass None for a deleted node, which resets the journal."""
        if new is None:
            self._begin_anew()
        else:
            self._note(self._nodes, new.metadata.name, new)

    def metadata_changed(self, old: ConfigMap | None, new: ConfigMap | None) -> None:
        """Record a change of a node's metadata ConfigMap. A deletion or a label change resets the journal."""
        if new is None or (old is not None and old.metadata.labels != new.metadata.labels):
            self._begin_anew()
        else:
            self._note(self._metadata, new.metadata.name, new)

    def work_changed(self, old: Job | Pod | None, new: Job | Pod | None) -> None:
        """Record an added, changed or deleted Job or stage pod."""
        for each in (old, new):
            if each is not None:
                label = each.metadata.labels.get(keys.LABEL_NODE, "")
                self._note(self._labels, label, label)
        if len(self._labels) > MOST_LABELS:
            self._begin_anew()

    def _note(self, log: dict[str, tuple[int, T]], key: str, value: T) -> None:
        self.position += 1
        log.pop(key, None)  # move the key to the end
        log[key] = (self.position, value)

    def _begin_anew(self) -> None:
        self._beginning = self.position = self.position + 1
        self._nodes, self._metadata, self._labels = {}, {}, {}


def _after(log: dict[str, tuple[int, T]], position: int) -> list[T]:
    return [value for _, value in takewhile(lambda noted: noted[0] > position, reversed(log.values()))][::-1]
