"""The situations of `capture` for releases that have rollbacks, host packages and inspections."""

import asyncio
import json

import msgspec

from nodewright.api.nodewright import parse_nodewright_spec
from nodewright.model.objects import NodeWrightObject
from nodewright.model.revisions import Revision, packages_of
from nodewright.model.rollback import Request, annotations_for
from tests.promises.capture import CR, NODES, REBOOT, SOAK_SECONDS, edit, manifest

NEWER = edit(tuning={"version": "1.1.0"}, tools={"dependsOn": {"tuning": "1.1.0"}})
HOST = {
    "sysctls": {"vm.swappiness": 1},
    "files": [{"path": "/etc/motd", "content": "managed\n", "mode": "644"}],
    "lines": [{"path": "/etc/conf", "line": "a=1", "match": "^a="}],
    "kernelModules": [{"name": "dummy", "parameters": ["numdummies=2"]}],
    "sysfs": {"/sys/block/*/ahead": 512},
    "units": [{"name": "demo.service", "state": "Started", "dropins": [{"name": "a.conf", "content": "[Unit]\n"}]}],
    "osPackages": [{"name": "jq"}],
    "scripts": [{"name": "once", "apply": "true"}],
}
CHANGE = {"item": "sysctls[vm.swappiness]", "before": "60", "after": "1"}
DIFFERS = f"node=node-1,stage=inspect:fail=1,message={json.dumps({'result': 'differs', 'changes': [CHANGE]})}"


def roll_back(scene):
    """Request a rollback from revision 2 to revision 1, as the plugin does."""
    cr = scene.request("GET", "NodeWright", CR)
    (target,) = [json.dumps(each) for each in scene.items("ControllerRevision") if each["revision"] == 1]
    written = packages_of(parse_nodewright_spec(cr["spec"]))
    request = Request.of(2, written, msgspec.json.decode(target, type=Revision), time="", user="alice")
    meta = msgspec.json.decode(json.dumps(cr), type=NodeWrightObject).metadata
    scene.patch({"metadata": {"annotations": annotations_for(meta, request)}})


async def _complete_with_health(scene, **health):
    for node in NODES:
        scene.set_gpus(node, 8)
    checks = [{"name": "gpus", "allocatable": "nvidia.com/gpu"}]
    scene.cluster.load(manifest(**REBOOT))
    scene.patch({"spec": {"health": {"checks": checks, **health}}})
    await scene.settle()
    await scene.settle()


async def _until_started_again(scene, node):
    """Wait until a little after the node has begun a stage of version 1.0.0."""
    seen = len(scene.ledger)
    async with asyncio.timeout(3600):
        while not any(e.node == node and e.version == "1.0.0" for e in scene.ledger[seen:]):  # noqa: ASYNC110
            await asyncio.sleep(1)
    await asyncio.sleep(25)


async def two_revisions(scene):
    await _complete_with_health(scene)
    scene.patch(NEWER)
    await scene.settle()


async def rollback_unseen(scene):
    """The rollback is requested just as the operator stops."""
    await two_revisions(scene)
    roll_back(scene)


async def rolling_back(scene):
    await rollback_unseen(scene)
    await _until_started_again(scene, "node-1")


async def rolled_back(scene):
    await rollback_unseen(scene)
    await scene.settle()


async def rolling_back_after_halt(scene):
    await _complete_with_health(scene, onHalt="Rollback")
    scene.rules("node=node-1,package=tuning,version=1.1.0,stage=config:fail=1")
    scene.patch(NEWER)
    await _until_started_again(scene, "node-1")


async def soaking_newer(scene):
    """node-0 soaks with the second revision."""
    await _complete_with_health(scene, soak=f"{SOAK_SECONDS}s")
    scene.patch(NEWER)
    await scene.until_phase("node-0", "soaking")
    await asyncio.sleep(60)


def _load_host_package(scene, mode):
    package = {"version": "1.0.0", "host": HOST, "driftDetection": {"interval": "10m", "mode": mode}}
    scene.cluster.load({**manifest(), "spec": {"interruptionBudget": {"count": 1}, "packages": {"tuning": package}}})


async def drifted(scene):
    _load_host_package(scene, "Report")
    scene.rules(DIFFERS)
    await scene.settle()


async def repairing(scene):
    _load_host_package(scene, "Repair")
    await scene.settle()
    scene.rules(DIFFERS)
    seen = len(scene.ledger)
    async with asyncio.timeout(3600):
        while not any(e.container == "tuning-config" for e in scene.ledger[seen:]):  # noqa: ASYNC110
            await asyncio.sleep(1)
    await asyncio.sleep(5)


async def repair_failed(scene):
    await repairing(scene)
    await scene.settle()


SITUATIONS = (
    two_revisions, rollback_unseen, rolling_back, rolled_back, rolling_back_after_halt, soaking_newer, drifted,
    repairing, repair_failed,
)  # fmt: skip
