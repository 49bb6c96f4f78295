"""The write requests of the controllers.

Each response is put into the informer's cache, so a controller sees its own writes immediately. The real controllers
use a mechanism called expectations for the same purpose.
"""

from collections.abc import Mapping
from typing import Any, Literal, TypeVar

import msgspec

from controller_runtime.cache import KubeObject, ObjectMeta, Store
from controller_runtime.queue import Backoff
from controller_runtime.transport import ApiError, Client, Conflict, NotFound, PatchType, Resource, TransportError

T = TypeVar("T", bound=KubeObject)
Propagation = Literal["Background", "Foreground", "Orphan"]
LIFE: tuple[type[Exception], ...] = (ApiError, TransportError)
"""The errors that are expected in normal operation. A sync that raises one is retried."""


class _Answer(msgspec.Struct):
    kind: str = ""
    metadata: ObjectMeta = ObjectMeta()


class Requests:
    """Sends writes and puts each response into the informer's cache.

    Raises ApiError and TransportError like the client.
    """

    def __init__(self, client: Client) -> None:
        self.client = client

    async def delete(
        self,
        resource: Resource,
        store: Store[T],
        meta: ObjectMeta,
        *,
        resource_version: str | None = None,
        propagation: Propagation | None = None,
        grace_period_seconds: int | None = None,
    ) -> None:
        """Delete the object with this UID.

        It is not an error if the object is gone, or was replaced by another object with the same name. Raises Conflict
        only if `resource_version` was given and the object has changed.
        """
        try:
            raw = await self.client.delete(
                resource,
                meta.name,
                namespace=meta.namespace or None,
                uid=meta.uid,
                resource_version=resource_version,
                propagation=propagation,
                grace_period_seconds=grace_period_seconds,
            )
        except NotFound:
            store.observe_deleted(meta.key, meta.uid)
            return
        except Conflict:
            if resource_version is not None:
                raise
            store.observe_deleted(meta.key, meta.uid)
            return
        answer = msgspec.json.decode(raw, type=_Answer)
        if answer.kind == "Status":
            store.observe_deleted(meta.key, meta.uid)
        elif answer.metadata.deletion_timestamp is not None and grace_period_seconds != 0:
            store.observe(raw)

    async def patch(
        self,
        resource: Resource,
        store: Store[T],
        meta: ObjectMeta,
        body: Mapping[str, Any],
        patch_type: PatchType,
        *,
        subresource: str | None = None,
    ) -> T | None:
        """Patch the object. If the object is gone, remove it from the informer's cache and return None.

        Raises Conflict if the UID or resourceVersion in `body` does not match the object.
        """
        try:
            raw = await self.client.patch(
                resource, meta.name, body, patch_type, namespace=meta.namespace or None, subresource=subresource
            )
        except NotFound:
            store.observe_deleted(meta.key, meta.uid)
            return None
        answer = msgspec.json.decode(raw, type=_Answer)
        if answer.metadata.deletion_timestamp is not None and not answer.metadata.finalizers:
            return None  # that may have been the last finalizer; the watch shows whether it is gone
        return store.observe(raw)


def version_of(raw: bytes) -> str:
    """Return the resourceVersion in a response, for use as the precondition of the next write."""
    return msgspec.json.decode(raw, type=_Answer).metadata.resource_version


def retry_backoff(base: float, cap: float = 60.0) -> Backoff:
    """Return an exponential backoff without jitter, so that simulations are reproducible."""
    return Backoff(base=base, cap=cap, jitter=0.0)
