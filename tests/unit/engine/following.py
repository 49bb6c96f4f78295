"""What tests of interrupts and uninstalls ask of a world: what started, whose cordon it is, and to go on until
something runs.
"""

from collections.abc import Mapping
from typing import Any

from nodewright.api import keys
from nodewright.model.plan import Plan
from tests.unit.engine.world import CR_NAME, World

NOOP: dict[str, Any] = {"interrupt": {"type": "noop"}}


def service(*names: str) -> dict[str, Any]:
    """A package's field: services to restart."""
    return {"interrupt": {"type": "service", "services": list(names)}}


def started(world: World, package_name: str | None = None) -> list[str]:
    """`package:stage` in the order in which they started."""
    found = [what.split(":") for what, _ in world.started]
    return [f"{p.split('-')[0]}:{s}" for _, p, s in found if package_name is None or p.startswith(f"{package_name}-")]


def cordoned(world: World, node: str = "n1") -> tuple[bool, bool]:
    """Whether the node is unschedulable, and whether the CR says that it did that."""
    shown = world.nodes[node]
    return shown.spec.unschedulable, shown.metadata.annotations.get(keys.cordon_key(CR_NAME)) == "true"


def until(world: World, what: str) -> None:
    """Passes and Jobs until this `node:package:stage` runs."""
    for _ in range(60):
        world.settle()
        if what in world.running():
            return
        assert world.turn(), f"never {what}: {world.running()}"
    raise AssertionError(what)


def mounted_keys(job: Mapping[str, Any]) -> tuple[str, list[str]]:
    """The package ConfigMap that a stage's Job mounts, and its keys; nothing if it mounts none."""
    pod = job["spec"]["template"]["spec"]
    mounts = pod["initContainers"][0].get("volumeMounts", ())
    names = [v["configMap"]["name"] for v in pod["volumes"] if v["name"] == "configmap"]
    return (names[0] if names else ""), [m["subPath"] for m in mounts if m["name"] == "configmap"]


def comparable(plan: Plan) -> tuple[Any, ...]:
    """All of a plan but its events, which tell what is new since the last pass."""
    status = plan.status.build() if plan.status is not None else None
    return (plan.finalizer, plan.configmaps, plan.nodes, plan.job_deletes, plan.configmap_deletes, status, plan.wake_at)
