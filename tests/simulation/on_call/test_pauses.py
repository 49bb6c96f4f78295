"""What the on-call commands report while NodeWrights are paused."""

import pytest

from nodewright.cli.failure import CommandFailed
from tests.simulation.on_call.shift import plugin
from tests.simulation.year.cluster import HOUR, MINUTE, story
from tests.simulation.year.host import Host
from tests.simulation.year.recipes import DRIVER, SYSCTLS, UPDATES

pytestmark = pytest.mark.slow


async def needs_you(cluster):
    await cluster.wait(MINUTE)
    return (await plugin(cluster, "overview -o json")).json["needsYou"]


@pytest.mark.parametrize("stop", ["pause --all", "disable sysctls"])
@story(3)
async def test_a_failed_node_needs_a_person_during_a_pause_until_it_is_ignored(cluster, stop):
    """CLI-24"""
    cluster.on("config", Host.stop, cluster.nodes[0], after=50, once=True)
    await cluster.apply(SYSCTLS)
    await cluster.wait(HOUR)
    await plugin(cluster, stop)
    (item,) = await needs_you(cluster)
    assert (item["nodes"], "check Ready" in item["message"]) == (["n000"], True)
    assert "check Ready" in (await plugin(cluster, item["command"].removeprefix("kubectl nodewright"))).out
    await plugin(cluster, "node ignore n000")
    assert await needs_you(cluster) == []


@story(3, start="Sat 22:00")
async def test_a_paused_approval_keeps_its_age_and_approve_names_the_pause(cluster):
    """CLI-24, CLI-25"""
    cluster.approves = False
    await cluster.apply(DRIVER)
    await cluster.wait(2 * HOUR)
    (before,) = await needs_you(cluster)
    await plugin(cluster, "pause --all")
    assert await needs_you(cluster) == [before]
    assert "gpu-driver is paused" in (await plugin(cluster, "approve gpu-driver")).err.partition("[y/N]")[0]


@story(3)
async def test_reboot_names_the_pause_of_an_earlier_reboot_that_it_would_wait_for(cluster):
    """DAY-1, CLI-25"""
    await cluster.running(UPDATES)
    await plugin(cluster, "reboot n000 n001 --timeout 1m")
    await plugin(cluster, "pause --all")
    await cluster.wait(MINUTE)
    joined = await plugin(cluster, "reboot n000 n001 --now --timeout 1m")
    assert "kubectl nodewright resume reboot" in joined.err.partition("[y/N]")[0]
    with pytest.raises(CommandFailed, match="kubectl nodewright resume reboot"):
        await plugin(cluster, "reboot n000 --now")


@story(6)
async def test_resume_all_names_what_stays_stalled_or_disabled(cluster):
    """CLI-25"""
    await cluster.running(SYSCTLS, UPDATES)
    cluster.on("patched", Host.stop, after=15 * MINUTE)
    cluster.publish_kernel()
    await cluster.until("Sun 01:00")
    await plugin(cluster, "disable sysctls")
    await plugin(cluster, "pause --all")
    await cluster.wait(MINUTE)
    notes = (await plugin(cluster, "resume --all")).err
    assert ("security-updates stays stalled" in notes, "enable sysctls" in notes) == (True, True)


@story(3)
async def test_reboot_now_says_that_it_goes_ahead_of_a_pause_of_everything(cluster):
    """DAY-1, CLI-25"""
    await cluster.running(UPDATES)
    await plugin(cluster, "pause security-updates")
    assert "pause --all" not in (await plugin(cluster, "reboot n000 --now --dry-run")).err
    await plugin(cluster, "resume security-updates")
    await plugin(cluster, "pause --all")
    done = await plugin(cluster, "reboot n000 --now")
    assert (done.code, '"pause --all" is in effect' in done.err.partition("[y/N]")[0]) == (0, True)
