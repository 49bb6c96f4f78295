"""The store: an in-memory cache of the last known state of each object of one kind, with indexes.

All methods are synchronous. No other task can therefore run while the store updates its objects and indexes and calls
its handlers (trap 17).

Updates come from two sources, in any order: the watch (`replace`, `apply`, `remove`), and the API server's responses to
writes and direct reads (`observe`, `observe_deleted`). The store orders updates by comparing their resource versions as
integers, which Kubernetes guarantees to work since 1.35. It keeps the newest version of each object, and a late update
cannot restore a deleted object (trap 36).
"""

import logging
from bisect import bisect_left, insort
from collections.abc import Callable, Collection, Iterable, KeysView, Mapping
from typing import Generic, TypeVar

import msgspec

from controller_runtime.cache.decoding import ObjectDecoder, same_but_version
from controller_runtime.cache.objects import KubeObject, Metadata
from controller_runtime.cache.tombstones import Tombstones
from controller_runtime.clock import Clock, SystemClock

_logger = logging.getLogger(__name__)

T = TypeVar("T", bound=KubeObject)

_NOTHING: tuple[()] = ()


class Change(msgspec.Struct, Generic[T], frozen=True):
    """A change to one cached object.

    `old` is None if the object was added, and `new` is None if it was deleted. In an update, both have the same UID.
    """

    old: T | None
    new: T | None


class Index(Generic[T]):
    """A lookup table for the objects in a store. A function computes the values under which each object is listed."""

    def __init__(self, function: Callable[[T], Iterable[str]]) -> None:
        self._function = function
        self._keys: dict[str, list[str]] = {}
        self._tuples: dict[str, tuple[T, ...]] = {}

    def values(self) -> Collection[str]:
        """Return the index values that have at least one object."""
        return self._keys.keys()

    def bucket(self, value: str, objects: Mapping[str, T]) -> tuple[T, ...]:
        """Return the objects with this index value, sorted by key.

        Repeated calls return the same tuple until its contents change.
        """
        found = self._tuples.get(value)
        if found is None:
            keys = self._keys.get(value)
            if keys is None:
                return _NOTHING
            found = self._tuples[value] = tuple([objects[key] for key in keys])
        return found

    def move(self, key: str, old: T | None, new: T | None) -> None:
        """Update the index for one object's change."""
        before = self._values_of(key, old)
        after = self._values_of(key, new)
        for value in before:
            self._tuples.pop(value, None)
            if value not in after:
                keys = self._keys[value]
                del keys[bisect_left(keys, key)]
                if not keys:
                    del self._keys[value]
        for value in after:
            self._tuples.pop(value, None)
            if value not in before:
                insort(self._keys.setdefault(value, []), key)

    def _values_of(self, key: str, item: T | None) -> frozenset[str]:
        if item is None:
            return frozenset()
        try:
            return frozenset(self._function(item))
        except Exception:
            # Objects are frozen, so the function fails again on removal and no stale entry remains.
            _logger.exception("an index function failed for %s; the object is left out of that index", key)
            return frozenset()


class Store(Generic[T]):
    """Caches the newest version of each object of one kind, by key (`name` or `namespace/name`)."""

    def __init__(
        self,
        type_: type[T],
        *,
        clock: Clock | None = None,
        name: str = "",
        scope: Callable[[Metadata], bool] | None = None,
    ) -> None:
        self.name = name or type_.__name__
        self.version = 0
        """Increases with each change that readers can see."""
        self.synced = False
        """Whether a complete list has been stored."""
        self._decoder = ObjectDecoder(type_)
        self._same = same_but_version(type_)
        self._scope = scope
        self._objects: dict[str, T] = {}
        self._versions: dict[str, int] = {}
        self._indexes: dict[str, Index[T]] = {}
        self._handlers: list[Callable[[Change[T]], None]] = []
        self._tombstones = Tombstones(clock or SystemClock())
        self._version = 0  # lists and events are complete up to this resourceVersion

    # --- reading --------------------------------------------------------------------------------------------

    def get(self, key: str) -> T | None:
        """Return the object with this key, or None if it is not stored."""
        return self._objects.get(key)

    def values(self) -> Collection[T]:
        """Return a live view of all objects. Do not keep the view across an `await`."""
        return self._objects.values()

    def keys(self) -> KeysView[str]:
        """Return a live view of the keys of all objects. Do not keep the view across an `await`."""
        return self._objects.keys()

    def __len__(self) -> int:
        return len(self._objects)

    def __contains__(self, key: str) -> bool:
        return key in self._objects

    def resource_version(self, key: str) -> str | None:
        """Return the newest known resourceVersion of the object with this key, for use as the precondition of a write.

        The result can be newer than the version in the stored object. That happens when an update changed only fields
        that the struct does not declare.
        """
        if key not in self._objects:
            return None
        version = self._versions.get(key, 0)
        return str(version) if version else self._objects[key].metadata.resource_version

    def version_of(self, item: T) -> str:
        """Return the resourceVersion to use as the precondition of a write that is based on `item`.

        The result can be newer than `item.metadata.resource_version`. When an update changes only fields that the
        struct does not declare, the store keeps `item` and just remembers the new resourceVersion.
        """
        key = item.metadata.key
        newest = self.resource_version(key) if self._objects.get(key) is item else None
        return newest or item.metadata.resource_version

    def add_index(self, name: str, function: Callable[[T], Iterable[str]]) -> None:
        """Add an index that lists each object under the values that `function` returns for the object.

        `function` must be pure. Add all indexes before the first object is stored.

        Raises:
            ValueError: the store already has objects, or an index of that name.
        """
        if self._objects or name in self._indexes:
            raise ValueError(f"cannot add index {name!r} to {self.name}: the name is taken, or the store is not empty")
        self._indexes[name] = Index(function)

    def by_index(self, name: str, value: str) -> tuple[T, ...]:
        """Return the objects that the index `name` lists under `value`, sorted by key.

        Repeated calls return the same tuple until its contents change.
        """
        return self._indexes[name].bucket(value, self._objects)

    def index_values(self, name: str) -> Collection[str]:
        """Return a live view of the values in this index that have at least one object."""
        return self._indexes[name].values()

    def subscribe(self, handler: Callable[[Change[T]], None]) -> None:
        """Call `handler` for each future change, after objects and indexes are updated. Past changes are not replayed.

        An exception from a handler is logged and stops neither the other handlers nor the watch (trap 17).
        """
        self._handlers.append(handler)

    # --- responses ------------------------------------------------------------------------------------------

    def observe(self, raw: bytes) -> T:
        """Cache an object that the API server returned from a write or a direct read, unless the cached one is newer.

        Return the decoded object. If the cached object is equal, return the cached instance instead. An object that no
        longer matches the store's namespace and selectors is removed without waiting for the watch (trap 37).

        Raises:
            msgspec.DecodeError: the response does not match the store's type.
        """
        item = self._decoder.decode(raw)
        metadata = item.metadata
        version = _number(metadata.resource_version)
        if self._scope is not None and not self._scope(metadata):
            self._leave(metadata.key, metadata.uid, version)
            return item
        if metadata.key not in self._objects and 0 < version <= self._version:
            # The watch has passed this version and the object is not stored, so it has been deleted since.
            return item
        self._notify(self._accept(metadata.key, item, version))
        held = self._objects.get(metadata.key)
        return held if held is not None and held is not item and self._same(held, item) else item

    def observe_deleted(self, key: str, uid: str) -> None:
        """Remove an object after a DELETE request, or after a read from the API server found nothing.

        A response that arrives late cannot restore the object. An object with the same name but another UID is kept.
        """
        self._tombstones.bury(uid, None)
        held = self._objects.get(key)
        if held is not None and held.metadata.uid == uid:
            self._notify(self._set(key, None))

    # --- the watch ------------------------------------------------------------------------------------------

    def apply(self, item: T) -> None:
        """Store the object from a watch event, unless a newer version is cached or the object was deleted."""
        metadata = item.metadata
        version = _number(metadata.resource_version)
        self._version = max(self._version, version)
        key = metadata.key
        if not version or version != self._versions.get(key):  # else a write's response arrived first
            self._notify(self._accept(key, item, version))

    def remove(self, key: str, uid: str, resource_version: str) -> None:
        """Remove the object with this UID, because it was deleted or stopped matching the selectors.

        `resource_version` is the version at which that happened.
        """
        version = _number(resource_version)
        self._version = max(self._version, version)
        self._leave(key, uid, version)

    def touch(self, key: str, resource_version: str) -> None:
        """Record the newer resourceVersion of an object that cannot be decoded. Keep its last readable content."""
        if key in self._objects:
            self._versions[key] = max(self._versions.get(key, 0), _number(resource_version))

    def replace(self, items: Mapping[str, T], resource_version: str, *, unreadable: Collection[str] = ()) -> None:
        """Atomically store a complete list (trap 7) and remove the objects that are not in the list (traps 5, 6).

        An object that is missing from the list is still kept if `observe` has stored a version newer than the list.

        A list that is older than a previous list or event means that the cluster was restored from a backup. Such a
        list replaces all stored objects.
        """
        version = _number(resource_version)
        if version < self._version:
            _logger.warning(
                "%s: the API server's resourceVersion went back to %d from %d; assuming a restore from backup",
                self.name,
                version,
                self._version,
            )
            self._tombstones.clear()
            self._versions.clear()
        self._version = version
        changes: list[Change[T]] = []
        for key, held in list(self._objects.items()):
            if key not in items and key not in unreadable and self._versions.get(key, 0) <= version:
                self._tombstones.bury(held.metadata.uid, version or None)
                changes += self._set(key, None)
        for key, item in items.items():
            changes += self._accept(key, item, _number(item.metadata.resource_version))
        self._notify(changes)
        self.synced = True

    def clear(self) -> None:
        """Remove all objects and mark the store unsynced.

        The objects are not remembered as deleted, so the next list can add them again.
        """
        self.synced = False
        self._notify([change for key in list(self._objects) for change in self._set(key, None)])

    # --- internals ------------------------------------------------------------------------------------------

    def _leave(self, key: str, uid: str, version: int) -> None:
        self._tombstones.bury(uid, version or None)
        held = self._objects.get(key)
        if held is None or held.metadata.uid != uid:
            return
        if not version or self._versions.get(key, 0) <= version:
            self._notify(self._set(key, None))

    def _accept(self, key: str, item: T, version: int) -> list[Change[T]]:
        if self._tombstones.refuses(item.metadata.uid, version):
            return []
        held = self._objects.get(key)
        if held is None:
            self._versions[key] = version
            return self._set(key, item)
        known = self._versions.get(key, 0)
        if version and version < known:
            return []
        if held.metadata.uid != item.metadata.uid:
            if version and version == known:
                return []
            self._tombstones.bury(held.metadata.uid, None)
            changes = self._set(key, None)
            self._versions[key] = version
            return changes + self._set(key, item)
        self._versions[key] = version
        # Keep the old instance, so that results cached by identity stay valid.
        return [] if self._same(held, item) else self._set(key, item)

    def _set(self, key: str, item: T | None) -> list[Change[T]]:
        held = self._objects.get(key)
        if item is None:
            if held is None:
                return []
            del self._objects[key]
            self._versions.pop(key, None)
        else:
            self._objects[key] = item
        for index in self._indexes.values():
            index.move(key, held, item)
        self.version += 1
        return [Change(held, item)]

    def _notify(self, changes: list[Change[T]]) -> None:
        for change in changes:
            for handler in self._handlers:
                try:
                    handler(change)
                except Exception:
                    _logger.exception(
                        "a change handler of the %s cache failed; calling the remaining handlers", self.name
                    )


def _number(resource_version: str) -> int:
    """Parse a resourceVersion as an integer. A non-numeric version becomes 0, so it counts as the oldest."""
    return int(resource_version) if resource_version.isascii() and resource_version.isdigit() else 0
