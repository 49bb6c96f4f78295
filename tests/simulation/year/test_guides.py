"""What the guides promise holds with the recipes installed together."""

import asyncio

import pytest

from controller_runtime.testing.rules import Kind, Outcome
from nodewright.model.times import rfc3339
from tests.simulation.ordinary.apps import Apps, app, crash
from tests.simulation.ordinary.manifests import sample
from tests.simulation.year.cluster import DAY, HOUR, MINUTE, story
from tests.simulation.year.recipes import (
    CVE_FIX,
    DRIVER,
    FLEET,
    NEW_DRIVER,
    OLD_DRIVER,
    SYSCTLS,
    THE_SET,
    UPDATES,
    driver,
    with_host,
)


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [3, 8, 40])
@story(start="Sat 15:00")
async def test_the_set_applied_in_one_go_finishes_in_the_first_window(cluster, nodes):
    Apps(cluster, app("web", 0, 1, 2, needs=2))
    cluster.publish_kernel()
    await cluster.apply(*THE_SET)
    await cluster.until("Sun 06:00")

    assert all(host.has(name) and cluster.is_ready(name) for host in cluster.nodes for name in cluster.journal.now.crs)
    assert (cluster.reboots, cluster.approved, cluster.out, cluster.pages) == (2 * nodes, ["gpu-driver"], [], [])
    assert cluster.most_out <= 0.4 * nodes
    assert cluster.longest_outage < 30 * MINUTE


@pytest.mark.slow
@story(3, start="Thu 09:00")
async def test_nodes_reboot_only_in_the_windows_of_weeks_with_updates(cluster):
    await cluster.running(FLEET, UPDATES)
    for has_updates in (True, False, True):
        before = cluster.reboots
        if has_updates:
            cluster.publish_kernel(is_noticed=False)
        await cluster.until("Sat 21:59")
        assert (cluster.reboots, await cluster.outdated("security-updates")) == (before, cluster.nodes * has_updates)
        await cluster.until("Sun 06:00")
        assert (cluster.reboots, await cluster.outdated("security-updates")) == (before + 3 * has_updates, [])

    assert (cluster.patched, cluster.most_out, cluster.pages) == (cluster.nodes, 1, [])


@story(3, start="Wed 06:00")
async def test_a_cve_fix_passes_a_driver_and_updates_that_wait_for_the_window(cluster):
    cluster.publish_kernel()
    await cluster.apply(FLEET, DRIVER, UPDATES)
    await cluster.wait(HOUR)
    await cluster.apply(CVE_FIX)
    await cluster.wait(20 * MINUTE)

    assert cluster.is_ready("block-module")
    assert (await cluster.outdated("block-module"), cluster.most_out, cluster.pages) == ([], 0, [])


@pytest.mark.slow
@story(3, start="Sat 18:00")
async def test_only_an_urgent_fix_reboots_nodes_during_a_freeze(cluster):
    await cluster.running(FLEET, UPDATES)
    cluster.hand.store("MaintenancePolicy", "fleet", {"freezes": [{"name": "sales", "from": rfc3339(cluster.now)}]})
    cluster.publish_kernel()
    await cluster.apply(sample(CVE_FIX, packages={"block-module": {"interrupt": {"type": "reboot"}}}))
    await cluster.until("Sat 23:00")
    assert cluster.reboots == 0

    await cluster.command("urgent block-module --for 2h")
    await cluster.until("Sun 06:00")
    assert cluster.is_ready("block-module")
    assert (cluster.reboots, cluster.most_out, cluster.patched, cluster.pages) == (3, 1, [], [])


@pytest.mark.slow
@story(8, start="Sat 17:00")
async def test_a_node_that_is_using_the_module_keeps_no_other_from_the_fix_or_from_updates(cluster):
    await cluster.running(FLEET, UPDATES)
    user, *others = cluster.nodes
    failing = (user.name, "block-module", "config")
    cluster.host = lambda it: Outcome(kind=Kind.FAIL, exit_code=1) if (it.node, it.cr, it.stage) == failing else None
    await cluster.apply(CVE_FIX)
    cluster.publish_kernel()
    await cluster.until("Sun 06:00")

    assert await cluster.outdated("block-module") == [user]
    assert (cluster.patched, cluster.out) == ([user, *others], [])
    assert [(each.name, user.name in each.message) for each in cluster.pages] == [("block-module", True)]


@pytest.mark.slow
@story(3, start="Mon 09:00")
async def test_lost_settings_return_within_a_day_and_without_a_drain(cluster):
    await cluster.running(FLEET, CVE_FIX, SYSCTLS, UPDATES)
    cluster.publish_kernel()
    host = cluster.nodes[1]
    host.lose("block-module")
    host.lose("sysctls")
    await cluster.wait(DAY + HOUR)

    assert (host.has("block-module"), host.has("sysctls")) == (True, True)
    assert (cluster.reached, cluster.most_out, cluster.pages) == ([host], 0, [])


@pytest.mark.slow
@story(8)
async def test_a_kubelet_setting_that_cuts_nodes_off_is_reverted_and_its_fix_finishes(cluster):
    for host in cluster.nodes:
        host.is_cut_off_by_config = True
    await cluster.apply(FLEET, with_host("host/kubelet-setting", kubelet={"maxPods": 1}))
    await cluster.wait(3 * HOUR)
    assert [host.reverts for host in cluster.reached] in ([1], [1, 1])
    assert all(host.is_up for host in cluster.nodes)
    assert cluster.pages

    for host in cluster.nodes:
        host.is_cut_off_by_config = False
    await cluster.apply("host/kubelet-setting")
    await cluster.finish(within=3 * HOUR)
    assert cluster.out == []


@story(3, start="Sat 16:00")
async def test_updates_go_on_after_a_bad_driver_is_rolled_back(cluster):
    await cluster.running(FLEET, DRIVER, UPDATES)
    cluster.on("booted", lambda host: host.gpus(7 if host.driver == NEW_DRIVER else 8), after=1)
    await cluster.apply(driver(NEW_DRIVER))
    cluster.publish_kernel()
    await cluster.reach(lambda: cluster.pages)
    assert len(cluster.with_driver(NEW_DRIVER)) == 1

    await cluster.command("rollback gpu-driver")
    await cluster.until("Sun 06:00")
    assert cluster.with_driver(OLD_DRIVER) == cluster.patched == cluster.nodes
    assert (cluster.out, cluster.most_out) == ([], 1)


@pytest.mark.slow
@story(3)
async def test_a_training_job_outlasts_one_window_and_its_node_is_patched_in_the_next(cluster):
    await cluster.running(FLEET, UPDATES)
    apps, path = Apps(cluster, app("training", 0)), "/api/v1/namespaces/default/pods/training-0"
    cluster.hand.ask("PATCH", path, {"metadata": {"annotations": {"nodewright.nvidia.com/non-interruptible": "true"}}})
    cluster.publish_kernel()
    await cluster.until("Tue 12:00")
    assert (await cluster.outdated("security-updates"), apps.evicted, cluster.out) == (cluster.nodes[:1], {}, [])

    cluster.workloads.go(path)
    await cluster.until("Sun 06:00")
    assert (cluster.patched, cluster.reboots, cluster.pages) == (cluster.nodes, 3, [])
    assert cluster.longest_outage < HOUR


@pytest.mark.slow
@story(8)
async def test_an_operator_that_restarts_all_night_reboots_each_node_once(cluster):
    await cluster.running(FLEET, UPDATES)
    cluster.publish_kernel()
    await cluster.until("Sat 22:00")
    for _ in range(20):
        await asyncio.sleep(7 * MINUTE)
        crash(cluster)
    await cluster.until("Sun 06:00")

    assert (cluster.patched, cluster.reboots, cluster.most_out, cluster.pages) == (cluster.nodes, 8, 1, [])


@pytest.mark.slow
@story(3, start="Wed 06:00")
async def test_a_pool_that_triples_on_a_weekday_serves_within_half_an_hour(cluster):
    await cluster.running(*THE_SET)
    cluster.publish_kernel()
    new = [await cluster.join() for _ in range(6)]
    await cluster.wait(30 * MINUTE)

    assert all(host.has(name) for host in new for name in ("block-module", "sysctls", "new-nodes", "gpu-driver"))
    assert (cluster.out, cluster.approved, cluster.pages) == ([], [], [])
    await cluster.wait(2 * HOUR)
    assert (cluster.out, cluster.pages, cluster.is_ready("security-updates")) == ([], [], True)


@pytest.mark.slow
@story(3)
async def test_a_pause_in_mid_round_shows_and_a_resume_finishes_the_round(cluster):
    await cluster.running(FLEET, UPDATES)
    cluster.publish_kernel()
    await cluster.reach(lambda: cluster.patched and not cluster.out)
    await cluster.command("pause --all")
    await cluster.wait(2 * HOUR)
    assert await cluster.outdated("security-updates") == cluster.nodes[1:]

    await cluster.command("resume --all")
    await cluster.until("Sun 06:00")
    assert (cluster.patched, cluster.reboots, cluster.pages) == (cluster.nodes, 3, [])


@pytest.mark.slow
@story(3, start="Wed 06:00")
async def test_deleting_one_recipe_undoes_its_settings_and_no_others(cluster):
    await cluster.running(FLEET, CVE_FIX, SYSCTLS, UPDATES)
    cluster.publish_kernel()
    cluster.hand.delete_cr("sysctls")
    await cluster.reach(lambda: not cluster.hand.is_there("sysctls"), within=HOUR)

    assert all(host.has("block-module") and not host.live["sysctls/sysctls"] for host in cluster.nodes)
    assert (cluster.most_out, cluster.pages) == (0, [])
