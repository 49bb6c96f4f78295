"""The recipes contain a change that harms nodes, and page a person."""

import asyncio

import pytest

from controller_runtime.testing.rules import Kind, Outcome
from tests.simulation.hand import merged
from tests.simulation.ordinary.apps import Apps, app
from tests.simulation.year.cluster import DAY, HOUR, MINUTE, story
from tests.simulation.year.host import Host
from tests.simulation.year.recipes import DRIVER, NEW_DRIVER, OLD_DRIVER, SYSCTLS, UPDATES, driver, with_host


def loses_gpus_with_the_new_driver(host):
    if host.driver == NEW_DRIVER:
        host.gpus(0)


def no_kernel_boots_and_dead_nodes_are_replaced(cluster):
    async def replace(host):
        await host.delete()
        (await cluster.join(is_new=False)).boots = False

    for host in cluster.nodes:
        host.boots = False
    cluster.on("down", replace, after=10 * MINUTE)


@story(6)
async def test_a_kernel_that_locks_up_after_its_soak_takes_at_most_half_of_the_nodes(cluster):
    await cluster.running(UPDATES)
    cluster.on("patched", Host.stop, after=15 * MINUTE)
    cluster.publish_kernel()
    await cluster.until("Sun 07:00")

    assert 1 <= len(cluster.out) <= 3
    assert cluster.pages
    assert not cluster.is_ready("security-updates")


@story(12)
async def test_a_sysctl_that_cuts_nodes_off_a_little_later_takes_at_most_the_budget(cluster):
    await cluster.running(SYSCTLS)
    cluster.on("config", Host.stop, after=50)
    await cluster.apply(with_host(SYSCTLS, sysctls={"net.ipv4.conf.all.rp_filter": 1}))
    await cluster.wait(3 * HOUR)

    budget = cluster.spec("sysctls").interruption_budget
    assert 1 <= len(cluster.reached) <= (budget.count or 12 * budget.percent // 100)
    assert cluster.pages
    assert not cluster.is_ready("sysctls")


@pytest.mark.slow
@story(6)
async def test_a_kernel_that_panics_every_hour_reaches_at_most_two_nodes(cluster):
    async def panic(host):
        while True:
            await asyncio.gather(host.crash(3 * MINUTE), asyncio.sleep(HOUR))

    await cluster.running(UPDATES)
    cluster.on("patched", panic, after=5 * MINUTE)
    cluster.publish_kernel()
    await cluster.until("Sun 07:00")

    assert 1 <= len(cluster.patched) <= 2
    assert [each.until for each in cluster.pages] == [None]


@story(6)
async def test_a_kernel_without_the_gpu_driver_stops_at_one_node(cluster):
    await cluster.running(UPDATES)
    cluster.on("patched", lambda host: host.gpus(0))
    cluster.publish_kernel()
    await cluster.until("Sun 07:00")

    assert len(cluster.patched) == 1
    assert cluster.pages
    assert not cluster.is_ready("security-updates")


@story(8)
async def test_node_repair_feeds_at_most_two_nodes_to_a_kernel_that_never_boots(cluster):
    await cluster.running(UPDATES)
    no_kernel_boots_and_dead_nodes_are_replaced(cluster)
    cluster.publish_kernel()
    await cluster.until("Sun 07:00")

    assert 1 <= cluster.reboots <= 2
    assert cluster.pages


@pytest.mark.slow
@story(10)
async def test_no_node_starts_after_a_replica_that_the_update_broke_has_blocked_a_drain(cluster):
    def never_starts(step):
        is_broken = step.pod.startswith("db-") and step.container and cluster.named(step.node).kernel
        return Outcome(kind=Kind.CONFIG_ERROR) if is_broken else None

    await cluster.running(UPDATES)
    cluster.host = never_starts
    Apps(cluster, app("db", 1, 2, 3, needs=2))
    cluster.publish_kernel()
    await cluster.until("Sun 07:00")

    assert cluster.patched == cluster.nodes[:2]
    assert cluster.pages


@pytest.mark.slow
@story(5)
async def test_a_rollback_continues_past_a_node_that_does_not_boot(cluster):
    await cluster.running(DRIVER, driver(NEW_DRIVER))
    dead = cluster.nodes[2]
    dead.boots = False
    await cluster.command("rollback gpu-driver --to 1")
    await cluster.wait(6 * HOUR)

    assert cluster.with_driver(NEW_DRIVER) == cluster.out == [dead]
    assert cluster.most_out <= 2
    assert dead.name in cluster.condition("gpu-driver", "Stalled")


@pytest.mark.slow
@story(33)
async def test_passes_in_one_compartment_excuse_no_failed_canary_in_another(cluster):
    def in_compartments(recipe):
        policy = next(each["spec"] for each in recipe if each["kind"] == "DeploymentPolicy")
        policy["compartments"] = [{"name": "b", "selector": {"matchLabels": {"pool": "b"}}, **policy["default"]}]
        return recipe

    second = cluster.nodes[30:]
    for host in second:
        host.label("pool", "b")
        host.taint("example.com/busy")
    cluster.on("booted", loses_gpus_with_the_new_driver, *second, after=1)
    await cluster.apply(in_compartments(driver(NEW_DRIVER)))
    await cluster.reach(lambda: len(cluster.with_driver(NEW_DRIVER)) == 30)
    await cluster.wait(HOUR)
    for host in second:
        host.taint("example.com/busy", None)
    await cluster.wait(4 * HOUR)

    assert sum(host.driver == NEW_DRIVER for host in second) == 1
    assert cluster.condition("gpu-driver", "Stalled")


@pytest.mark.slow
@pytest.mark.parametrize("is_needed_on_all", [True, False])
@story(4)
async def test_the_passes_of_last_week_excuse_no_node_that_this_weeks_kernel_kills(cluster, is_needed_on_all):
    await cluster.running(UPDATES)
    cluster.publish_kernel()
    await cluster.until("Sat 19:00")
    assert cluster.patched == cluster.nodes

    no_kernel_boots_and_dead_nodes_are_replaced(cluster)
    if not is_needed_on_all:
        cluster.nodes[-1].kernel = cluster.nodes[-1].next_kernel = 2
    cluster.publish_kernel()
    await cluster.wait(DAY / 2)

    assert 1 <= cluster.reboots - 4 <= cluster.spec("security-updates").health.max_failed + 1
    assert cluster.pages


@pytest.mark.slow
@story(3)
async def test_a_canary_passes_only_after_a_whole_soak_without_a_crash(cluster):
    canary = cluster.nodes[0]
    for minutes in (10, 20):
        cluster.on("uncordoned", lambda host: host.crash(30), canary, after=minutes * MINUTE, once=True)
    await cluster.apply(DRIVER)
    await cluster.reach(lambda: canary.reboots == 3)
    await cluster.wait(29 * MINUTE)

    assert (cluster.approved, cluster.reached) == ([], [canary])


@pytest.mark.slow
@pytest.mark.parametrize("limit", ["policy", "budget"])
@story(2)
async def test_an_automatic_rollback_names_the_unreachable_node_immediately(cluster, limit):
    def recipe(version):
        *policies, cr = driver(version, onHalt="Rollback")
        plain = {"deploymentPolicy": None, "prePullImages": None, "interruptionBudget": {"count": 1}}
        return [*policies, cr] if limit == "policy" else [merged(cr, {"spec": plain})]

    await cluster.running(recipe(OLD_DRIVER))
    dead = cluster.nodes[1]
    cluster.on("uncordoned", Host.stop, dead, after=5 * MINUTE)
    await cluster.apply(recipe(NEW_DRIVER))
    await cluster.reach(lambda: cluster.condition("gpu-driver", "RolledBack"))
    await cluster.wait(2 * MINUTE)

    assert dead.name in cluster.condition("gpu-driver", "Stalled")
    assert all(job.finished for job in cluster.journal.now.jobs.values())
