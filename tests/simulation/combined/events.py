"""What can happen during a rollout. The table and the generator both use every entry of `EVENTS`.

An event gets the world, the node whose moment it is, and how long it lasts. An event that `explain` must offer a way
out of is never undone if it lasts `LONG`: the simulated user has to do that.
"""

import asyncio
import contextlib
import math
import re
from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING

from controller_runtime.testing.workload_pods import disruption_budget, owned_pods
from nodewright.cli.failure import CommandFailed
from tests.faults.reading import KEY
from tests.simulation.combined.judge.record import Host
from tests.simulation.combined.scenario import MAIN, RENAMED, Spec, declaration, freeze, health, kernel, package
from tests.simulation.hand import merged

if TYPE_CHECKING:
    from tests.simulation.combined.world import CombinedWorld as World

LONG = 900.0
Event = Callable[["World", Host, float], Awaitable[None]]
EVENTS: dict[str, Event] = {}


def event(function: Event) -> Event:
    EVENTS[function.__name__.replace("_", "-")] = function
    return function


# --- edits of the manifest


def _driver(**fields: object) -> Spec:
    return {"packages": {"driver": fields}}


def _is_declared(spec: Spec) -> bool:
    return "host" in spec["packages"].get("driver", ())


def _configured(spec: Spec, config: str) -> Spec:
    return _driver(host=declaration(config)) if _is_declared(spec) else _driver(configMap={"driver.conf": config})


def _without(host: Host) -> Spec:
    return {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "NotIn", "values": [host.name]}]}


def next_version(spec: Spec) -> Spec:
    major = int(spec["packages"].get("driver", {"version": "8"})["version"].partition(".")[0])
    return _driver(version=f"{major + 1}.0.0")


EDITS: dict[str, Callable[[Spec, Host], Spec]] = {
    "version": lambda spec, _: next_version(spec),
    "config": lambda spec, host: _configured(spec, f"c{host.name[1:]}"),
    "image": lambda *_: _driver(image="registry.example/rebuilt"),
    "registry": lambda *_: _driver(image="mirror.example/driver"),
    "env": lambda *_: _driver(env=[{"name": "LEVEL", "value": "2"}]),
    "uninstall": lambda *_: _driver(uninstall={"enabled": True, "apply": True}),
    "other-package": lambda spec, _: {"packages": {"tools": None if "tools" in spec["packages"] else package("tools")}},
    "replace-package": lambda *_: {"packages": {"driver": None, "tools": package("tools")}},
    "selector": lambda _, host: {"nodeSelectors": _without(host)},
    "budget": lambda *_: {"interruptionBudget": {"count": 2, "percent": None}, "deploymentPolicy": None},
    "health": lambda spec, _: {"health": None if "health" in spec else health("gpus")},
    "on-halt": lambda spec, _: {"health": spec.get("health", health("gpus")) | {"onHalt": "Rollback"}},
}
"""Merge patches of the spec. Each is an event, and another one that is reverted."""


async def _edit(name: str, world: "World", host: Host, seconds: float, *, reverts: bool) -> None:
    if (rollout := world.record.rollouts.get(MAIN)) is None:
        return
    before = rollout.manifest
    if not await world.kubectl.apply(MAIN, merged(before, EDITS[name](before, host))) and reverts:
        await asyncio.sleep(min(seconds, 25.0))
        world.act("the edit is reverted")
        await world.kubectl.apply(MAIN, before)


EVENTS |= {f"edit-{name}": partial(_edit, name, reverts=False) for name in EDITS}
EVENTS |= {f"revert-{name}": partial(_edit, name, reverts=True) for name in EDITS}


@event
async def roll_back(world: "World", host: Host, seconds: float) -> None:
    if world.scenario.installed and MAIN in world.record.rollouts:
        await world.kubectl.apply(MAIN, world.record.rollouts[MAIN].manifest | {"packages": world.scenario.installed})


async def _rollback(world: "World", flags: str = "") -> None:
    try:
        await world.kubectl.run(f"kubectl nodewright rollback {MAIN} {flags}")
    except CommandFailed as error:
        if not re.search("no earlier good revision|no rollback to cancel|being deleted|not found", str(error)):
            world.complain(f"RBK-3 command-fails: {error}")


@event
async def rollback(world: "World", host: Host, seconds: float) -> None:
    await _rollback(world)


@event
async def rollback_cancelled(world: "World", host: Host, seconds: float) -> None:
    await _rollback(world)
    await _ends(world, min(seconds, 25.0), "the rollback is cancelled")
    await _rollback(world, "--cancel")


@event
async def rollback_in_freeze(world: "World", host: Host, seconds: float) -> None:
    await freeze_begins(world, host, seconds)
    await _ends(world, 10, "a rollback is requested")
    await _rollback(world)


@event
async def delete(world: "World", host: Host, seconds: float) -> None:
    world.hand.delete_cr(MAIN)


@event
async def delete_and_uninstall(world: "World", host: Host, seconds: float) -> None:
    if (rollout := world.record.rollouts.get(MAIN)) is not None:
        await world.kubectl.apply(MAIN, merged(rollout.manifest, _driver(uninstall={"enabled": True})))
        world.hand.delete_cr(MAIN)


@event
async def rename(world: "World", host: Host, seconds: float) -> None:
    """A GitOps tool creates the NodeWright under another name, and prunes the old one, which would uninstall."""
    rollout = world.record.rollouts.get(MAIN)
    if rollout is None or rollout.deleting or _is_declared(world.scenario.crs[MAIN]):  # `agents` knows only MAIN
        return
    await delete_and_uninstall(world, host, seconds)
    world.hand.create_cr(RENAMED, rollout.manifest)


@event
async def pause(world: "World", host: Host, seconds: float) -> None:
    world.hand.order(MAIN, pause="true")
    if await _ends(world, seconds, "the pause ends"):
        world.hand.order(MAIN, pause=None)


def _workloads(world: "World") -> Spec:
    """All NodeWrights of a history protect the same pods."""
    return world.scenario.crs[MAIN].get("workloads", {})


@event
async def predecessor(world: "World", host: Host, seconds: float) -> None:
    if "kernel" not in world.record.rollouts:
        world.hand.create_cr("kernel", kernel(interruptionBudget={"count": 1}, workloads=_workloads(world)))


@event
async def successor(world: "World", host: Host, seconds: float) -> None:
    if "kernel" not in world.record.rollouts:
        world.hand.create_cr("kernel", kernel(priority=150, workloads=_workloads(world)))


@event
async def barrier(world: "World", host: Host, seconds: float) -> None:
    """A predecessor that must complete on all nodes first."""
    if "kernel" not in world.record.rollouts:
        world.hand.create_cr("kernel", kernel(sequencing="all", workloads=_workloads(world)))


@event
async def predecessor_in_freeze(world: "World", host: Host, seconds: float) -> None:
    await asyncio.gather(freeze_begins(world, host, seconds), predecessor(world, host, seconds))


# --- nodes


async def _ends(world: "World", seconds: float, text: str, host: Host | None = None, *, always: bool = False) -> bool:
    """Wait for the end of an event. Return False if it is left to the user, or if its node is gone.

    The end disturbs the node with the cause that was recorded last, which is that of the event's beginning.
    """
    if seconds >= LONG and not always:
        return False
    cause = max(host.disturbances, key=host.disturbances.__getitem__, default="") if host else ""
    await asyncio.sleep(seconds)
    world.act(f"{host.name} {text}" if host else text)
    if host is not None:
        world.disturb(host, cause)
    return host is None or host.gone_at is None


@event
async def ignore(world: "World", host: Host, seconds: float) -> None:
    world.disturb(host, "ignore")
    world.hand.ignore(host.name, on=True)
    if await _ends(world, seconds, "is no longer ignored", host):
        world.hand.ignore(host.name, on=False)


@event
async def ignore_and_uncordon(world: "World", host: Host, seconds: float) -> None:
    await asyncio.gather(ignore(world, host, min(seconds, 100.0)), uncordon(world, host, seconds))


@event
async def taint(world: "World", host: Host, seconds: float) -> None:
    world.disturb(host, "taint")
    world.hand.taint(host.name, "NoSchedule")
    if await _ends(world, seconds, "loses the taint", host):
        world.hand.untaint(host.name)


@event
async def lose_label(world: "World", host: Host, seconds: float) -> None:
    world.disturb(host, "lost-label")
    world.machines.set_label(host, present=False)
    if await _ends(world, seconds, "has its label again", host, always=True):
        world.machines.set_label(host, present=True)


@event
async def cordon(world: "World", host: Host, seconds: float) -> None:
    world.disturb(host, "cordon")
    world.hand.cordon(host.name, on=True)
    if await _ends(world, seconds, "is uncordoned by hand", host, always=True):
        world.hand.cordon(host.name, on=False)


@event
async def uncordon(world: "World", host: Host, seconds: float) -> None:
    world.disturb(host, "uncordon")
    world.hand.cordon(host.name, on=False)


@event
async def node_dies(world: "World", host: Host, seconds: float) -> None:
    while host.is_off and host.ready and host.gone_at is None:  # noqa: ASYNC110 - it dies as its reboot ends
        await asyncio.sleep(1)
    if host.gone_at is not None:
        return
    world.disturb(host, "death")
    host.is_off = True
    world.start(world.kubelets.reboot(host.name, seconds=1e9), "power")
    await world.kubelets.down(host.name, mark_unknown=True)
    if await _ends(world, seconds, "is powered on", host):
        await world.kubelets.power_on(host.name)


@event
async def node_deleted(world: "World", host: Host, seconds: float) -> None:
    """As in a spot reclaim."""
    if host.gone_at is None and len(world.record.nodes()) > 1:
        world.disturb(host, "deletion")
        await world.kubelets.delete_node(host.name)


@event
async def node_dies_and_is_deleted(world: "World", host: Host, seconds: float) -> None:
    await node_dies(world, host, math.inf)
    await _ends(world, 60, "is deleted by node repair", host)
    await node_deleted(world, host, seconds)


@event
async def scale_down(world: "World", host: Host, seconds: float) -> None:
    if sum(not each.being_removed for each in world.record.nodes()) < 3 or host.being_removed:
        return
    world.disturb(host, "notice")
    taints = world.hand.ask("GET", f"/api/v1/nodes/{host.name}")["spec"].get("taints") or []
    mark = {"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}
    world.hand.node(host.name, {"spec": {"taints": [*taints, mark]}})
    if await _ends(world, min(seconds, 100.0), "is removed by the autoscaler", host):
        await world.kubelets.delete_node(host.name)


@event
async def scale_up(world: "World", host: Host, seconds: float) -> None:
    await world.add_node()


async def _drift(item: str, world: "World", host: Host, seconds: float) -> None:
    if _is_declared(world.scenario.crs[MAIN]):
        host.drift.add(item)


DRIFTS = {f"drift-{item}": partial(_drift, item) for item in ("file", "sysctl")}
EVENTS |= DRIFTS


# --- workloads and hooks


@contextlib.contextmanager
def _obstacle(world: "World", host: Host, name: str) -> Iterator[None]:
    world.disturb(host, name)
    host.obstacles.setdefault(name, world.record.now)
    yield
    host.obstacles.pop(name, None)


@event
async def busy(world: "World", host: Host, seconds: float) -> None:
    """A protected pod runs on the node, or on the last serving one if the node is cordoned."""
    if not (free := [each for each in [*world.record.nodes(), host] if each.serves]):
        return
    host, host.was_busy = free[-1], True
    by_annotation = _workloads(world).get("honorPodAnnotation")
    metadata = {"labels": {}, "annotations": {f"{KEY}/non-interruptible": "true"}} if by_annotation else {}
    with _obstacle(world, host, "busy"):
        world.note(f"{host.name} is busy")
        world.machines.add_pod("training", host, **metadata)
        await _ends(world, seconds, "is no longer busy", host, always=True)
        world.machines.remove_pod("training", host)


@event
async def pdb(world: "World", host: Host, seconds: float) -> None:
    """A PodDisruptionBudget allows no eviction of the workload."""
    for each in world.record.nodes():
        world.disturb(each, "pdb")
        each.obstacles["pdb"] = world.record.now
    world.workloads.budget("web", 99)
    world.blocks_evictions = True
    if await _ends(world, seconds, "the PodDisruptionBudget is deleted"):
        remove_pdbs(world)


@event
async def dns_on_one_node(world: "World", host: Host, seconds: float) -> None:
    """Both replicas run where a drain leaves them, and their budget allows neither a reboot nor an eviction."""
    post = partial(world.hand.ask, "POST", content_type="application/json")
    replicas = owned_pods("ReplicaSet", "dns", namespace="kube-system", node=host.name, replicas=2)
    stored = post("/apis/apps/v1/namespaces/kube-system/replicasets", replicas)
    if stored["kind"] == "Status":
        return
    world.disturb(host, "pdb")
    host.obstacles["pdb"] = world.record.now
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "dns", "uid": stored["metadata"]["uid"]}
    for name in ("dns-a", "dns-b"):
        metadata = {"labels": {"app": "dns"}, "ownerReferences": [owner | {"controller": True}]}
        world.machines.add_pod(name, host, "kube-system", **metadata)
    budget = disruption_budget("dns", namespace="kube-system", labels={"app": "dns"}, min_available=2)
    post("/apis/policy/v1/namespaces/kube-system/poddisruptionbudgets", budget)


def remove_pdbs(world: "World") -> None:
    world.workloads.no_budget("web")
    world.blocks_evictions = False
    world.hand.ask("DELETE", "/apis/policy/v1/namespaces/kube-system/poddisruptionbudgets/dns")
    for each in world.record.nodes():
        if each.obstacles.pop("pdb", None):
            world.disturb(each, "pdb")


@event
async def hook_denies(world: "World", host: Host, seconds: float) -> None:
    with _obstacle(world, host, "hook"):
        await _ends(world, seconds, "is allowed by the hook again", host, always=True)


@event
async def partial_metrics(world: "World", host: Host, seconds: float) -> None:
    world.record.alerts_since = world.record.alerts_since or world.record.now
    await _ends(world, seconds, "Prometheus is whole again", always=True)
    world.record.alerts_since = None


# --- policies


@event
async def freeze_begins(world: "World", host: Host, seconds: float) -> None:
    world.set_policy("audit", {"freezes": [freeze(world.record.now, world.record.now + seconds)]})


@event
async def version_in_freeze(world: "World", host: Host, seconds: float) -> None:
    await freeze_begins(world, host, seconds)
    await _ends(world, 10, "a new version is applied")
    await EVENTS["edit-version"](world, host, seconds)


@event
async def tighter_policy(world: "World", host: Host, seconds: float) -> None:
    world.set_policy("tight", {"maxUnavailable": {"count": 0}})
    await _ends(world, seconds, "the policy allows one node", always=True)
    world.set_policy("tight", {"maxUnavailable": {"count": 1}})


@event
async def regroup(world: "World", host: Host, seconds: float) -> None:
    """The node changes its tier, and the DeploymentPolicy is deleted and comes back with other names."""
    if policy := world.record.deployment_policy:
        world.hand.label(host.name, tier="t0" if host.labels["tier"] == "t1" else "t1")
        world.set_deployment_policy(None)
        await _ends(world, min(seconds, 30.0), "the DeploymentPolicy is back")
        renamed = [each | {"name": f"{each['name']}x"} for each in policy["compartments"]]
        world.set_deployment_policy(policy | {"compartments": renamed})


# --- the operator


@event
async def operator_killed(world: "World", host: Host, seconds: float) -> None:
    down = min(seconds, 45.0)
    world.record.outages.append((world.record.now, world.record.now + down + 35 * world.scenario.elect + 2))
    for process in list(world.processes.values()):
        world.kill(process, down)
