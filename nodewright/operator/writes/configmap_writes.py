"""Writes ConfigMaps. A ConfigMap is written before the Job that mounts it (LIF-12)."""

import logging
from collections.abc import Mapping
from typing import Any

import anyio
import msgspec

from controller_runtime.cache import Store
from controller_runtime.clock import Clock
from controller_runtime.transport import Absent, AlreadyExists, PatchType
from nodewright.api import keys
from nodewright.model.node_plan import ConfigMapDelete, ConfigMapWrite
from nodewright.model.objects import ConfigMap, owner_uid
from nodewright.model.retries import REFUSED
from nodewright.model.snapshot import ALREADY_EXISTS, CR
from nodewright.model.write_key import configmap_key
from nodewright.operator.caches import api_resources
from nodewright.operator.caches.informers import Stores
from nodewright.operator.writes.observed_writes import Cluster, StaleCache, Target, is_refusal
from nodewright.operator.writes.write_memory import Tally, WriteMemory

_log = logging.getLogger(__name__)


class WriteRefused(Exception):  # noqa: N818 - an outcome for the caller, not an error
    """The API server rejected a ConfigMap write.

    The write is retried in `after` seconds. `first` is true if this write had not been rejected before.
    """

    def __init__(self, text: str, after: float, *, first: bool = False) -> None:
        super().__init__(text)
        self.after = after
        self.first = first


class ConfigMapWrites:
    """Creates, updates and deletes ConfigMaps of packages and of nodes."""

    def __init__(self, cluster: Cluster, stores: Stores, clock: Clock) -> None:
        self._cluster = cluster
        self._stores = stores
        self._clock = clock

    async def write(self, cr: CR, write: ConfigMapWrite, memory: WriteMemory, tally: Tally) -> None:
        """Create or update a ConfigMap.

        Raises:
            WriteRefused: the write was rejected, now or recently. `Snapshot.refused` has the reason. A ConfigMap
                of another owner is never modified (CON-16).
            StaleCache: a different object has the ConfigMap's name.
            ApiError, TransportError: the server failed or did not respond.
        """
        held = configmap_key(write.name)
        wait = memory.answers.wait(held, anyio.current_time())
        if wait > 0:
            raise WriteRefused(f"ConfigMap {write.name} was rejected", wait)
        tally.writes += 1
        try:
            if write.current is None:
                await self._create(cr, write)
            else:
                target = self._target(write.name, write.current.metadata.labels, write.current.metadata.uid)
                await self._cluster.patch(target, _update(write.current, write.body), PatchType.MERGE)
        except AlreadyExists as error:
            raise self._refused_write(cr, write, memory, text=error.message, reason=ALREADY_EXISTS) from error
        except Exception as error:
            if not is_refusal(error):
                raise
            text, reason = getattr(error, "message", str(error)), getattr(error, "reason", "")
            raise self._refused_write(cr, write, memory, text=text, reason=reason) from error
        memory.answers.accepted(held)

    async def _create(self, cr: CR, write: ConfigMapWrite) -> None:
        target = self._target(write.name, write.body["metadata"]["labels"])
        before = target.store.get(target.key)
        try:
            await self._cluster.create(target, write.body)
        except AlreadyExists as error:
            found = await self._cluster.refresh(target)
            if found is not None and found is not before and owner_uid(found.metadata) == cr.meta.uid:
                # An earlier create lost its response. The next reconcile checks the content.
                raise StaleCache(str(error)) from error
            if found is not None or not await self._take_back(cr, write, target):
                raise

    async def _take_back(self, cr: CR, write: ConfigMapWrite, target: Target[Any]) -> bool:
        """Restore the label of a ConfigMap that this NodeWright owns. Without the label, the watch does not see it.

        Return False if the ConfigMap has another owner.
        """
        try:
            raw = await self._cluster.client.get(target.resource, target.name, namespace=target.namespace)
        except Absent as error:
            raise StaleCache(str(error)) from error
        current = msgspec.json.decode(raw, type=ConfigMap)
        if owner_uid(current.metadata) != cr.meta.uid:
            return False
        own = self._target(write.name, write.body["metadata"]["labels"], current.metadata.uid)
        await self._cluster.patch(own, _update(current, write.body), PatchType.MERGE)
        return True

    async def delete(self, delete: ConfigMapDelete, tally: Tally) -> None:
        """Delete an unused ConfigMap, with its UID as a precondition."""
        meta = delete.current.metadata
        if meta.deletion_timestamp is not None:
            return
        tally.writes += 1
        await self._cluster.delete(self._target(meta.name, meta.labels, meta.uid))

    def _target(self, name: str, labels: Mapping[str, str], uid: str = "") -> Target[Any]:
        of_node = keys.NODE_META_LABEL in labels
        store: Store[Any] = self._stores.metadata if of_node else self._stores.configmaps
        label = keys.NODE_META_LABEL if of_node else keys.LABEL_NAME
        return Target(api_resources.CONFIG_MAP, store, name, uid, self._stores.namespace, label)

    def _refused_write(
        self, cr: CR, write: ConfigMapWrite, memory: WriteMemory, *, text: str, reason: str
    ) -> WriteRefused:
        held = configmap_key(write.name)
        _log.warning("%s was rejected: %s", held, text, extra={"cr": cr.name, "package": write.package})
        now, monotonic = self._clock.now().timestamp(), anyio.current_time()
        after = memory.answers.refuse(held, text=text, reason=reason, now=now, monotonic=monotonic, pace=REFUSED)
        return WriteRefused(text, after, first=memory.answers.count(held) == 1)


def _update(current: ConfigMap, body: Mapping[str, Any]) -> dict[str, Any]:
    """Return a merge patch that replaces the data, sets our labels and annotations, and adds a missing owner."""
    metadata = {"uid": current.metadata.uid}
    if not current.metadata.owner_references and "ownerReferences" in body["metadata"]:
        metadata["ownerReferences"] = body["metadata"]["ownerReferences"]
        metadata["resourceVersion"] = current.metadata.resource_version  # fail if another owner adopts it first
    metadata |= {key: body["metadata"][key] for key in ("labels", "annotations") if key in body["metadata"]}
    gone: dict[str, str | None] = dict.fromkeys(current.data.keys() - body["data"].keys())
    return {"metadata": metadata, "data": {**gone, **body["data"]}}
