"""Pure functions that decide what a controller reconciles when a cached object changes.

A predicate decides whether a change matters. A mapper takes the changed object and returns the keys (`name` or
`namespace/name`) of the objects to reconcile.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable
from typing import Protocol, TypeVar

from controller_runtime.cache import Change, KubeObject, ObjectMeta

T = TypeVar("T", bound=KubeObject)
T_co = TypeVar("T_co", covariant=True)


class ChangeView(Protocol[T_co]):
    """A change to one object in a store. `old` is None if the object was added, and `new` is None if it was deleted."""

    @property
    def old(self) -> T_co | None:
        """The object before the change."""

    @property
    def new(self) -> T_co | None:
        """The object after the change."""


class Source(Protocol[T_co]):
    """The store interface that a controller uses."""

    @property
    def synced(self) -> bool:
        """Whether the initial list is stored and every subscriber has been notified of its objects (trap 47)."""

    def values(self) -> Collection[T_co]:
        """Return all objects in the store."""

    def subscribe(self, handler: Callable[[ChangeView[T_co]], None], /) -> None:
        """Call `handler` after each change."""


Mapper = Callable[[T], Iterable[str]]
"""Returns the keys that an object affects. Called for the old and the new object of a change (trap 49)."""
Predicate = Callable[[Change[T]], bool]
"""Returns whether a change should trigger a reconcile."""


def object_key(obj: KubeObject) -> Iterable[str]:
    """Map an object to its own key: `name`, or `namespace/name`."""
    meta = obj.metadata
    return (f"{meta.namespace}/{meta.name}" if meta.namespace else meta.name,)


class _Owned(Protocol):
    @property
    def metadata(self) -> ObjectMeta: ...


def owner_key(kind: str, group: str, *, namespaced: bool = False) -> Callable[[_Owned], Iterable[str]]:
    """Return a function that maps an object to the key of its owner.

    The function considers only owner references that have `controller: true` and this kind and API group. It ignores
    their API version. By default the owner is cluster-scoped, and the key is its name. With `namespaced`, the key is
    `namespace/name`, with the namespace of the owned object.
    """

    def keys(obj: _Owned) -> Iterable[str]:
        for owner in obj.metadata.owner_references:
            owner_group = owner.api_version.rpartition("/")[0]
            if owner.controller and owner.kind == kind and owner_group == group:
                yield f"{obj.metadata.namespace}/{owner.name}" if namespaced else owner.name

    return keys


def changed_by(projection: Callable[[T], Hashable]) -> Callable[[ChangeView[T]], bool]:
    """Return a predicate that ignores an update unless it changes the result of `projection(object)`.

    The predicate always accepts adds and deletes. It also accepts an update that changes the UID or the deletion
    timestamp, so that no deletion is missed (trap 54).
    """

    def passes(change: ChangeView[T]) -> bool:
        old, new = change.old, change.new
        if old is None or new is None:
            return True
        return (
            old.metadata.uid != new.metadata.uid
            or old.metadata.deletion_timestamp != new.metadata.deletion_timestamp
            or projection(old) != projection(new)
        )

    return passes
