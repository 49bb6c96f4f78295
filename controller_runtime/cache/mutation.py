"""Detects code that modifies cached objects, which all readers share (trap 38).

Structs are frozen, but the dicts in them (labels, annotations) are not. Use this module only for tests and debugging,
because it encodes an object at each change.
"""

from typing import Generic, TypeVar

import msgspec

from controller_runtime.cache.objects import KubeObject
from controller_runtime.cache.store import Change, Store

T = TypeVar("T", bound=KubeObject)


class MutationDetector(Generic[T]):
    """Keeps a copy of each object as it enters a store, so that `mutated` can find objects that were modified later."""

    def __init__(self, store: Store[T]) -> None:
        self._store = store
        self._as_it_came = {item.metadata.key: msgspec.json.encode(item) for item in store.values()}
        store.subscribe(self._note)

    def mutated(self) -> list[str]:
        """Return the keys of the cached objects that were modified in place, in sorted order."""
        return sorted(
            item.metadata.key
            for item in self._store.values()
            if self._as_it_came[item.metadata.key] != msgspec.json.encode(item)
        )

    def _note(self, change: Change[T]) -> None:
        if change.new is not None:
            self._as_it_came[change.new.metadata.key] = msgspec.json.encode(change.new)
        elif change.old is not None:
            self._as_it_came.pop(change.old.metadata.key, None)
