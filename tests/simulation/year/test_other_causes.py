"""Nodes that go down for another reason, soon after a good change, leave nothing for a person to do."""

import asyncio

import pytest

from tests.simulation.hand import merged
from tests.simulation.year.cluster import HOUR, MINUTE, story
from tests.simulation.year.recipes import FLEET, SYSCTLS, UPDATES, objects

pytestmark = pytest.mark.slow
with_and_without_health = pytest.mark.parametrize("has_health", [True, False], ids=["shipped", "no health"])


def edited(recipe, has_health):
    return recipe if has_health else [merged(each, {"spec": {"health": None}}) for each in objects(recipe)]


async def update_four_nodes(cluster, has_health):
    await cluster.running(FLEET, edited(UPDATES, has_health))
    cluster.publish_kernel()
    await cluster.reach(lambda: len(cluster.patched) == 4 and cluster.patched[-1].serves)


def assert_finished(cluster):
    assert all(host.has("security-updates") and host.serves for host in cluster.nodes)
    assert cluster.is_ready("security-updates")
    assert not cluster.condition("security-updates", "Stalled")


@with_and_without_health
@pytest.mark.parametrize("loses", ["network", "power"])
@story(8)
async def test_updates_continue_by_themselves_after_a_zone_outage(cluster, has_health, loses):
    await update_four_nodes(cluster, has_health)
    zone = [cluster.nodes[each] for each in (1, 2, 6)]
    await asyncio.gather(*((it.blip if loses == "network" else it.crash)(30 * MINUTE) for it in zone))
    await cluster.until("Sun 07:00")

    assert_finished(cluster)


@story(8)
async def test_updates_continue_after_a_zone_outage_that_includes_the_soaking_node(cluster):
    await update_four_nodes(cluster, has_health=True)
    await asyncio.gather(*(host.blip(30 * MINUTE) for host in cluster.nodes[1::2]))
    await cluster.until("Sun 07:00")

    assert_finished(cluster)


@with_and_without_health
@pytest.mark.parametrize("has_notice", [True, False], ids=["notice", "no notice"])
@story(8)
async def test_updates_finish_on_a_spot_pool(cluster, has_health, has_notice):
    await update_four_nodes(cluster, has_health)
    for host in [cluster.nodes[each] for each in (2, 7, 1, 6)]:
        if has_notice:
            host.taint("aws-node-termination-handler/spot-itn")
        await asyncio.sleep(2 * MINUTE)
        await host.stop()
        await asyncio.sleep(MINUTE)
        await host.delete()
        await cluster.join(is_new=False)
    await cluster.until("Sun 07:00")

    assert_finished(cluster)
    assert not cluster.pages


@with_and_without_health
@story(8)
async def test_the_reboots_of_another_nodewright_do_not_count_against_a_setting(cluster, has_health):
    async def boot_slowly(host):
        await host.blip(8 * MINUTE)

    cluster.on("booted", boot_slowly, after=1)
    reboots = merged(objects("host/huge-pages")[0], {"spec": {"interruptionBudget": {"count": 3, "percent": None}}})
    await cluster.apply(FLEET, edited(SYSCTLS, has_health), [reboots])
    await cluster.finish(within=4 * HOUR)
    await cluster.wait(HOUR)

    assert (cluster.reboots, cluster.most_out, cluster.pages, cluster.is_ready("sysctls")) == (8, 3, [], True)
