"""The situations of `capture` for releases that defer drains, repeat soaks, tolerate failures and install updates."""

import asyncio
import json

from tests.promises.capture import REBOOT, _load_with_health, draining, manifest, soaking

UPDATES = {
    "version": "1.0.0",
    "host": {"osUpdates": {"scope": "Security", "exclude": ["nvidia-*"]}},
    "interruptPolicy": "IfNeeded",
    "driftDetection": {"interval": "24h", "mode": "Repair"},
    **REBOOT,
}
PENDING = {"item": "osUpdates[linux-image]", "before": "6.1", "after": "6.2", "interrupt": True}


async def deferred(scene):
    """A PodDisruptionBudget has kept node-1 from draining. The other nodes are complete."""
    await draining(scene)
    scene.patch({"spec": {"drainConfig": {"timeout": "2m", "onTimeout": "Defer"}}})
    await scene.settle()


async def failing_in_soak(scene):
    """node-0 has failed its soak, and can still recover."""
    await soaking(scene)
    scene.set_gpus("node-0", 7)
    await scene.until_phase("node-0", "failed")
    await asyncio.sleep(5)


async def second_soak(scene):
    await failing_in_soak(scene)
    scene.set_gpus("node-0", 8)
    await scene.until_phase("node-0", "soaking")
    await asyncio.sleep(60)


async def vanished(scene):
    """node-1 was deleted during its reboot, after node-0 had passed. node-2 has begun."""
    _load_with_health(scene)
    await scene.until(node="node-1", event="reboot")
    await scene.cluster.kubelets.down("node-1", mark_unknown=True)
    await asyncio.sleep(60)
    await scene.cluster.kubelets.delete_node("node-1")
    await scene.until(node="node-2", container="tuning-apply")


async def tolerated(scene):
    """The pass of node-0 has earned the failure of node-1. node-2 has begun."""
    _load_with_health(scene, maxFailedPercent=100)
    await scene.until(node="node-1", container="tools-apply")
    scene.set_gpus("node-1", 7)
    await scene.until_phase("node-1", "failed")
    scene.patch({"spec": {"interruptionBudget": {"count": 2}}})
    await scene.until(node="node-2", container="tuning-apply")


async def updating(scene):
    """In the second round of updates, only node-1 has any."""
    spec = {"interruptionBudget": {"count": 1}, "health": {}, "packages": {"tuning": UPDATES}}
    scene.cluster.load({**manifest(), "spec": spec})
    await scene.settle()
    scene.rules(f"node=node-1,stage=inspect:fail=1,message={json.dumps({'result': 'differs', 'changes': [PENDING]})}")
    seen = len(scene.ledger)
    async with asyncio.timeout(2 * 86400):
        while not any(e.container == "tuning-config" for e in scene.ledger[seen:]):  # noqa: ASYNC110
            await asyncio.sleep(5)


SITUATIONS = (deferred, failing_in_soak, second_soak, vanished, tolerated, updating)
