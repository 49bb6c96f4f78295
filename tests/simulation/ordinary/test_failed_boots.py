"""UNA-1: a few machines never return from a reboot, and a bad driver looks the same."""

import pytest

from tests.benchmarks.unattended import attend
from tests.simulation.ordinary.fleet import on_fleet
from tests.simulation.ordinary.manifests import gpu_sample


def never_boot(machines):
    for each in machines:
        each.boots = False
    return machines


@on_fleet(18)
async def test_the_gpu_sample_passes_a_dead_machine_once_ten_others_have_passed(fleet):
    """UNA-1."""
    dead = never_boot([fleet.machines[9]])
    await fleet.apply(gpu_sample())

    assert (fleet.unfinished, fleet.reason("RolloutStopped")) == (dead, None)
    assert fleet.raised["Stalled"] == 1, "UNA-9: only the dead machine needs a person, at the end"


@pytest.mark.slow
@on_fleet(500)
async def test_the_gpu_sample_needs_nobody_on_500_nodes_of_which_every_fiftieth_stays_down(fleet):
    """UNA-1."""
    dead = never_boot(fleet.machines[13::50])

    assert await attend(fleet) == 0
    assert fleet.unfinished == dead


@pytest.mark.parametrize("harm", ["never boots", "loses a GPU"])
@on_fleet(12)
async def test_a_bad_driver_stops_at_the_canary_of_the_gpu_sample(fleet, harm):
    """UNA-1."""
    fleet.on("config", lambda it: never_boot([it]) if harm == "never boots" else it.gpus(7))
    await fleet.apply(gpu_sample())

    assert (len(fleet.reached), fleet.reason("Stalled")) == (1, "TooManyFailures")


@pytest.mark.slow
@on_fleet(40)
async def test_a_driver_that_kills_every_fifth_machine_stops_when_it_exceeds_the_share(fleet):
    """UNA-1: 14 passes tolerate the first failure, and 17 do not tolerate the second."""
    dead = never_boot(fleet.machines[12::5])
    await fleet.apply(gpu_sample(budget=5))

    assert [each for each in fleet.reached if each in dead] == dead[:2]
    assert fleet.reason("Stalled") == "TooManyFailures"


@pytest.mark.slow
@pytest.mark.parametrize("every", [1, 2])
@on_fleet(24)
async def test_a_driver_that_harms_late_hardware_stops_at_five_of_ten_whatever_it_has_earned(fleet, every):
    """UNA-1. The harmed nodes keep serving, so they use up no budget."""
    harmed = fleet.machines[10::every]
    fleet.on("uncordoned", lambda it: it.gpus(7), *harmed, after=60)
    await fleet.apply(gpu_sample(budget=1, maxFailedPercent=100, soak="5m"))

    assert (fleet.reached[-1], fleet.reason("Stalled")) == (harmed[4], "TooManyFailures")


@pytest.mark.slow
@on_fleet(12)
async def test_tolerated_failures_still_use_up_the_budget(fleet):
    """UNA-1, GUA-1."""
    never_boot(fleet.machines[6:])
    await fleet.apply(gpu_sample(budget=2, maxFailedPercent=100))

    assert (len(fleet.reached), "Stalled" in fleet.conditions) == (8, True)


@pytest.mark.slow
@on_fleet(4)
async def test_passes_of_an_earlier_version_earn_nothing(fleet):
    """UNA-1."""
    await fleet.apply(gpu_sample(maxFailedPercent=100))
    fleet.on("config", lambda it: it.gpus(7))
    await fleet.edit(version="600.0.0")

    assert (len(fleet.reached), fleet.reason("Stalled")) == (1, "TooManyFailures")


@pytest.mark.slow
@pytest.mark.parametrize(("harmed", "rollbacks"), [(1, 0), (2, 1)])
@on_fleet(5)
async def test_an_automatic_rollback_waits_for_the_verdicts_that_can_lift_the_halt(fleet, harmed, rollbacks):
    """UNA-1."""
    await fleet.apply(gpu_sample(budget=3, maxFailedPercent=50, onHalt="Rollback"))
    fleet.on("config", lambda it: it.gpus(7 if it.version == "600.0.0" else 8), *fleet.machines[:harmed])
    await fleet.edit(version="600.0.0")

    assert (fleet.raised["RolledBack"], len(fleet.reached)) == (rollbacks, 3 if rollbacks else 5)


@pytest.mark.slow
@pytest.mark.parametrize("moment", ["the start", "apply", "config", "post-interrupt", "uncordoned"])
@on_fleet(8)
async def test_a_machine_that_dies_at_any_other_moment_holds_no_other_node_either(fleet, moment):
    """UNA-1, UNA-9."""
    dead = fleet.machines[3]
    await dead.stop() if moment == "the start" else fleet.on(moment, lambda it: it.stop(), dead, after=5)
    await fleet.apply(gpu_sample(maxFailedPercent=50))
    await fleet.settle()

    assert fleet.unfinished == [dead]
    assert (fleet.raised["Stalled"], fleet.reason("Ready")) == (1, None)
    assert dead.name in fleet.conditions["Stalled"]["message"]


@pytest.mark.slow
@pytest.mark.parametrize("approvals", [None, [1]])
@pytest.mark.parametrize("is_bad", [True, False])
@on_fleet(9)
async def test_another_image_earns_its_own_tolerance_and_keeps_what_was_tolerated(fleet, is_bad, approvals):
    """UNA-1, GUA-5."""
    earlier, later = fleet.machines[:6], fleet.machines[6:]
    fleet.on("uncordoned", lambda it: it.gpus(7), earlier[3], *later * is_bad, after=60)
    for each in later:
        each.taint("later")
    await fleet.apply(gpu_sample(budget=1, maxFailedPercent=50, approveAfter=approvals, soak="5m"))
    await fleet.edit(image="mirror.example/driver")
    for each in later:
        each.taint("later", None)
    await fleet.settle()

    assert (len(fleet.reached), "RolloutStopped" in fleet.conditions) == (1 if is_bad else 3, is_bad)


@on_fleet(3)
async def test_a_request_for_approval_names_the_tolerated_failures(fleet):
    """UNA-1, HLT-9."""
    never_boot(fleet.machines[:1])
    await fleet.apply(gpu_sample(budget=2, maxFailed=1))

    assert any("needs an approval; failed so far: n000" in each for each in fleet.approved)
