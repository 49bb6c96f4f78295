"""What strikes several nodes at once: only the changed ones, which incriminates the change, or unchanged ones too."""

import asyncio
from typing import TYPE_CHECKING

from tests.simulation.combined.events import Event, _ends, event, node_dies
from tests.simulation.combined.judge.record import Host
from tests.simulation.combined.machines import BOOT_SECONDS
from tests.simulation.combined.scenario import BEGIN, MAIN

if TYPE_CHECKING:
    from tests.simulation.combined.world import CombinedWorld as World

OUTAGE_SECONDS = 240.0
"""Longer than the `timeout` of the health checks, and too short for `Stalled`."""
INCIDENTS: list[str] = []


def incident(function: Event) -> Event:
    INCIDENTS.append(function.__name__.replace("_", "-"))
    return event(function)


def _serving(world: "World") -> list[Host]:
    return [each for each in world.record.nodes() if each.serves and not (each.is_off or each.running)]


async def _changed(world: "World") -> list[Host]:
    """Wait until two nodes have finished their change. The next one is then being drained."""
    for _ in range(400):
        await asyncio.sleep(2.3)
        hosts = [each for each in _serving(world) if each.active_at > BEGIN and each.reported(MAIN) == "complete"]
        if len(hosts) > 1:
            return hosts
    return []


async def _go_down(world: "World", hosts: list[Host], seconds: float) -> None:
    """They return one after another, and the first node last."""
    for each in hosts:
        world.act(f"{each.name} goes down")
    await asyncio.gather(*(node_dies(world, each, seconds + 10 * place) for place, each in enumerate(hosts[::-1])))


@incident
async def changed_nodes_lock_up(world: "World", host: Host, seconds: float) -> None:
    await _go_down(world, await _changed(world), seconds)


@incident
async def changed_nodes_crash(world: "World", host: Host, seconds: float) -> None:
    await _go_down(world, await _changed(world), BOOT_SECONDS)


@incident
async def zone_outage(world: "World", host: Host, seconds: float) -> None:
    """The serving nodes lose power, if an unchanged one is among them."""
    if (rollout := world.record.rollouts.get(MAIN)) and world.record.unchanged(rollout):
        await _go_down(world, _serving(world), min(seconds, OUTAGE_SECONDS))


@incident
async def device_plugin_outage(world: "World", host: Host, seconds: float) -> None:
    """No node reports a GPU."""
    hosts = [each for each in world.record.nodes() if each.has_gpus and "gpus" not in each.ailments]
    for each in hosts:
        world.disturb(each, "blip")
        world.machines.set_fault(each, "gpus", present=True)
    await _ends(world, min(seconds, OUTAGE_SECONDS), "the device plugin is back")
    for each in hosts:
        world.disturb(each, "blip")
        world.machines.set_fault(each, "gpus", present=False)
