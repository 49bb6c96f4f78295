"""Adds and removes a NodeWright's finalizer (CHG-11). It patches only metadata, never the spec (CHG-12)."""

from typing import Final

import msgspec

from controller_runtime.transport import BadRequest, Invalid, PatchType
from nodewright.api import keys
from nodewright.model.objects import NodeWrightObject
from nodewright.operator.caches import api_resources
from nodewright.operator.caches.catch_up import items_of
from nodewright.operator.caches.informers import Stores
from nodewright.operator.writes.observed_writes import Cluster, StaleCache, Target
from nodewright.operator.writes.write_memory import Tally
from nodewright.words import shortened

_MOST_NODES: Final = 500


class CRWrites:
    """Adds and removes the finalizer."""

    def __init__(self, cluster: Cluster, stores: Stores) -> None:
        self._cluster = cluster
        self._stores = stores

    async def refresh(self, name: str) -> None:
        """Refresh the cached NodeWright from the API server.

        Raises ApiError or TransportError if the read fails. NotFound is not raised.
        """
        await self._cluster.refresh(Target(api_resources.NODEWRIGHT, self._stores.nodewrights, name))

    async def add_finalizer(self, source: NodeWrightObject, tally: Tally) -> None:
        """Add the operator's finalizer, keeping all other finalizers.

        Raises:
            StaleCache: the NodeWright changed concurrently or is gone.
            ApiError, TransportError: anything else.
        """
        present = self._present(source)
        if keys.FINALIZER not in present:
            await self._replace(source, present, (*present, keys.FINALIZER), tally)

    async def remove_finalizer(self, source: NodeWrightObject, tally: Tally) -> None:
        """Remove the operator's finalizer, keeping all other finalizers.

        Raises the same errors as `add_finalizer`. Also raises `StaleCache` if the Node cache was out of date.
        """
        if keys.FINALIZER in self._present(source):
            await self._confirm_left(source.metadata.name)
            present = self._present(source)
            wanted = tuple(each for each in present if each != keys.FINALIZER)
            await self._replace(source, present, wanted, tally)

    def _present(self, source: NodeWrightObject) -> tuple[str, ...]:
        """Return the current finalizers. Other controllers may have added some during the reconcile (CHG-12)."""
        held = self._stores.nodewrights.get(source.metadata.name)
        if held is None or held.metadata.uid != source.metadata.uid:
            raise StaleCache(f"NodeWright {source.metadata.name} is gone")
        return held.metadata.finalizers

    async def _confirm_left(self, cr: str) -> None:
        """List the nodes that have this NodeWright's status label, and raise `StaleCache` if the cache differs (LIF-2).

        A new leader's watch may lag behind the previous leader's writes. If the finalizer were removed on stale data,
        nothing would uncordon the NodeWright's nodes.
        """
        try:
            answer = await self._cluster.client.list(
                api_resources.NODE, label_selector=keys.status_key(cr), limit=_MOST_NODES
            )
        except BadRequest:
            return  # the name is not a valid label, so no node has it
        known = {node.metadata.name: node for node in self._stores.nodes.values()}
        news: list[str] = []
        for raw in items_of(answer):
            try:
                node = self._stores.nodes.observe(bytes(raw))
            except msgspec.DecodeError:
                continue  # keep its last readable version (trap 50)
            if known.get(node.metadata.name) is not node:
                news.append(node.metadata.name)
        if news:
            raise StaleCache(f"the cache was out of date for nodes of NodeWright {cr}: {shortened(news, 1)}")

    async def _replace(
        self, source: NodeWrightObject, present: tuple[str, ...], wanted: tuple[str, ...], tally: Tally
    ) -> None:
        """Replace the finalizers, provided that they still equal `present`.

        Concurrent changes to other fields do not make the patch fail.
        """
        meta = source.metadata
        target = Target(api_resources.NODEWRIGHT, self._stores.nodewrights, meta.name, meta.uid)
        body = [
            {"op": "test", "path": "/metadata/uid", "value": meta.uid},
            {"op": "test", "path": "/metadata/finalizers", "value": present or None},
            {"op": "add", "path": "/metadata/finalizers", "value": wanted},
        ]
        tally.writes += 1
        try:
            await self._cluster.patch(target, body, PatchType.JSON)
        except Invalid as error:
            live = await self._cluster.refresh(target)
            if live is None or live.metadata.uid != meta.uid or live.metadata.finalizers != present:
                raise StaleCache(str(error)) from error
            raise
