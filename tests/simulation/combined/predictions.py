"""Events in which the user first asks what would run. The world then checks that exactly this runs."""

import asyncio
import json
import tempfile
from collections.abc import Iterable
from typing import TYPE_CHECKING

from nodewright.cli.failure import CommandFailed
from tests.faults.reading import KEY
from tests.simulation.combined.events import Event
from tests.simulation.combined.judge.record import Host
from tests.simulation.combined.scenario import MAIN, Spec
from tests.simulation.hand import merged

if TYPE_CHECKING:
    from tests.simulation.combined.world import CombinedWorld as World


async def _rollback(world: "World", host: Host, seconds: float) -> None:
    if not world.record.rollouts[MAIN].withdrawn:
        (shown,) = json.loads(await world.kubectl.run(f"kubectl nodewright rollback {MAIN} -y -o json"))
        await _comes_true(world, "rollback", shown["steps"])


async def _revert(world: "World", host: Host, seconds: float) -> None:
    rollout = world.record.rollouts[MAIN]
    await _apply(world, rollout.manifest | {"packages": rollout.target or world.scenario.installed})


async def _mirror(world: "World", host: Host, seconds: float) -> None:
    if (rollout := world.record.rollouts[MAIN]).withdrawn:
        await _apply(world, merged(rollout.manifest, {"packages": {"driver": {"image": "mirror.example/driver"}}}))


PREDICTIONS: dict[str, Event] = {"preview-rollback": _rollback, "preview-revert": _revert, "preview-mirror": _mirror}


async def _apply(world: "World", spec: Spec) -> None:
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        json.dump(
            {"apiVersion": f"{KEY}/v1alpha1", "kind": "NodeWright", "metadata": {"name": MAIN}, "spec": spec}, file
        )
        file.flush()
        try:
            (diff,) = json.loads(await world.kubectl.run(f"kubectl nodewright diff -f {file.name} -o json"))
        except CommandFailed as error:
            if not await world.kubectl.apply(MAIN, spec):
                world.complain(f"RBK-3 preview-admitted: {error}")
            return
        (plan,) = json.loads(await world.kubectl.run(f"kubectl nodewright plan -f {file.name} -o json"))
    if rejection := await world.kubectl.apply(MAIN, spec):
        world.complain(f"RBK-3 preview-rejected: {rejection}")
    working = {name for name, each in world.record.hosts.items() if MAIN in each.changes}
    ran = {node for node, *_ in await _comes_true(world, "diff", diff["steps"])}
    planned = {node for batch in plan["batches"] for node in batch["nodes"]}
    if not ran - working <= planned <= ran | working:
        world.complain(f"RBK-3 preview-plan: plan named {sorted(planned)}, and stages ran on {sorted(ran)}")


async def _comes_true(world: "World", command: str, steps: Iterable[Spec]) -> set[tuple[str, str, str]]:
    """Wait for the end. A stage that is running, or whose reboot is, may be named and not begin again."""
    record, rollout, start = world.record, world.record.rollouts[MAIN], len(world.machines.begun)
    named = {(node, step["package"], stage) for step in steps for node in step["nodes"] for stage in step["stages"]}
    latest = {node: (node, run.package, run.stage) for node, run in world.machines.begun if run.cr == MAIN}
    began = record.now
    while not record.known(began, after=30) or not (rollout.is_rolled_back or "Ready" in rollout.conditions):
        await asyncio.sleep(10)
        if record.known(began, after=3600):
            world.complain(f"RBK-3 preview-endless: what {command} named has not ended")
            break
    ran = {(node, run.package, run.stage) for node, run in world.machines.begun[start:] if run.cr == MAIN}
    if unnamed := ran - named:
        world.complain(f"RBK-3 preview-{command}: it did not name {sorted(unnamed)}")
    if missing := named - ran - set(latest.values()):
        world.complain(f"RBK-3 preview-{command}: it named {sorted(missing)}, which did not run")
    return ran
