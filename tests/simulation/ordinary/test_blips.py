"""UNA-3: a blip repeats the soak, and a pattern fails it."""

import asyncio
from collections import Counter

import pytest

from tests.simulation.ordinary.fleet import MINUTE, on_fleet
from tests.simulation.ordinary.manifests import gpu_sample


async def daemon_set_update(machine):
    machine.remove_plugin()
    await asyncio.sleep(3 * MINUTE)
    machine.start_plugin()


BLIPS = {
    "not Ready": lambda it: it.blip(2 * MINUTE + 5),
    "DaemonSet update": daemon_set_update,
    "power cut": lambda it: it.crash(5 * MINUTE),
}
LAPSES = {"pod": lambda it: it.plugin_crashes(40), "kubelet": lambda it: it.blip(5), "kernel": lambda it: it.crash(20)}


def first_is_fast(names):
    return [pytest.param(name, marks=[pytest.mark.slow] * bool(index)) for index, name in enumerate(names)]


@pytest.mark.parametrize("blip", first_is_fast(BLIPS))
@on_fleet(2)
async def test_after_a_blip_the_canary_soaks_again_in_full_and_the_rollout_ends_by_itself(fleet, blip):
    """UNA-3, UNA-9."""
    (canary, second), times = fleet.machines, []

    async def recover(machine):
        await BLIPS[blip](machine)
        times.append(fleet.loop.time())

    await fleet.apply(gpu_sample(onHalt="Rollback"))
    fleet.on("uncordoned", recover, canary, after=20 * MINUTE, once=True)
    fleet.on("upgrade", lambda _: times.append(fleet.loop.time()), second)
    await fleet.edit(version="600.0.0")

    assert [fleet.raised[each] for each in ("RolloutStopped", "Stalled", "RolledBack", "Ready")] == [1, 0, 0, 1]
    assert times[1] - times[0] >= 30 * MINUTE


@pytest.mark.parametrize("lapse", first_is_fast(LAPSES))
@on_fleet(3)
async def test_a_driver_that_causes_a_short_lapse_every_three_minutes_stops_at_the_canary(fleet, lapse):
    """UNA-3. The node stays failed when the lapses end."""
    for minute in range(3, 13, 3):
        fleet.on("uncordoned", LAPSES[lapse], after=minute * MINUTE)
    await fleet.apply(gpu_sample())

    assert (len(fleet.reached), fleet.reason("Stalled")) == (1, "TooManyFailures")


@pytest.mark.slow
@pytest.mark.parametrize("lapse", [*LAPSES, "slow boot"])
@on_fleet(2)
async def test_two_short_lapses_fail_no_node(fleet, lapse):
    """UNA-3. A reboot and the NotReady that it causes are one lapse."""
    for minute in (5, 15):
        fleet.on("uncordoned", LAPSES.get(lapse, lambda it: it.crash(90)), after=minute * MINUTE)
    await fleet.apply(gpu_sample())

    assert (fleet.unfinished, fleet.raised["RolloutStopped"]) == ([], 0)


@pytest.mark.slow
@pytest.mark.parametrize("outages", [{5: 3, 25: 3}, {5: 20}], ids=["in both soaks", "longer than the timeout"])
@on_fleet(3)
async def test_a_driver_whose_outage_is_no_single_blip_is_rolled_back_from_the_canary(fleet, outages):
    """UNA-3."""
    await fleet.apply(gpu_sample(onHalt="Rollback"))
    for start, length in outages.items():
        fleet.on("uncordoned", lambda it, length=length: it.blip(length * MINUTE), after=start * MINUTE, once=True)
    await fleet.edit(version="600.0.0")

    assert (len(fleet.reached), fleet.reason("RolledBack")) == (1, "Halted")


@pytest.mark.slow
@pytest.mark.parametrize("pacing", ["Batches", "Rolling"])
@pytest.mark.parametrize(("every", "reached", "stalled"), [(1, 4, "TooManyFailures"), (2, 8, None)])
@on_fleet(8)
async def test_a_driver_that_causes_one_blip_on_each_node_stops_at_the_fourth_batch(
    fleet, every, reached, stalled, pacing
):
    """UNA-3. A batch without a blip starts the count again."""
    fleet.on("uncordoned", BLIPS["not Ready"], *fleet.machines[::every], after=MINUTE)
    (manifest,) = gpu_sample(budget=1, soak="10m", approveAfter=None)
    manifest["spec"]["pacing"] = pacing
    await fleet.apply([manifest])

    assert (len(fleet.reached), fleet.reason("Stalled")) == (reached, stalled)


@pytest.mark.slow
@on_fleet(8)
async def test_batches_do_not_grow_while_most_of_their_nodes_repeat_the_soak(fleet):
    """UNA-3."""
    fleet.on("uncordoned", BLIPS["not Ready"], after=MINUTE)
    await fleet.apply(gpu_sample(soak="10m", approveAfter=None))

    assert (len(fleet.reached), fleet.reason("Stalled")) == (4, "TooManyFailures")


@pytest.mark.slow
@on_fleet(8)
async def test_batches_grow_again_after_one_in_which_few_nodes_repeated_the_soak(fleet):
    """UNA-3."""
    starts = Counter()
    fleet.on("uncordoned", BLIPS["not Ready"], fleet.machines[0], fleet.machines[2], after=MINUTE)
    fleet.on("apply", lambda _: starts.update([len(fleet.unfinished)]))
    await fleet.apply(gpu_sample(soak="10m", approveAfter=None)[::2])  # without the MaintenancePolicy

    assert (list(starts.values()), fleet.unfinished) == ([1, 1, 2, 4], [])
