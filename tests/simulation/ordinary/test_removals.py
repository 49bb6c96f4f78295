"""UNA-4, UNA-7: providers and health agents remove and add nodes during a rollout."""

import asyncio

import pytest

from tests.simulation.ordinary.fleet import MINUTE, on_fleet
from tests.simulation.ordinary.machine import Machine
from tests.simulation.ordinary.manifests import gpu_sample, policy, readme, sample

INSTANCE_TYPE = "node.kubernetes.io/instance-type"
KURED = "weave.works/kured-reboot-in-progress"


async def replace(machine, *, deleted_after=30):
    machine.cordon()
    await asyncio.sleep(MINUTE)
    await machine.stop()
    await asyncio.sleep(deleted_after)
    await machine.delete()


async def replace_as_eks_does(machine):
    machine.label("node.kubernetes.io/exclude-from-external-load-balancers", "true")
    await replace(machine, deleted_after=4 * MINUTE)


@pytest.mark.parametrize("provider", [replace, pytest.param(replace_as_eks_does, marks=pytest.mark.slow)])
@on_fleet(3)
async def test_a_provider_that_replaces_a_soaking_node_halts_nothing(fleet, provider):
    """UNA-4."""
    fleet.on("uncordoned", provider, fleet.machines[0], after=10 * MINUTE)
    await fleet.apply(gpu_sample())

    assert (fleet.unfinished, fleet.raised["RolloutStopped"], fleet.raised["Stalled"]) == ([], 0, 0)


SIGNS = {
    "a lost GPU": lambda it: it.gpus(7),
    "a taint": lambda it: it.taint("example.com/unhealthy"),
    "a condition": lambda it: it.condition("KernelDeadlock", "True"),
    "NVSentinel": lambda it: it.annotate("quarantineHealthEvent", "[]"),
    "NotReady": lambda it: it.stop(),
}


@pytest.mark.parametrize("sign", [pytest.param(it, marks=[pytest.mark.slow] * (it != "NVSentinel")) for it in SIGNS])
@on_fleet(3)
async def test_a_driver_whose_nodes_are_replaced_after_a_sign_stops_at_the_canary(fleet, sign):
    """UNA-4."""
    fleet.on("uncordoned", SIGNS[sign], after=10 * MINUTE - 5)
    fleet.on("uncordoned", replace, after=10 * MINUTE)
    await fleet.apply(gpu_sample())

    assert (len(fleet.reached), fleet.reason("Stalled")) == (1, "TooManyFailures")


@pytest.mark.slow
@on_fleet(20)
async def test_a_driver_whose_nodes_are_replaced_without_a_sign_stops_after_three_canaries(fleet):
    """UNA-4, OTH-3: a lost batch lets no batch grow."""
    fleet.on("uncordoned", replace, after=100)
    await fleet.apply(gpu_sample())

    assert (len(fleet.reached), fleet.reason("Stalled")) == (3, "TooManyFailures")


@pytest.mark.slow
@pytest.mark.parametrize(("number", "minutes", "reached"), [(1, 1.5, 3), (1, 65, 2), (0, 1.5, 1)])
@on_fleet(3)
async def test_a_node_that_is_deleted_in_its_reboot_has_failed_only_if_it_is_overdue_or_the_canary(
    fleet, number, minutes, reached
):
    """UNA-4."""
    fleet.machines[number].boots = False
    fleet.on("down", lambda it: it.delete(), fleet.machines[number], after=minutes * MINUTE)
    await fleet.apply(gpu_sample(budget=1))

    assert (len(fleet.reached), fleet.reason("Stalled")) == (reached, "TooManyFailures" if reached < 3 else None)


@pytest.mark.slow
@pytest.mark.parametrize(("every", "repair"), [(1, Machine.delete), (2, Machine.delete), (3, replace_as_eks_does)])
@on_fleet(30)
async def test_node_repair_does_not_hide_a_driver_that_cannot_boot_on_some_hardware(fleet, every, repair):
    """UNA-4, GUA-3: node repair deletes each dead machine long before the stage timeout."""
    harmed = fleet.machines[4::every]
    for each in harmed:
        each.boots = False
    fleet.on("down", repair, *harmed, after=10 * MINUTE)
    await fleet.apply(gpu_sample(budget=4, soak="5m"))

    assert sum(each.status == "gone" for each in harmed) <= 4
    assert fleet.reason("Stalled") == "TooManyFailures"


@pytest.mark.parametrize(
    ("condition", "status"),
    [
        ("XfsShutdown", "False"),
        pytest.param("CperHardwareErrorFatal", "False", marks=pytest.mark.slow),
        pytest.param("SysLogsXIDError", "False", marks=pytest.mark.slow),
        pytest.param("XfsShutdown", "True", marks=pytest.mark.slow),
    ],
)
@on_fleet(2)
async def test_a_new_problem_condition_turns_a_reclaim_into_a_failure_only_if_it_is_true(fleet, condition, status):
    """OTH-1."""
    canary = fleet.machines[0]
    fleet.on("booted", lambda it: it.condition(condition, status), canary)
    fleet.on("uncordoned", lambda it: it.taint("aws-node-termination-handler/spot-itn"), canary, after=5 * MINUTE)
    fleet.on("uncordoned", lambda it: it.delete(), canary, after=7 * MINUTE)
    await fleet.apply(gpu_sample())

    assert (fleet.raised["RolloutStopped"], len(fleet.reached)) == ((0, 2) if status == "False" else (1, 1))


@on_fleet(4)
async def test_a_gpu_fault_that_nvsentinel_reports_without_a_quarantine_stops_at_the_canary(fleet):
    """OTH-7: NVSentinel quarantines no node that has the sample's label."""
    fleet.on("booted", lambda it: it.condition("SysLogsXIDError", "True"))
    await fleet.apply(gpu_sample() + sample("other-controllers"))

    assert (len(fleet.reached), fleet.reached[0].serves, "Stalled" in fleet.conditions) == (1, False, True)


@pytest.mark.parametrize("is_working", [False, pytest.param(True, marks=pytest.mark.slow)])
@on_fleet(3)
async def test_kured_holds_only_the_nodes_that_it_has_cordoned(fleet, is_working):
    """OTH-7: kured annotates a node before it has its lock."""
    for each in fleet.machines[:2]:
        each.annotate(KURED, "2027-01-01T00:00:00Z")
        each.cordon(on=is_working)
    await fleet.apply(readme() + sample("other-controllers") + policy(maxUnavailable={"count": 2}))

    assert fleet.unfinished == (fleet.machines if is_working else [])


@pytest.mark.parametrize(
    ("kind", "gpus", "serves"),
    [
        (None, 7, False),
        pytest.param("large", 7, False, marks=pytest.mark.slow),
        pytest.param("large", 8, True, marks=pytest.mark.slow),
        pytest.param("small", 4, True, marks=pytest.mark.slow),
    ],
)
@on_fleet(2)
async def test_a_node_that_joins_in_a_halt_needs_the_gpus_that_the_failed_node_of_its_type_had(
    fleet, kind, gpus, serves
):
    """UNA-7."""
    for each in fleet.machines:
        each.label(INSTANCE_TYPE, kind and "large")
    await fleet.apply([it for it in sample("gpu-driver", runtimeRequired=True) if it["kind"] != "MaintenancePolicy"])
    fleet.on("booted", lambda it: it.gpus(7 if it in fleet.machines[:2] else gpus))
    await fleet.edit(version="600.0.0")
    new = await fleet.join(kind and {INSTANCE_TYPE: kind})
    await fleet.settle()

    assert (new.reboots, new.serves, fleet.reason("Stalled")) == (1, serves, "TooManyFailures")
    assert serves or "rollback" in str(await fleet.explain(new))


@pytest.mark.slow
@pytest.mark.parametrize("budget", [0, 1])
@on_fleet(2)
async def test_one_bad_new_node_keeps_a_completed_driver_from_no_later_node(fleet, budget):
    """UNA-4."""
    objects = gpu_sample(budget, onHalt="Rollback")
    objects[-1]["spec"]["runtimeRequired"] = True
    await fleet.apply(objects)
    await fleet.edit(version="600.0.0")
    bad = await fleet.join()
    await fleet.settle()
    fleet.on("booted", lambda it: it.gpus(8))
    good = await fleet.join()
    await fleet.settle()

    assert (bad.serves, good.serves, good.version, fleet.raised["RolledBack"]) == (False, True, "600.0.0", 0)


@pytest.mark.parametrize("sign", [None, pytest.param("a condition", marks=pytest.mark.slow)])
@on_fleet(3)
async def test_a_node_that_its_provider_cordoned_before_its_turn_may_stop_during_a_stage(fleet, sign):
    """UNA-4."""
    old = fleet.machines[0]
    old.cordon()
    if sign:
        fleet.on("config", SIGNS[sign], old)
    fleet.on("config", Machine.stop, old, after=5)
    fleet.on("config", Machine.delete, old, after=MINUTE)
    await fleet.apply(gpu_sample(budget=1, soak=None))

    assert (old.status, fleet.raised["RolloutStopped"]) == ("gone", bool(sign))


@pytest.mark.slow
@pytest.mark.parametrize(("cordoned", "reached"), [("before", 3), ("after", 1)])
@pytest.mark.parametrize("interrupt", [{"type": "reboot"}, None])
@on_fleet(6)
async def test_a_package_that_kills_cordoned_nodes_in_a_stage_stops_early(fleet, cordoned, reached, interrupt):
    """UNA-4, OTH-3."""
    for each in fleet.machines * (cordoned == "before"):
        each.cordon()
    for after, action in ((5, Machine.stop), (30, Machine.cordon), (90, Machine.delete)):
        fleet.on("config", action, after=after)
    await fleet.apply(sample("gpu-driver", packages={"driver": {"interrupt": interrupt}}))

    assert (len(fleet.reached) <= reached, fleet.reason("Stalled")) == (True, "TooManyFailures")
