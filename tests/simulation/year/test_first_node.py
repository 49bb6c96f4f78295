"""With the unedited recipe, a bad update reaches few nodes, and a good one reaches all in a window (UNA-11, UNA-12)."""

import pytest

from tests.simulation.ordinary.manifests import sample
from tests.simulation.year.cluster import DAY, HOUR, MINUTE, story
from tests.simulation.year.recipes import FLEET, UPDATES

slow = pytest.mark.slow
NAME = "security-updates"
TURNS = ("first rollout", "later round", "skipped week")


async def begin_kernel(cluster, turn):
    """Offer a kernel at the start of a window."""
    if turn != "first rollout":
        await cluster.running(FLEET, UPDATES)
    if turn == "skipped week":  # an earlier kernel has passed on three nodes, and its round has not ended
        cluster.publish_kernel()
        await cluster.reach(lambda: len(cluster.patched) >= 3)
        await cluster.wait(5 * MINUTE)
        cluster.hand.store(
            "MaintenancePolicy", "fleet", {"freezes": [{"name": "audit", "from": "2027-01-01T00:00:00Z"}]}
        )
        await cluster.wait(20 * MINUTE)
        await cluster.command(f"pause {NAME}")  # this spares the story a week of inspections
        await cluster.until("Sat 21:00")
        cluster.hand.store("MaintenancePolicy", "fleet", {"freezes": None})
        await cluster.command(f"resume {NAME}")
    cluster.publish_kernel()
    await cluster.apply(*[FLEET, UPDATES] * (turn == "first rollout"))
    cluster.reached.clear()


def table():
    for fault in ("panics", "hangs", "locks up"):
        for nodes in (12, 40, 200)[2 * (fault == "locks up") :]:
            for turn in TURNS:
                is_quick = (fault, nodes, turn) == ("panics", 40, "first rollout")
                yield pytest.param(fault, nodes, turn, marks=() if is_quick else slow)


@pytest.mark.parametrize(("fault", "nodes", "turn"), list(table()))
@story(start="Sat 19:00", is_long=True)
async def test_a_bad_kernel_reaches_few_nodes(cluster, fault, nodes, turn):
    await begin_kernel(cluster, turn)
    if fault == "panics":
        cluster.bad_kernels.add(cluster.newest_kernel)
    elif fault == "locks up":
        cluster.on("patched", lambda host: host.stop(), after=30 * MINUTE)
    for host in cluster.nodes:
        host.boots = fault != "hangs"
    await cluster.until("Sun 03:00")

    print(f"FIGURE {fault}, {turn}: {len(cluster.reached)} of {nodes}")
    assert 1 <= len(cluster.reached) <= (20 if fault == "locks up" else 2)
    assert cluster.paged


@slow
@story(200, start="Sat 22:00", is_long=True)
async def test_a_good_kernel_reaches_200_nodes_in_one_window(cluster):
    began = cluster.now
    await begin_kernel(cluster, "first rollout")
    await cluster.finish(within=7.9 * HOUR)

    print(f"FIGURE {(cluster.now - began) / HOUR:.1f} hours")
    assert (len(cluster.patched), cluster.most_out, cluster.paged) == (200, 20, [])


@pytest.mark.parametrize(
    ("nodes", "update"),
    [(5, "live"), pytest.param(12, "live, found over a day", marks=slow), pytest.param(5, "kernel", marks=slow)],
)
@story(start="Sat 21:00", is_long=True)
async def test_an_update_that_breaks_dns_reaches_two_nodes_and_continues_after_their_repair(cluster, nodes, update):
    await cluster.running(FLEET, UPDATES)
    is_noticed = update != "live, found over a day"
    cluster.fixes_that_break_dns.add(1)
    cluster.publish_fix(is_noticed=is_noticed)
    if update == "kernel":
        cluster.publish_kernel()
    await cluster.wait(3 * HOUR if is_noticed else 1.5 * DAY)
    assert sum(each.fix for each in cluster.nodes) == 2
    assert "cannot read its package sources" in cluster.condition(NAME, "Stalled")

    cluster.fixes_that_break_dns.clear()
    await cluster.wait(4 * HOUR)
    assert (sum(each.fix for each in cluster.nodes), cluster.prometheus.paging) == (nodes, [])


@pytest.mark.parametrize(("nodes", "hours"), [(3, 0.5), *(pytest.param(*it, marks=slow) for it in ((3, 8), (1, 8)))])
@story(start="Wed 10:00", is_long=True)
async def test_a_mirror_outage_after_a_live_update_halts_nothing_and_pages_nobody(cluster, nodes, hours):
    await cluster.running(FLEET, UPDATES)
    cluster.publish_fix()
    await cluster.reach(lambda: any(each.fix for each in cluster.nodes))
    cluster.mirror_is_down = True
    await cluster.wait(hours * HOUR)
    assert (sum(each.fix for each in cluster.nodes), cluster.is_ready(NAME)) == (1, False)

    cluster.mirror_is_down = False
    await cluster.wait(3 * HOUR)
    assert (sum(each.fix for each in cluster.nodes), cluster.paged, cluster.pages) == (nodes, [], [])


@pytest.mark.parametrize(("dead", "patched"), [(0, 0), pytest.param(1, 2, marks=slow)])
@story(3, start="Sat 22:00", is_long=True)
async def test_the_only_node_of_a_zone_frees_it_by_dying_only_after_another_has_passed(cluster, dead, patched):
    """UNA-5"""
    for host in cluster.nodes:
        host.label("zone", host.name)
    cluster.hand.store("MaintenancePolicy", "zones", {"topology": {"key": "zone", "maxDomains": 1}})
    cluster.nodes[dead].boots = False
    cluster.publish_kernel()
    await cluster.apply(sample(UPDATES, interruptionBudget={"count": 2, "percent": None}))
    await cluster.wait(4 * HOUR)

    assert (len(cluster.patched), bool(cluster.paged)) == (patched, True)
