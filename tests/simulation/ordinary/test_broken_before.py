"""UNA-2, UNA-5: nodes that were broken, dead or set aside before a change."""

import re

import pytest

from tests.faults.reading import KEY
from tests.simulation.ordinary.fleet import on_fleet
from tests.simulation.ordinary.manifests import gpu_sample, policy, readme


def sysctl(value):
    return {"sysctls": {"vm.swappiness": value}}


@pytest.mark.parametrize("fault", ["no GPU", pytest.param("no plugin", marks=pytest.mark.slow)])
@on_fleet(3)
async def test_a_node_that_was_broken_before_goes_last_and_withdraws_no_driver(fleet, fault):
    """UNA-2."""
    await fleet.apply(gpu_sample(budget=1, onHalt="Rollback"))
    broken = fleet.machines[0]
    broken.gpus(0) if fault == "no GPU" else broken.remove_plugin()
    await fleet.edit(version="600.0.0")

    assert (fleet.reached[-1], fleet.unfinished) == (broken, [broken])
    assert (fleet.raised["RolloutStopped"], fleet.raised["RolledBack"]) == (0, 0)
    assert (broken.status, (await fleet.explain(broken))["reason"]) == ("erroring", "AlreadyUnhealthy")


@pytest.mark.parametrize(("gpus", "reached"), [(0, 1), pytest.param(8, 4, marks=pytest.mark.slow)])
@on_fleet(4)
async def test_a_first_install_passes_its_canary_only_if_it_brings_the_gpus(fleet, gpus, reached):
    """UNA-2: every node fails beforehand."""
    for each in fleet.machines:
        each.gpus(0)
    fleet.on("booted", lambda it: it.gpus(gpus))
    await fleet.apply(gpu_sample())

    assert (len(fleet.reached), fleet.reason("Stalled")) == (reached, None if gpus else "TooManyFailures")


@pytest.mark.slow
@pytest.mark.parametrize("harm", ["loses a GPU", "never boots"])
@on_fleet(8)
async def test_a_driver_that_makes_broken_nodes_worse_stops_at_their_first_batch(fleet, harm):
    """UNA-2."""
    for each in fleet.machines[1:]:
        each.remove_plugin()
        each.boots = harm != "never boots"
    fleet.on("booted", lambda it: it.gpus(7), *fleet.machines[1:])
    await fleet.apply(gpu_sample())

    assert (len(fleet.reached), fleet.reason("Stalled")) == (3, "TooManyFailures")


@pytest.mark.slow
@on_fleet(8)
async def test_a_first_install_that_works_on_one_kind_of_hardware_stays_within_the_budget_on_the_other(fleet):
    """UNA-2, GUA-1: the other kind looks as if it had been broken before."""
    for each in fleet.machines:
        each.gpus(0)
    fleet.on("booted", lambda it: it.gpus(8), *fleet.machines[:2])
    await fleet.apply(gpu_sample(budget=2))

    assert (len(fleet.reached), "Stalled" in fleet.conditions) == (4, True)


@pytest.mark.slow
@on_fleet(4)
async def test_harm_by_one_version_is_no_excuse_for_the_next(fleet):
    """UNA-2, GUA-3."""
    fleet.on("booted", lambda it: it.remove_plugin(), *fleet.machines[1:])
    await fleet.apply(gpu_sample(budget=2))
    await fleet.edit(version="600.0.0")

    assert [each.ran for each in fleet.machines[2:]] == [[], []]
    assert fleet.reason("Stalled") == "TooManyFailures"


async def set_aside(machine, how, *, on):
    if how == "dead":
        await (machine.stop() if on else machine.start())
    elif how == "ignored":
        machine.label(f"{KEY}/ignore", "true" if on else None)
    else:
        machine.taint("example.com/repair", "NoSchedule" if on else None)


@pytest.mark.parametrize(
    ("how", "since"),
    [
        pytest.param(how, since, marks=[pytest.mark.slow] * ((how, since) != ("dead", "the install")))
        for how in ("dead", "ignored", "tainted")
        for since in ("the start", "the install")
    ],
)
@on_fleet(3)
async def test_a_node_that_cannot_run_holds_no_edit_and_gets_only_the_newest_when_it_returns(fleet, how, since):
    """UNA-5."""
    away, *others = fleet.machines
    await set_aside(away, how, on=since == "the start")
    await fleet.apply(readme())
    await set_aside(away, how, on=True)
    for value in (2, 3):
        await fleet.edit(host=sysctl(value))
        assert (set(fleet.reached), {each.status for each in others}) == (set(others), {"complete"})

    away.ran.clear()
    await set_aside(away, how, on=False)
    await fleet.settle()
    assert (away.ran.count("config"), fleet.unfinished) == (1, [])


@pytest.mark.slow
@on_fleet(6)
async def test_edits_that_kill_their_nodes_stay_within_one_budget_together(fleet):
    """UNA-5, GUA-1: the nodes that an edit has killed hold no further edit, but they keep their places."""
    await fleet.apply(readme(budget=2))
    for each in fleet.machines:
        each.boots = False
    for argument in ("iommu=off", "nosmp", "acpi=off"):
        await fleet.edit(host={"kernelArguments": [argument]})

    assert (sum(each.serves for each in fleet.machines), "Stalled" in fleet.conditions) == (4, True)


@on_fleet(3)
async def test_a_dead_node_that_holds_a_configmap_is_named_with_a_way_out_that_works(fleet):
    """UNA-5, CHG-1."""
    dead, *others = fleet.machines
    await dead.stop()
    image = {"host": None, "revertAfter": None, "image": "registry.example/tuning", "configMap": {"a": "1"}}
    await fleet.apply(readme(packages={"tuning": image}))
    await fleet.edit(configMap={"a": "2"})
    message = fleet.conditions["Stalled"]["message"]
    assert (fleet.reached, dead.name in message) == ([], True)

    assert re.search("delete", message), message
    await dead.delete()
    await fleet.settle()
    assert (set(fleet.reached), fleet.unfinished) == (set(others), [])


@pytest.mark.slow
@pytest.mark.parametrize(("dead", "reached"), [(1, 9), (3, 6)])
@on_fleet(9)
async def test_a_tolerated_failure_keeps_its_rack_open_only_if_no_node_there_has_passed(fleet, dead, reached):
    """UNA-5."""
    for number, each in enumerate(fleet.machines):
        each.label("rack", f"r{number // 3}")
        each.boots = number not in range(3, 3 + dead)
    await fleet.apply(gpu_sample(budget=6, maxFailed=3) + policy(topology={"key": "rack", "maxDomains": 1}))

    assert len(fleet.reached) == reached


@pytest.mark.parametrize(("gpus", "reached"), [(7, 1), pytest.param(8, 3, marks=pytest.mark.slow)])
@on_fleet(3)
async def test_a_device_plugin_that_restarts_as_the_canary_starts_hides_no_lost_gpu(fleet, gpus, reached):
    """GUA-4, UNA-2."""
    for each in fleet.machines:
        each.gpus(0)
        fleet.loop.call_later(40, each.gpus, 8)
    fleet.on("booted", lambda it: it.gpus(gpus))
    await fleet.apply(gpu_sample())

    assert (len(fleet.reached), fleet.reason("Stalled")) == (reached, None if gpus == 8 else "TooManyFailures")


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["no plugin", "no GPU"])
@on_fleet(8)
async def test_a_fault_on_most_nodes_cordons_few_and_the_rollout_ends_once_it_is_gone(fleet, fault):
    """UNA-2."""
    broken = fleet.machines[1:]
    for each in broken:
        each.gpus(0) if fault == "no GPU" else each.remove_plugin()
    await fleet.apply([each for each in gpu_sample() if each["kind"] != "MaintenancePolicy"])
    assert (len(fleet.reached), fleet.reason("Stalled")) == (3, "AlreadyUnhealthy")
    assert "already unhealthy" in (await fleet.explain(broken[-1]))["why"]

    for each in broken:
        each.gpus(8) if fault == "no GPU" else each.start_plugin()
    await fleet.settle()
    assert (fleet.unfinished, fleet.raised["RolloutStopped"]) == ([], 0)


@pytest.mark.slow
@pytest.mark.parametrize("noise", ["dead node", "blip", "crash"])
@on_fleet(6)
async def test_noise_neither_lifts_nor_prolongs_the_wait_for_a_common_fault(fleet, noise):
    """UNA-2."""
    broken = fleet.machines[1:]
    for each in broken:
        each.remove_plugin()
    await fleet.apply([each for each in gpu_sample() if each["kind"] != "MaintenancePolicy"])
    if noise == "crash":
        fleet.kill(fleet.processes[0], 5)
    else:
        await (broken[0].blip(120) if noise == "blip" else broken[0].stop())
    await fleet.settle(300)
    assert len(fleet.reached) == 3

    for each in broken:
        each.start_plugin()
    await fleet.settle()
    assert fleet.unfinished == broken[: noise == "dead node"]


@pytest.mark.slow
@on_fleet(6)
async def test_a_freeze_outlasts_the_wait_for_a_common_fault_and_then_the_rollout_ends(fleet):
    """UNA-2, GUA-2."""
    broken = fleet.machines[1:]
    for each in broken:
        each.remove_plugin()
    await fleet.apply([each for each in gpu_sample() if each["kind"] != "MaintenancePolicy"])
    freeze = {"name": "always", "from": "2000-01-01T00:00:00Z", "until": "2100-01-01T00:00:00Z"}
    fleet.hand.store("MaintenancePolicy", "freeze", {"freezes": [freeze]})
    await fleet.settle(60)
    for each in broken:
        each.start_plugin()
    await fleet.settle()
    assert (len(fleet.reached), len(fleet.unfinished)) == (3, 3)

    fleet.hand.store("MaintenancePolicy", "freeze", {"freezes": [freeze | {"until": "2000-01-02T00:00:00Z"}]})
    await fleet.settle()
    assert (fleet.unfinished, fleet.raised["RolloutStopped"]) == ([], 0)
