"""Writes ControllerRevisions, and the annotations that start or end a rollback (RBK-1, RBK-3, RBK-7)."""

from typing import Final

import anyio
import msgspec

from controller_runtime.transport import AlreadyExists, PatchType, TransportError
from nodewright.api import keys
from nodewright.model.history_plan import HistoryPlan
from nodewright.model.revisions import Revision
from nodewright.model.snapshot import CR
from nodewright.operator.caches.api_resources import CONTROLLER_REVISION, NODEWRIGHT
from nodewright.operator.caches.informers import Stores
from nodewright.operator.writes.node_patch import map_operations
from nodewright.operator.writes.observed_writes import Cluster, StaleCache, Target

TIMEOUT: Final = 3.0
"""The longest time by which the history can delay a reconcile's other writes."""


class HistoryWrites:
    """Applies a `HistoryPlan`. Its methods raise what `Cluster` raises."""

    def __init__(self, cluster: Cluster, stores: Stores) -> None:
        self._cluster = cluster
        self._stores = stores

    async def store(self, plan: HistoryPlan) -> None:
        """Update, create and delete revisions."""
        with anyio.move_on_after(TIMEOUT) as scope:
            for revision, record in plan.updates:
                annotations = {keys.HISTORY: msgspec.json.encode(record).decode()}
                metadata = {"resourceVersion": self._stores.revisions.version_of(revision), "annotations": annotations}
                owner = {} if revision.metadata.owner_references else {"ownerReferences": [plan.owner]}
                await self._cluster.patch(self._target(revision), {"metadata": {**metadata, **owner}}, PatchType.MERGE)
            if plan.create:
                await self._create(plan.create)
            for revision in plan.deletes:
                await self._cluster.delete(self._target(revision))
        if scope.cancelled_caught:
            raise TransportError(f"no response within {TIMEOUT:g} s", sent=None)

    async def annotate(self, cr: CR, plan: HistoryPlan) -> None:
        """Change the annotations, unless the spec or these annotations have changed since the plan was made."""
        operations = [
            {"op": "test", "path": "/metadata/uid", "value": cr.meta.uid},
            {"op": "test", "path": "/metadata/generation", "value": cr.meta.generation},
            *map_operations("/metadata/annotations", cr.meta.annotations, plan.annotations),
        ]
        target = Target(NODEWRIGHT, self._stores.nodewrights, cr.name, cr.meta.uid)
        await self._cluster.patch(target, operations, PatchType.JSON)

    async def _create(self, body: bytes) -> None:
        try:
            created = await self._cluster.client.create(CONTROLLER_REVISION, body, namespace=self._stores.namespace)
        except AlreadyExists as error:
            await self._cluster.refresh(self._target(msgspec.json.decode(body, type=Revision)))
            raise StaleCache(str(error)) from error
        self._stores.revisions.observe(created)

    def _target(self, revision: Revision) -> Target[Revision]:
        meta, stores = revision.metadata, self._stores
        return Target(CONTROLLER_REVISION, stores.revisions, meta.name, meta.uid, stores.namespace, keys.LABEL_NAME)
