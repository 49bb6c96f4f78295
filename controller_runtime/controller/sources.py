"""Predicates, which filter changes, and mappers, which turn objects into keys. Both are pure functions."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable
from typing import Protocol, TypeVar

from controller_runtime.cache import Change, KubeObject, ObjectMeta

T = TypeVar("T", bound=KubeObject)
T_co = TypeVar("T_co", covariant=True)


class ChangeView(Protocol[T_co]):
    """One change in a store. An add has no `old`, a delete has no `new`, and an update has both."""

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
        """Whether the initial list is complete and every subscriber has been notified (trap 47)."""

    def values(self) -> Collection[T_co]:
        """All objects."""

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

    Only an owner reference that is marked as the controller and has this kind and API group counts. Its API version is
    ignored. The key of a cluster-scoped owner (the default) is its name. The key of a namespaced owner includes the
    object's namespace.
    """

    def keys(obj: _Owned) -> Iterable[str]:
        for owner in obj.metadata.owner_references:
            owner_group = owner.api_version.rpartition("/")[0]
            if owner.controller and owner.kind == kind and owner_group == group:
                yield f"{obj.metadata.namespace}/{owner.name}" if namespaced else owner.name

    return keys


def changed_by(projection: Callable[[T], Hashable]) -> Callable[[ChangeView[T]], bool]:
    """Return a predicate that accepts adds, deletes, and updates that change the result of `projection(object)`.

    It also accepts an update that changes the UID or the deletion timestamp, so that no deletion is missed (trap 54).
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
