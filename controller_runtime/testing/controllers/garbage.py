"""The garbage collector, which implements background, foreground and orphan deletion using owner references.

The module `ownership` makes the decisions. If an owner is not in the informers' caches, it is read from the API server.
Each deletion has UID and resourceVersion preconditions, so a stale cache cannot cause the deletion of an object that
has changed.
"""

from collections.abc import Callable
from typing import Any

import msgspec

from controller_runtime.cache import Change, Store
from controller_runtime.controller import Controller, Request, Result
from controller_runtime.testing.controllers.ownership import FOREGROUND, ORPHAN, Fate, Graph, Item, State, fate
from controller_runtime.testing.controllers.requests import LIFE, Requests, retry_backoff
from controller_runtime.testing.controllers.settings import ControllerSettings
from controller_runtime.testing.controllers.shared_informers import SharedInformers
from controller_runtime.testing.controllers.views import BUDGET, JOB, LEASE, NODE, POD, Anything, Meta, Owner
from controller_runtime.transport import NotFound, PatchType, Resource

_REMEMBERED_ABSENT = 1000


class GarbageCollector:
    """Deletes objects whose owners are gone. Call `run` after the informers have synced.

    If a resource is not watched, its objects are never collected, and an owner of that kind is assumed to exist.
    """

    def __init__(self, requests: Requests, informers: SharedInformers, *, settings: ControllerSettings) -> None:
        self._requests = requests
        self._graph = Graph()
        self._absent: dict[str, None] = {}
        self._stores: dict[Resource, Store[Any]] = {
            POD: informers.pods,
            JOB: informers.jobs,
            NODE: informers.nodes,
            LEASE: informers.leases,
            BUDGET: informers.budgets,
            **informers.others,
        }
        self._resources = {(each.group, each.kind): each for each in self._stores}
        self._controller = Controller(
            "garbage", self._sync, concurrency=settings.concurrency, backoff=retry_backoff(0.1), expected_errors=LIFE
        )
        for resource, store in self._stores.items():
            store.subscribe(self._follow(resource))

    async def run(self) -> None:
        """Work until cancelled."""
        await self._controller.run()

    def _follow(self, resource: Resource) -> Callable[[Change[Any]], None]:
        def changed(change: Change[Any]) -> None:
            if change.new is not None:
                again = self._graph.put(Item(resource, change.new.metadata))
            else:
                assert change.old is not None
                again = self._graph.remove(change.old.metadata.uid)
            for uid in again:
                self._controller.queue.add(uid)

        return changed

    async def _sync(self, request: Request) -> Result:
        item = self._graph.items.get(request.key)
        if item is None:
            return Result()
        if item.orphans_dependents:
            await self._orphan(item)
        elif item.waits_for_dependents:
            await self._foreground(item)
        elif item.metadata.deletion_timestamp is None and item.owners:
            states = {owner.uid: await self._state(item, owner) for owner in item.owners}
            await self._apply(item, fate(item, states, self._graph.dependents(request.key)))
        return Result()

    async def _apply(self, item: Item, decided: Fate) -> None:
        if decided.drop:
            await self._patch(item, _owners([owner for owner in item.owners if owner.uid not in decided.drop]))
        if decided.unblock:
            free = [msgspec.structs.replace(owner, block_owner_deletion=False) for owner in item.owners]
            await self._patch(item, _owners(free))
            return  # the change requeues the object
        if decided.delete is not None:
            await self._requests.delete(
                item.resource,
                self._stores[item.resource],
                item.metadata,
                resource_version=self._version(item),
                propagation=decided.delete,  # type: ignore[arg-type]
            )

    async def _foreground(self, item: Item) -> None:
        blockers = self._graph.blockers(item.metadata.uid)
        if not blockers:
            await self._finalize(item, FOREGROUND)
        for blocker in blockers:
            if not blocker.waits_for_dependents:
                self._controller.queue.add(blocker.metadata.uid)

    async def _orphan(self, item: Item) -> None:
        uid = item.metadata.uid
        for child in self._graph.dependents(uid):
            await self._patch(child, _owners([owner for owner in child.owners if owner.uid != uid]))
        await self._finalize(item, ORPHAN)

    async def _finalize(self, item: Item, finalizer: str) -> None:
        left = [each for each in item.metadata.finalizers if each != finalizer]
        await self._patch(item, {"finalizers": left or None})

    async def _patch(self, item: Item, metadata: dict[str, Any]) -> None:
        body = {"metadata": {"uid": item.metadata.uid, "resourceVersion": self._version(item), **metadata}}
        store = self._stores[item.resource]
        await self._requests.patch(item.resource, store, item.metadata, body, PatchType.MERGE)

    def _version(self, item: Item) -> str | None:
        return self._stores[item.resource].resource_version(item.metadata.key)

    async def _state(self, item: Item, owner: Owner) -> State:
        known = self._graph.items.get(owner.uid)
        if known is not None:
            return State.WAITING if known.waits_for_dependents else State.SOLID
        if owner.uid in self._absent:
            return State.ABSENT
        resource = self._resources.get((owner.api_version.rpartition("/")[0], owner.kind))
        if resource is None:
            return State.SOLID
        namespace = item.metadata.namespace if resource.namespaced else None
        if resource.namespaced and not namespace:
            return State.SOLID  # no valid reference: left alone, as the real collector does
        live = await self._live(resource, owner.name, namespace)
        if live is None or live.uid != owner.uid:
            self._absent[owner.uid] = None
            if len(self._absent) > _REMEMBERED_ABSENT:
                del self._absent[next(iter(self._absent))]
            return State.ABSENT
        return State.WAITING if Item(resource, live).waits_for_dependents else State.SOLID

    async def _live(self, resource: Resource, name: str, namespace: str | None) -> Meta | None:
        try:
            raw = await self._requests.client.get(resource, name, namespace=namespace)
        except NotFound:
            return None
        return msgspec.json.decode(raw, type=Anything).metadata


def _owners(owners: list[Owner]) -> dict[str, Any]:
    """Return the metadata for a merge patch that sets the owner references.

    The patch has the complete list, because a merge patch replaces lists.
    """
    bodies = []
    for owner in owners:
        body: dict[str, Any] = {
            "apiVersion": owner.api_version,
            "kind": owner.kind,
            "name": owner.name,
            "uid": owner.uid,
        }
        if owner.controller:
            body["controller"] = True
        if owner.block_owner_deletion is not None:
            body["blockOwnerDeletion"] = owner.block_owner_deletion
        bodies.append(body)
    return {"ownerReferences": bodies or None}
