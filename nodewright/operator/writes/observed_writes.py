"""Makes single API writes and puts each response into the cache immediately (traps 35, 36).

The other modules of this package write through this module. If a rejection shows that the cache is stale, the cached
object is refreshed from the API server and `StaleCache` is raised, so that the NodeWright is planned again from current
state. All other errors are passed to the caller.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Generic, Literal, TypeVar

import msgspec

from controller_runtime.cache import KubeObject, Store
from controller_runtime.transport import ApiError, Client, Conflict, NotFound, NotServed, PatchType, Resource
from controller_runtime.watch import nesting

T = TypeVar("T", bound=KubeObject)

Propagation = Literal["Background", "Foreground"]


class StaleCache(Exception):  # noqa: N818 - not an error: the reason to plan again
    """The cache was out of date; it has been refreshed."""


class Target(msgspec.Struct, Generic[T], frozen=True):
    """The object to write, and the store that caches it. `label` is the label that the store's watch selects on."""

    resource: Resource
    store: Store[T]
    name: str
    uid: str = ""
    namespace: str | None = None
    label: str | None = None

    @property
    def key(self) -> str:
        """The object's key in the store."""
        return f"{self.namespace}/{self.name}" if self.namespace else self.name

    @property
    def resource_version(self) -> str | None:
        """The object's newest known resource version, for use as a precondition."""
        return self.store.resource_version(self.key)


class _Meta(msgspec.Struct, frozen=True):
    labels: dict[str, str] = {}


class _Head(msgspec.Struct, frozen=True):
    kind: str = ""
    metadata: _Meta = _Meta()


_head = msgspec.json.Decoder(_Head)


def _head_of(raw: bytes) -> _Head:
    try:
        return _head.decode(raw)
    except RecursionError:  # the object is nested too deeply (LIF-4b)
        return _head.decode(nesting.shortened(raw))


def is_refusal(error: Exception) -> bool:
    """Whether the server rejected the request itself, so that an immediate retry is pointless (JOB-15a)."""
    if not isinstance(error, ApiError) or isinstance(error, NotServed):
        return False
    return 400 <= error.status < 500 and error.status not in (401, 408, 409, 429)


class Cluster:
    """Wraps the client, and applies its responses to the stores."""

    def __init__(self, client: Client) -> None:
        self.client = client

    async def create(self, target: Target[T], body: Mapping[str, Any]) -> T:
        """Create the object and store the response.

        Raises:
            ApiError, TransportError: from the client; the store is unchanged.
        """
        return target.store.observe(await self.client.create(target.resource, body, namespace=target.namespace))

    async def patch(
        self,
        target: Target[T],
        body: Mapping[str, Any] | Sequence[Any] | bytes,
        patch_type: PatchType,
        *,
        subresource: str | None = None,
    ) -> T:
        """Patch the object and store the response.

        Raises:
            StaleCache: the object is gone, or its UID or resourceVersion has changed. The cache was refreshed.
            ApiError, TransportError: anything else.
        """
        try:
            raw = await self.client.patch(
                target.resource, target.name, body, patch_type, namespace=target.namespace, subresource=subresource
            )
        except NotFound as error:
            target.store.observe_deleted(target.key, target.uid)
            raise StaleCache(str(error)) from error
        except Conflict as error:
            await self.refresh(target)
            raise StaleCache(str(error)) from error
        return target.store.observe(raw)

    async def delete(
        self, target: Target[T], *, resource_version: str | None = None, propagation: Propagation | None = None
    ) -> None:
        """Delete the object if its UID (and version) still match. An object that is already gone counts as deleted.

        Raises:
            StaleCache: the object changed concurrently. The cache was refreshed.
            ApiError, TransportError: anything else.
        """
        try:
            raw = await self.client.delete(
                target.resource,
                target.name,
                namespace=target.namespace,
                uid=target.uid,
                resource_version=resource_version,
                propagation=propagation,
            )
        except NotFound:
            target.store.observe_deleted(target.key, target.uid)
            return
        except Conflict as error:
            await self.refresh(target)
            raise StaleCache(str(error)) from error
        if _head_of(raw).kind == "Status":
            target.store.observe_deleted(target.key, target.uid)
        else:
            target.store.observe(raw)

    async def refresh(self, target: Target[T]) -> T | None:
        """Read the object from the API server and update the cache.

        Return None if the object does not exist, or lacks the label that the watch selects on.
        """
        # Take the UID before the request: meanwhile the watch may deliver a new object with the same name.
        held = target.store.get(target.key)
        uid = target.uid if held is None else held.metadata.uid
        try:
            raw = await self.client.get(target.resource, target.name, namespace=target.namespace)
        except NotFound:
            target.store.observe_deleted(target.key, uid)
            return None
        # An object outside the scope gets no more events, so it would stay in the store forever.
        if target.label is not None and target.label not in _head_of(raw).metadata.labels:
            target.store.observe_deleted(target.key, uid)
            return None
        return target.store.observe(raw)
