"""The recipes with their own soaks and windows, in a full pool that consolidates."""

import asyncio

import pytest

from nodewright.simulator.host_memory import change_of
from nodewright.simulator.simulated_hosts import _reported
from tests.simulation.ordinary.apps import begin
from tests.simulation.ordinary.autoscaler import Autoscaler
from tests.simulation.ordinary.fleet import HOUR, MINUTE, on_fleet
from tests.simulation.ordinary.manifests import sample


@pytest.mark.parametrize("taints", [1, 2])
@on_fleet(0)
async def test_only_both_start_up_taints_keep_a_pod_to_one_node(fleet, taints):
    """OTH-7."""
    await fleet.apply(sample("gpu-driver"))
    pool = Autoscaler(fleet, pods=1, taints=taints)
    await asyncio.sleep(3 * MINUTE)
    assert (pool.launched == 1) is (taints == 2)


@pytest.mark.parametrize("taints", [0, 2])
@on_fleet(0)
async def test_nodes_that_get_their_start_up_taints_after_joining_are_new(fleet, taints):
    """SAF-3a: they wait neither for the window nor for each other. Without the taints, they serve and wait."""
    await fleet.apply(sample("everyday/security-updates")[1:] + sample("gpu-driver"))
    Autoscaler(fleet, pods=2, taints=taints)
    await asyncio.sleep(10 * MINUTE)
    assert [(each.serves, each.reboots) for each in fleet.machines] == [(True, bool(taints))] * 2
    assert not [key for each in fleet.machines for key in each.node.metadata.annotations if key.endswith("/newNode")]


@pytest.mark.parametrize("spec", [{}, {"health": {}}, {"workloads": {"protectFromAutoscalers": True}}])
@on_fleet(2)
async def test_a_drained_node_is_consolidated_unless_it_is_protected(fleet, spec):
    """WRK-9."""
    pool = Autoscaler(fleet, pods=2)
    await begin(fleet, wait=3 * MINUTE, **spec)
    assert bool(pool.lost) is not bool(spec)


@pytest.mark.slow
@pytest.mark.parametrize("taints", [0, 2])
@pytest.mark.parametrize("name", ["gpu-driver", "everyday/security-updates"])
@on_fleet(0)
async def test_a_recipe_finishes_although_each_drain_can_launch_a_node(fleet, name, taints):
    def inspect(step):
        is_due = step.work and step.stage == "inspect" and "config" not in fleet.machines[int(step.node[1:])].ran[2:]
        return _reported([change_of("osUpdates", "", "")]) if is_due and step.package == "updates" else None

    fleet.host, pool = inspect, Autoscaler(fleet, pods=5, taints=taints)
    await fleet.apply(sample("fleet") + sample("new-nodes"))
    await fleet.apply(sample(name))
    await fleet.settle(quiet=40 * HOUR if fleet.reason("Waiting") == "OutsideWindow" else HOUR)
    assert (fleet.unfinished, pool.lost, fleet.raised["Stalled"]) == ([], [], 0)
    assert [each.reboots for each in fleet.machines if each.node] == [1] * 5
    assert pool.launched <= 10


@pytest.mark.slow
@on_fleet(5)
async def test_nodes_that_expire_in_their_change_are_reported_as_removed(fleet):
    """No annotation prevents an expiry."""
    fleet.on("down", lambda machine: machine.taint("karpenter.sh/disrupted"))
    fleet.on("down", lambda machine: machine.delete(), after=90)
    await fleet.apply(sample("gpu-driver"))
    message = fleet.conditions["Stalled"]["message"]
    assert ("removed" in message, "have failed" in message, fleet.raised["TaintNotTolerable"]) == (True, False, 0)
