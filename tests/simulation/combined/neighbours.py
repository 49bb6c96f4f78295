"""Other controllers as events. Each acts as its own documentation says, and knows nothing of the operator."""

import asyncio
import math
from typing import TYPE_CHECKING

from nodewright.operator.caches.api_resources import CONTROLLER_REVISION
from tests.simulation.combined.events import _ends, event, node_dies, operator_killed
from tests.simulation.combined.judge.record import NEVER, Host
from tests.simulation.combined.scenario import MAIN, NEIGHBOURS
from tests.simulation.hand import CONFIGMAPS, JOBS, NODEWRIGHTS
from tests.simulation.operators import NAMESPACE

if TYPE_CHECKING:
    from tests.simulation.combined.world import CombinedWorld as World


def _give_notice(world: "World", host: Host, key: str) -> None:
    is_untouched = not host.disturbances and not host.ailments and not host.is_off
    host.was_sound_at_notice = is_untouched and world.record.known(host.active_at, after=30)
    world.disturb(host, "notice")
    taints = world.hand.ask("GET", f"/api/v1/nodes/{host.name}")["spec"].get("taints") or []
    world.hand.node(host.name, {"spec": {"taints": [*taints, {"key": key, "effect": "NoSchedule"}]}})


def _staying(world: "World") -> list[Host]:
    return [each for each in world.record.nodes() if not each.being_removed]


async def _runs_steadily(host: Host) -> None:
    while (host.is_off or not host.ready) and host.gone_at is None and not host.disturbances:  # noqa: ASYNC110
        await asyncio.sleep(1)


@event
async def spot_reclaim(world: "World", host: Host, seconds: float) -> None:
    """The termination handler on the node taints it. Two minutes later it stops, and then its Node is deleted."""
    await _runs_steadily(host)
    if len(_staying(world)) < 3 or host not in _staying(world):
        return
    _give_notice(world, host, "aws-node-termination-handler/spot-itn")
    host.was_sound_at_notice |= host.serves_apart_from_notice and not world.scenario.harm and not host.ailments
    await asyncio.sleep(120)
    await node_dies(world, host, math.inf)
    if await _ends(world, 60, "is deleted by the cloud controller", host):
        await world.kubelets.delete_node(host.name)


@event
async def empty_nodes_removed(world: "World", host: Host, seconds: float) -> None:
    """Cluster Autoscaler removes the changed nodes that a drain has emptied, unless they are protected."""
    protected = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
    empty = [each for each in _staying(world) if each.serves and each.cordoned_at > NEVER]
    chosen = [each for each in empty if protected not in each.node.metadata.annotations][: len(_staying(world)) - 2]
    for each in chosen if len(_staying(world)) > 2 else ():
        _give_notice(world, each, "ToBeDeletedByClusterAutoscaler")
    for each in chosen:
        if each.being_removed and await _ends(world, 20, "is removed by the autoscaler", each):
            await world.kubelets.delete_node(each.name)


async def _hold(world: "World", host: Host) -> bool:
    if "neighbours" not in world.record.policies:
        world.set_policy("neighbours", NEIGHBOURS)
        await asyncio.sleep(0.2)
    if host.gone_at is not None or host.held_since is not None:
        return False
    world.disturb(host, "hold")
    host.held_since = world.record.now
    return True


@event
async def quarantine(world: "World", host: Host, seconds: float) -> None:
    """NVSentinel annotates and cordons the node, and undoes both when the node has been repaired."""
    if not await _hold(world, host):
        return
    world.hand.node(
        host.name, {"metadata": {"annotations": {"quarantineHealthEvent": "[]"}}, "spec": {"unschedulable": True}}
    )
    if await _ends(world, seconds, "leaves its quarantine", host, always=True):
        host.held_since = None
        world.hand.node(
            host.name, {"metadata": {"annotations": {"quarantineHealthEvent": None}}, "spec": {"unschedulable": None}}
        )


@event
async def driver_upgrade(world: "World", host: Host, seconds: float) -> None:
    """The GPU operator shows its work in a label."""
    if not await _hold(world, host):
        return
    world.hand.label(host.name, **{"nvidia.com/gpu-driver-upgrade-state": "pod-restart-required"})
    if await _ends(world, seconds, "has its new driver", host, always=True):
        host.held_since = None
        world.hand.label(host.name, **{"nvidia.com/gpu-driver-upgrade-state": "upgrade-done"})


@event
async def forced_sync(world: "World", host: Host, seconds: float) -> None:
    """A GitOps tool deletes the NodeWright, waits until it is gone, and creates it again."""
    if (rollout := world.record.rollouts.get(MAIN)) is None or rollout.deleting:
        return
    world.hand.delete_cr(MAIN)
    for _ in range(600):
        await asyncio.sleep(1)
        if MAIN not in world.record.rollouts:
            world.act("the NodeWright is created again")
            world.claims.recreated(MAIN)
            world.hand.create_cr(MAIN, rollout.manifest)
            return


@event
async def restore(world: "World", host: Host, seconds: float) -> None:
    """Velero restores the NodeWright's revisions and records without their owner."""
    for path in (CONTROLLER_REVISION.path(), CONFIGMAPS):
        for each in world.hand.ask("GET", path)["items"]:
            meta = each["metadata"]
            if any(owner["name"] == MAIN for owner in meta.get("ownerReferences", ())):
                kind = CONFIGMAPS if path == CONFIGMAPS else CONTROLLER_REVISION.path(namespace=meta["namespace"])
                world.hand.ask("PATCH", f"{kind}/{meta['name']}", {"metadata": {"ownerReferences": None}})
    await asyncio.sleep(120)
    rollout = world.record.rollouts.get(MAIN)
    if rollout is not None and not rollout.deleting and world.record.known(world.record.now - 120, after=10):
        stored = world.hand.ask("GET", CONTROLLER_REVISION.path())["items"]
        if orphans := [each["metadata"]["name"] for each in stored if not each["metadata"].get("ownerReferences")]:
            world.complain(f"OTH-4 orphans: {orphans} have not been adopted")


@event
async def lost_and_restored(world: "World", host: Host, seconds: float) -> None:
    """The NodeWright and all that it owns are lost while the operator is down.

    Velero restores it from a fresh backup: with a new UID, without its status and its Jobs, and without owners.
    """
    hand, record = world.hand, world.record
    if (rollout := record.rollouts.get(MAIN)) is None or rollout.deleting:
        return
    await operator_killed(world, host, 20)
    owned = [
        (path, each)
        for path in (CONFIGMAPS, CONTROLLER_REVISION.path(namespace=NAMESPACE), JOBS)
        for each in hand.ask("GET", path)["items"]
        if any(owner["name"] == MAIN for owner in each["metadata"].get("ownerReferences", ()))
    ]
    backup = [*(each for each in owned if each[0] != JOBS), (NODEWRIGHTS, hand.ask("GET", f"{NODEWRIGHTS}/{MAIN}"))]
    record.restoring.add(MAIN)
    hand.ask("PATCH", f"{NODEWRIGHTS}/{MAIN}", {"metadata": {"finalizers": None}})
    hand.delete_cr(MAIN)
    for path, each in owned:
        name = each["metadata"]["name"]
        hand.delete_job(name) if path == JOBS else hand.ask("DELETE", f"{path}/{name}")
    world.claims.recreated(MAIN)
    for path, each in backup:
        meta = {
            key: it for key, it in each["metadata"].items() if key in ("name", "labels", "annotations", "finalizers")
        }
        body = {key: it for key, it in each.items() if key != "status"} | {"metadata": meta}
        answer = hand.ask("POST", path, body, "application/json")
        assert answer["kind"] != "Status", answer
    record.restoring.discard(MAIN)
