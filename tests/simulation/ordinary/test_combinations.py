"""Tolerances combined with later changes, outages, new nodes and a second NodeWright."""

import asyncio

import pytest

from controller_runtime.testing.rules import Kind, Outcome
from tests.simulation.ordinary.apps import Apps, app
from tests.simulation.ordinary.fleet import HOUR, on_fleet
from tests.simulation.ordinary.manifests import SELECTED, gpu_sample, readme, sample

pytestmark = pytest.mark.slow


def breaks(fleet, machine, fault):
    full = Outcome(kind=Kind.FAIL, exit_code=1, message="No space left on device")
    if fault == "stage":
        fleet.host = lambda it: (
            full if it.node == machine.name and it.work and it.stage in ("apply", "upgrade") else None
        )
    elif fault == "gpu":
        fleet.on("booted", lambda it: it.gpus(7), machine)
    else:
        fleet.on("uncordoned", lambda it: it.gpus(7), machine, after=60)


@pytest.mark.parametrize("fault", ["gpu", "soak", "stage"])
@on_fleet(5)
async def test_a_tolerated_node_is_not_the_canary_of_the_next_good_change(fleet, fault):
    """UNA-1."""
    breaks(fleet, broken := fleet.machines[4], fault)
    objects = [
        it for it in gpu_sample(maxFailedPercent=50, onHalt="Rollback", soak="5m") if it["kind"] != "MaintenancePolicy"
    ]
    await fleet.apply(objects)
    await fleet.edit(version="600.0.0")
    assert (fleet.raised["RolledBack"], fleet.unfinished) == (0, [broken])


@on_fleet(18)
async def test_old_nodes_that_are_selected_later_get_no_free_failures(fleet):
    """UNA-4."""
    for machine in fleet.machines[1:]:
        machine.label(SELECTED, None)
    await fleet.apply(gpu_sample(1, soak="5m", maxFailedPercent=0))
    fleet.on("uncordoned", lambda it: it.gpus(7), *fleet.machines[1::3], after=60)
    for machine in fleet.machines[1:]:
        machine.label(SELECTED, "true")
    await fleet.settle()
    assert (
        [machine.name for machine in fleet.machines if machine.status == "erroring"],
        fleet.raised["RolloutStopped"],
    ) == (["n001"], 1)


@on_fleet(12)
async def test_a_first_install_that_works_only_on_its_canary_halts(fleet):
    """UNA-2."""
    for machine in fleet.machines:
        machine.gpus(0)
    fleet.on("booted", lambda it: it.gpus(8), fleet.machines[0])
    await fleet.apply([it for it in gpu_sample(soak="5m") if it["kind"] != "MaintenancePolicy"])
    assert len(fleet.reached) <= 7


@on_fleet(2)
async def test_an_operator_outage_after_a_blip_withdraws_no_driver(fleet):
    """UNA-3."""
    await fleet.apply(gpu_sample(1, onHalt="Rollback"))
    fleet.on("uncordoned", lambda it: it.blip(300), fleet.machines[0], after=300, once=True)
    fleet.on("uncordoned", lambda _: fleet.kill(fleet.processes[0], 2400), fleet.machines[0], after=500, once=True)
    await fleet.edit(version="600.0.0")
    assert fleet.raised["RolledBack"] == 0


@on_fleet(8)
async def test_a_soaking_node_that_is_cordoned_for_repair_is_no_worse_than_a_failed_one(fleet):
    """UNA-1."""
    fleet.on("uncordoned", lambda it: it.cordon(), fleet.machines[4], after=60, once=True)
    await fleet.apply(gpu_sample(2, maxFailedPercent=50, soak="5m"))
    await fleet.settle()
    assert fleet.unfinished == [fleet.machines[4]]


@on_fleet(3)
async def test_a_successor_that_only_waits_behind_a_failed_node_is_stalled(fleet):
    """UNA-9."""
    fleet.machines[2].remove_plugin()
    await fleet.apply(gpu_sample(2, soak="5m"))
    fleet.conditions = {}
    await fleet.apply(readme(2, priority=400))
    assert "Stalled" in fleet.conditions


@on_fleet(2)
async def test_a_node_that_joins_while_the_canary_fails_its_checks_does_not_serve(fleet):
    """UNA-7."""
    objects = gpu_sample(3, soak="5m", approveAfter=None)
    objects[0]["spec"] |= {"runtimeRequired": True, "pacing": "Rolling"}
    await fleet.apply(objects)
    fleet.on("booted", lambda it: it.gpus(7))
    fleet.on("booted", lambda it: fleet.join(), fleet.machines[0], after=60, once=True)
    await fleet.edit(version="600.0.0")
    assert not fleet.machines[2].serves


@on_fleet(6)
async def test_nodes_return_to_service_when_an_outage_of_the_checked_daemonset_ends(fleet):
    """UNA-2."""

    async def outage(_):
        for machine in fleet.machines:
            machine.remove_plugin()
        await asyncio.sleep(2 * HOUR)
        for machine in fleet.machines:
            machine.start_plugin()

    fleet.on("complete", outage, fleet.machines[0], once=True)
    await fleet.apply([it for it in gpu_sample(soak="5m") if it["kind"] != "MaintenancePolicy"])
    await fleet.settle(3 * HOUR)
    assert [machine for machine in fleet.machines if not machine.serves] == []


@on_fleet(2)
async def test_the_halt_names_a_new_node_that_had_already_passed_with_the_fault(fleet):
    """UNA-7."""
    objects = sample("gpu-driver", runtimeRequired=True, newNodeBudget={"percent": 100}, health={"soak": "5m"})
    await fleet.apply([it for it in objects if it["kind"] != "MaintenancePolicy"])
    fleet.machines[0].label("big", "y")
    Apps(fleet, app("web", 0, 0, needs=1, nodeSelector={"big": "y"}))
    await asyncio.sleep(60)
    fleet.on("booted", lambda it: it.gpus(7))
    fleet.loop.call_later(120, lambda: fleet.start(fleet.join({"big": "y"}), "join"))
    await fleet.edit(version="600.0.0")
    assert f"may have the fault: {fleet.machines[2].name}" in fleet.conditions["Stalled"]["message"]
