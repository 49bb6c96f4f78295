"""With the recipes, a good change finishes without a person, whatever else happens in the cluster."""

import asyncio
import random

import pytest

from tests.simulation.ordinary.apps import Apps, app
from tests.simulation.year.cluster import DAY, HOUR, MINUTE, story
from tests.simulation.year.recipes import (
    DRIVER,
    FLEET,
    KURED,
    NEW_DRIVER,
    OLD_DRIVER,
    SYSCTLS,
    THE_SET,
    UPDATES,
    UPTIME,
    driver,
    with_host,
)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("recipes", "most_reboots"),
    [([with_host(UPDATES, maxUptime="720h")], 1), ([FLEET, UPDATES, UPTIME, KURED], 2)],
    ids=["merged", "separate"],
)
@story(3)
async def test_three_reasons_for_a_reboot_take_one_node_down_at_a_time(cluster, recipes, most_reboots):
    """Admission warns about the separate recipes: a reboot that precedes the updates cannot serve them too."""
    await cluster.running(*recipes)
    for host in cluster.nodes:
        host.booted_at -= 31 * DAY
        host.request_reboot()
    cluster.publish_kernel()
    await cluster.until("Sun 07:00")

    assert (cluster.patched, cluster.most_out, cluster.pages) == (cluster.nodes, 1, [])
    assert max(host.reboots for host in cluster.nodes) <= most_reboots


@pytest.mark.slow
@pytest.mark.parametrize("approved_at", ["cordoned", "config"])
@story(3, start="Sat 16:00")
async def test_a_driver_takes_its_turn_on_a_host_whose_kernel_is_being_replaced(cluster, approved_at):
    await cluster.running(FLEET, DRIVER, UPDATES)
    cluster.approves, mismatched = False, []
    second, pod = cluster.nodes[1], "/api/v1/namespaces/default/pods/slow-0"
    slow, budget = app("slow", 1, needs=1)
    slow["metadata"]["ownerReferences"] = []
    Apps(cluster, [slow, budget])
    cluster.on("cordoned", lambda _: cluster.workloads.go(pod), second, after=3 * MINUTE, once=True)
    cluster.on(approved_at, lambda _: cluster.command("approve gpu-driver"), second, once=True)
    cluster.on("upgrade", lambda host: host.kernel != host.next_kernel and mismatched.append(host), after=10)
    await cluster.apply(driver(NEW_DRIVER))
    await cluster.until("Sat 23:00")
    cluster.publish_kernel()
    await cluster.reach(lambda: second.driver == NEW_DRIVER and second.serves)
    await cluster.wait(20 * MINUTE)
    assert second.node.metadata.annotations["nodewright.nvidia.com/status_gpu-driver"] == "in_progress", "it soaks"
    await cluster.until("Sun 07:00")

    assert cluster.with_driver(NEW_DRIVER) == cluster.patched == cluster.nodes
    assert (mismatched, cluster.reboots, cluster.most_out, cluster.pages) == ([], 6, 1, [])


@pytest.mark.slow
@story(6, start="Sat 12:00")
async def test_a_driver_that_awaits_approval_over_the_weekend_holds_no_update(cluster):
    await cluster.running(*THE_SET)
    cluster.approves = False
    await cluster.apply(driver(NEW_DRIVER))
    cluster.publish_kernel()
    await cluster.until("Sun 07:00")

    assert (cluster.patched, cluster.out, cluster.pages) == (cluster.nodes, [], [])
    assert len(cluster.with_driver(NEW_DRIVER)) == 1


@pytest.mark.slow
@pytest.mark.parametrize("is_tainted", [True, False])
@story(3, start="Tue 06:00")
async def test_a_node_that_joins_on_tuesday_has_its_settings_within_an_hour(cluster, is_tainted):
    await cluster.running(*THE_SET)
    cluster.publish_kernel()
    new = await cluster.join(is_new=is_tainted)
    await cluster.wait(HOUR)

    assert (new.has("sysctls"), new.has("block-module"), new.serves, cluster.pages) == (True, True, True, [])


@story(3, start="Mon 06:00")
async def test_a_new_node_is_prepared_before_it_serves(cluster):
    await cluster.running(*THE_SET)
    cluster.publish_kernel()
    new = await cluster.join()
    await cluster.reach(lambda: new.serves, within=HOUR)

    assert (new.driver, new.has("sysctls"), new.has("block-module")) == (OLD_DRIVER, True, True)


@pytest.mark.slow
@story(40)
async def test_a_machine_that_hangs_in_its_firmware_keeps_no_other_from_its_updates(cluster):
    await cluster.running(UPDATES)
    dead = cluster.nodes[1]
    dead.boots = False
    cluster.publish_kernel()
    await cluster.until("Sun 07:00")

    assert (len(cluster.patched), cluster.out) == (39, [dead])
    assert dead.name in cluster.condition("security-updates", "Stalled")


@story(3)
async def test_all_nodes_are_patched_in_the_night_of_a_short_outage_of_the_mirror(cluster):
    async def outage(_host):
        cluster.mirror_is_down = True
        await asyncio.sleep(10 * MINUTE)
        cluster.mirror_is_down = False

    await cluster.running(UPDATES)
    cluster.on("cordoned", outage, cluster.nodes[1], once=True)
    cluster.publish_kernel()
    await cluster.until("Sun 07:00")

    assert (cluster.patched, cluster.reboots, cluster.pages) == (cluster.nodes, 3, [])
    assert cluster.longest_outage < 30 * MINUTE


@story(8)
async def test_a_device_plugin_that_is_down_everywhere_withdraws_no_driver(cluster):
    await cluster.running(driver(OLD_DRIVER, onHalt="Rollback"))
    await cluster.apply(driver(NEW_DRIVER, onHalt="Rollback"))
    await cluster.reach(lambda: len(cluster.with_driver(NEW_DRIVER)) == 3)
    await cluster.wait(10 * MINUTE)
    await asyncio.gather(*(host.plugin_crashes(45 * MINUTE) for host in cluster.nodes))
    await cluster.finish(within=6 * HOUR)

    assert (cluster.with_driver(NEW_DRIVER), cluster.reboots, cluster.out) == (cluster.nodes, 8, [])


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(10))
@story(8)
async def test_a_driver_finishes_while_the_provider_replaces_every_node(cluster, seed):
    await cluster.apply(DRIVER)
    await cluster.wait(45 * MINUTE)
    for host in random.Random(seed).sample(cluster.nodes, 8):
        await cluster.join(is_new=False)
        cluster.note(f"--- the provider cordons {host}")
        host.cordon()
        await asyncio.sleep(2 * MINUTE)
        await host.stop()
        await asyncio.sleep(30)
        await host.delete()
    await cluster.finish(within=8 * HOUR)

    assert (cluster.with_driver(OLD_DRIVER), cluster.out, cluster.pages) == (cluster.nodes, [], [])


@pytest.mark.slow
@pytest.mark.parametrize("recipe", [UPDATES, DRIVER, SYSCTLS])
@story(8, start="Sat 21:50")
async def test_a_page_names_the_last_node_if_it_was_dead_from_the_start(cluster, recipe):
    *others, dead = cluster.nodes
    name = recipe.rpartition("/")[2]
    await dead.stop()
    cluster.publish_kernel()
    await cluster.apply(recipe)
    await cluster.until("Sun 09:00")

    assert all(host.has(name) for host in others)
    assert dead.name in cluster.condition(name, "Stalled")


@pytest.mark.slow
@story(5, start="Sat 12:00")
async def test_a_node_that_is_cordoned_by_hand_holds_no_updates_in_silence(cluster):
    await cluster.running(*THE_SET)
    cordoned = cluster.nodes[2]
    cordoned.cordon()
    cluster.publish_kernel()
    await cluster.until("Sun 07:00")

    assert cluster.patched == cluster.nodes or any(cordoned.name in each.message for each in cluster.pages)
    assert cluster.out == [cordoned]


@pytest.mark.slow
@story(3)
async def test_no_etcd_node_reboots_while_another_is_dead(cluster):
    for host in cluster.nodes:
        host.label("node-role.kubernetes.io/control-plane", "")
    await cluster.running(FLEET, KURED)
    await cluster.nodes[2].stop()
    for host in cluster.nodes:
        host.request_reboot()
    await cluster.wait(4 * HOUR)
    assert cluster.reboots == 0

    up = []
    cluster.on("cordoned", lambda _: up.append(sum(host.is_up for host in cluster.nodes)))
    await cluster.nodes[2].start()
    await cluster.wait(4 * HOUR)
    assert (cluster.reboots, up, cluster.out) == (3, [3, 3, 3], [])


@story(3)
async def test_a_drain_is_retried_for_a_primary_that_moves_only_under_a_cordon(cluster):
    def switch_over(host):
        attempts.append(host)
        if len(attempts) > 1 and host.node.spec.unschedulable:  # at first, the replica lags
            cluster.workloads.go("/api/v1/namespaces/default/pods/primary-0")

    attempts = []
    await cluster.running(UPDATES)
    Apps(cluster, app("primary", 1, needs=1))
    cluster.on("cordoned", switch_over, cluster.nodes[1], after=MINUTE)
    cluster.publish_kernel()
    await cluster.until("Sun 07:00")

    assert (cluster.patched, cluster.out, len(attempts)) == (cluster.nodes, [], 2)


@pytest.mark.slow
@pytest.mark.parametrize("is_needed_on_all", [True, False])
@story(3)
async def test_a_temporary_cordon_of_the_second_weeks_canary_fails_no_node(cluster, is_needed_on_all):
    await cluster.running(UPDATES)
    cluster.publish_kernel()
    await cluster.until("Sat 19:00")
    canary, _, last = cluster.nodes
    if not is_needed_on_all:
        last.kernel = last.next_kernel = 2
    cluster.publish_kernel()
    await cluster.reach(lambda: canary.kernel == 2 and canary.serves)
    canary.cordon()
    await cluster.wait(HOUR)
    canary.cordon(on=False)
    await cluster.until("Sun 07:00")

    assert (cluster.patched, cluster.out, cluster.is_ready("security-updates")) == (cluster.nodes, [], True)
