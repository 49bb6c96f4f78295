"""The informer, which keeps a `Store` up to date with the objects of one kind.

A `Reflector` does the listing and watching. The informer restarts the reflector if it fails.
"""

import asyncio
import logging
import random
from collections import Counter
from typing import Generic, TypeVar

import msgspec

from controller_runtime.cache.decoding import ObjectDecoder, Undecodable
from controller_runtime.cache.objects import KubeObject
from controller_runtime.cache.scope import scope
from controller_runtime.cache.store import Store
from controller_runtime.clock import Clock, SystemClock
from controller_runtime.transport import Resource
from controller_runtime.watch import Reflector, WatchClient
from controller_runtime.watch.backoff import WatchBackoff
from controller_runtime.watch.machine import Fault

_logger = logging.getLogger(__name__)

T = TypeVar("T", bound=KubeObject)


class Informer(Generic[T]):
    """Lists and watches one resource, and keeps the objects in `store` up to date while `run` is running.

    The last known objects stay readable while the API server is unreachable.

    If `optional` is true, a resource that is not installed is logged at debug level instead of as a warning. If
    `gather` is true, events that arrive in quick succession are processed together, a few milliseconds late.
    """

    def __init__(
        self,
        client: WatchClient,
        resource: Resource,
        type_: type[T],
        *,
        namespace: str | None = None,
        label_selector: str | None = None,
        field_selector: str | None = None,
        clock: Clock | None = None,
        rng: random.Random | None = None,
        streaming: bool = True,
        optional: bool = False,
        gather: bool = True,
    ) -> None:
        self.resource = resource
        self.counts: Counter[str] = Counter()
        """Counters for metrics: `list`, `watch`, `event`, `bookmark`, `undecodable`, `restart`, and each `Fault`."""
        self._client = client
        self._namespace = namespace
        self._label_selector = label_selector
        self._field_selector = field_selector
        self._clock: Clock = clock or SystemClock()
        self._rng = rng or random.Random()
        self._streaming = streaming
        self._optional = optional
        self._gather = gather
        self.store: Store[T] = Store(
            type_, clock=self._clock, name=str(resource), scope=scope(namespace, label_selector, field_selector)
        )
        self._sink = _Sink(self.store, type_, self.counts)
        self._reflector: Reflector[T | Undecodable] | None = None
        self._started = self._clock.monotonic()

    @property
    def last_progress(self) -> float:
        """The monotonic time of the server's last message, or of the informer's creation if no message has arrived."""
        return self._reflector.last_progress if self._reflector is not None else self._started

    @property
    def quarantined(self) -> frozenset[str]:
        """The keys (`name` or `namespace/name`) of the objects whose newest version cannot be decoded (trap 50).

        The store keeps the last readable version of such an object, if there was one.
        """
        return frozenset(self._sink.unreadable)

    async def wait_synced(self) -> None:
        """Wait until the first complete list is stored and every handler has been called for its objects (trap 47)."""
        await self._sink.synced.wait()

    def forget(self) -> None:
        """Empty the store and mark it unsynced, because the API server no longer serves the resource.

        Do not call this method while `run` is running.
        """
        self._sink.synced.clear()
        self._sink.unreadable = set()
        self.store.clear()

    async def run(self) -> None:
        """Keep the store up to date until cancelled.

        If the reflector fails unexpectedly, log the error and start a new one with a full list.
        """
        backoff = WatchBackoff(clock=self._clock, rng=self._rng)
        while True:
            last = self.last_progress
            self._reflector = Reflector(
                self._client,
                self.resource,
                self._sink,
                namespace=self._namespace,
                label_selector=self._label_selector,
                field_selector=self._field_selector,
                clock=self._clock,
                rng=self._rng,
                streaming=self._streaming,
                optional=self._optional,
                gather=self._gather,
                counts=self.counts,
            )
            self._reflector.last_progress = last
            try:
                await self._reflector.run()
            except Exception:
                _logger.exception("the watch of %s failed unexpectedly; restarting it with a full list", self.resource)
                self.counts["restart"] += 1
                self._sink.discard()
                await self._clock.sleep(backoff.delay(Fault.OTHER))


class _Sink(Generic[T]):
    """Receives objects from the reflector, decodes them and updates the store.

    The objects of a new list are kept outside the store until that list is complete.
    """

    def __init__(self, store: Store[T], type_: type[T], counts: Counter[str]) -> None:
        self.synced = asyncio.Event()
        self.unreadable: set[str] = set()
        self._store = store
        self._decoder = ObjectDecoder(type_)
        self._counts = counts
        self._staged: dict[str, T] = {}
        self._staged_unreadable: set[str] = set()

    def decode(self, raw: bytes | msgspec.Raw) -> T | Undecodable | None:
        try:
            item = self._decoder.decode_or_quarantine(raw)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            self._counts["undecodable"] += 1
            _logger.warning("%s: skipping an object without readable metadata: %s", self._store.name, error)
            return None
        if isinstance(item, Undecodable):
            self._counts["undecodable"] += 1
            key = item.metadata.key
            if key not in self.unreadable:
                _logger.warning(
                    "%s %s cannot be read; keeping its last readable version: %s", self._store.name, key, item.error
                )
        return item

    def begin(self) -> None:
        self.discard()

    def discard(self) -> None:
        self._staged = {}
        self._staged_unreadable = set()

    def stage(self, kind: str, item: T | Undecodable) -> None:
        key = item.metadata.key
        self._staged.pop(key, None)
        self._staged_unreadable.discard(key)
        if kind == "DELETED":
            return
        if isinstance(item, Undecodable):
            self._staged_unreadable.add(key)
        else:
            self._staged[key] = item

    def commit(self, resource_version: str) -> None:
        staged, self.unreadable = self._staged, self._staged_unreadable
        self.discard()
        self._store.replace(staged, resource_version, unreadable=self.unreadable)
        self.synced.set()

    def apply(self, kind: str, item: T | Undecodable) -> None:
        metadata = item.metadata
        if kind == "DELETED":
            self.unreadable.discard(metadata.key)
            self._store.remove(metadata.key, metadata.uid, metadata.resource_version)
        elif isinstance(item, Undecodable):
            self.unreadable.add(metadata.key)
            self._store.touch(metadata.key, metadata.resource_version)
        else:
            self.unreadable.discard(metadata.key)
            self._store.apply(item)
