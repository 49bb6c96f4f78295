"""The ownership graph, and the garbage collector's decisions as pure functions. `garbage` applies them."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import Enum, auto

import msgspec

from controller_runtime.testing.controllers.views import Meta, Owner
from controller_runtime.transport import Resource

FOREGROUND = "foregroundDeletion"
ORPHAN = "orphan"


class Item(msgspec.Struct, frozen=True, gc=False):
    """An object as garbage collection sees it."""

    resource: Resource
    metadata: Meta

    @property
    def owners(self) -> tuple[Owner, ...]:
        """Its owner references."""
        return self.metadata.owner_references

    @property
    def waits_for_dependents(self) -> bool:
        """Whether the object is being deleted in the foreground."""
        return self.metadata.deletion_timestamp is not None and FOREGROUND in self.metadata.finalizers

    @property
    def orphans_dependents(self) -> bool:
        """Whether the object is being deleted with the Orphan policy."""
        return self.metadata.deletion_timestamp is not None and ORPHAN in self.metadata.finalizers


class State(Enum):
    """The state of the owner that a reference points to."""

    SOLID = auto()
    WAITING = auto()
    """The owner is being deleted in the foreground, and waits for its dependents to be deleted."""
    ABSENT = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class Fate:
    """What the garbage collector does with one object.

    `drop` lists the UIDs of the owner references to remove. If `delete` is set, the object is deleted with that
    propagation policy. If `unblock` is set, `blockOwnerDeletion` is first turned off in the object's owner references.
    """

    drop: tuple[str, ...] = ()
    delete: str | None = None
    """`Background`, `Foreground` or `Orphan`."""
    unblock: bool = False


def fate(item: Item, states: dict[str, State], dependents: Iterable[Item]) -> Fate:
    """Decide what the garbage collector does with an object that is not being deleted yet.

    The decision depends on the `State` of each owner, given by UID. An owner is `SOLID` if it exists and is not being
    deleted in the foreground. If any owner is `SOLID`, keep the object and drop its references to owners that are not.
    Otherwise delete the object. That deletion is in the foreground if an owner is `WAITING` and the object has
    dependents of its own.
    """
    of = {state: tuple(owner.uid for owner in item.owners if states[owner.uid] is state) for state in State}
    if not item.owners:
        return Fate()
    if of[State.SOLID]:
        return Fate(drop=of[State.ABSENT] + of[State.WAITING])
    children = tuple(dependents)
    if of[State.WAITING] and children:
        circle = any(child.waits_for_dependents for child in children)
        return Fate(delete="Foreground", unblock=circle)
    finalizers = item.metadata.finalizers
    if ORPHAN in finalizers:
        return Fate(delete="Orphan")
    return Fate(delete="Foreground" if FOREGROUND in finalizers else "Background")


@dataclass(slots=True)
class Graph:
    """The graph of all known objects and their dependents, by UID.

    `put` and `remove` return the UIDs of the objects that the garbage collector must check again.
    """

    items: dict[str, Item] = field(default_factory=dict)
    _dependents: dict[str, dict[str, None]] = field(default_factory=dict)

    def dependents(self, uid: str) -> list[Item]:
        """The known objects that name this owner, oldest first."""
        return [self.items[child] for child in self._dependents.get(uid, ())]

    def blockers(self, uid: str) -> list[Item]:
        """Return the dependents that must be gone before the owner's foreground deletion can finish."""
        return [
            child
            for child in self.dependents(uid)
            if any(owner.uid == uid and owner.block_owner_deletion for owner in child.owners)
        ]

    def put(self, item: Item) -> list[str]:
        """Add or update an object."""
        uid = item.metadata.uid
        old = self.items.get(uid)
        self.items[uid] = item
        before = {} if old is None else {owner.uid: owner for owner in old.owners}
        after = {owner.uid: owner for owner in item.owners}
        for owner in before.keys() - after.keys():
            self._leave(owner, uid)
        for owner in after.keys() - before.keys():
            self._dependents.setdefault(owner, {})[uid] = None
        again = [owner for owner in before if before[owner] != after.get(owner) and self._waits(owner)]
        if any(owner not in self.items or self._waits(owner) for owner in after) or before.keys() - after.keys():
            again.append(uid)
        if (item.waits_for_dependents and not (old and old.waits_for_dependents)) or item.orphans_dependents:
            again += [uid, *(child.metadata.uid for child in self.dependents(uid))]
        return again

    def remove(self, uid: str) -> list[str]:
        """Remove a deleted object."""
        item = self.items.pop(uid, None)
        if item is None:
            return []
        for owner in item.owners:
            self._leave(owner.uid, uid)
        waiting = [owner.uid for owner in item.owners if self._waits(owner.uid)]
        return [*waiting, *self._dependents.get(uid, ())]

    def _waits(self, uid: str) -> bool:
        item = self.items.get(uid)
        return item is not None and item.waits_for_dependents

    def _leave(self, owner: str, child: str) -> None:
        children = self._dependents.get(owner, {})
        children.pop(child, None)
        if not children:
            self._dependents.pop(owner, None)
