"""The comparison with the hosts notices an untrue report."""

from tests.simulation.year.cluster import story
from tests.simulation.year.recipes import DRIVER, SYSCTLS
from tests.simulation.year.truth import untrue_reports


@story(1)
async def test_a_host_that_lacks_what_ready_or_inventory_reports_is_noticed(cluster):
    await cluster.running(SYSCTLS, DRIVER)
    (host,) = cluster.nodes
    live, host.live = host.live, {}
    driver, sysctls = await untrue_reports(cluster)
    host.live = live

    assert ": the host lacks ['570.124.6']" in driver
    assert "the NodeWright is Ready, but the host lacks" in sysctls
