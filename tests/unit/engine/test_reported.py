"""What people reported of drains and reboots of other operators, played (cases B04, B107, B119, B122, B125, B131, B133,
B134).
"""

import pytest

from nodewright.api import keys
from nodewright.model.snapshot import Answer
from nodewright.model.write_key import eviction_key
from tests.unit.engine.test_reboots import boot, world_of
from tests.unit.engine.world import World, package, replace

REBOOTS = {"kernel": package(interrupt={"type": "reboot"})}
INTERRUPT = "n1:kernel-1.0.0:interrupt"
AWAY = (("node.kubernetes.io/unreachable", "NoSchedule"), ("node.kubernetes.io/unreachable", "NoExecute"))


def held(*names: str, timeout: str = "1m") -> World:
    """A drain on each node that waits for a pod that does not end."""
    world = World(*names)
    for name in names:
        world.add_pod(name, f"web-{name}")
        world.slow_pods.add(f"default/web-{name}")
    world.policy(default={"budget": {"count": 1}, "strategy": {"fixed": {"initialBatch": 2, "failureThreshold": 1}}})
    world.cr(packages=REBOOTS, deploymentPolicy="policy", drainConfig={"timeout": timeout})
    world.settle()
    return world


def cordoned(world: World) -> list[str]:
    return [name for name, node in world.nodes.items() if node.spec.unschedulable]


def test_a_reboot_whose_first_run_the_shutdown_killed_fails_no_batch() -> None:
    """B04, INT-14: the node keeps its place while it is away, goes on when it is back, and the next one follows."""
    world = world_of("n1", "n2", reapply=False)
    world.policy(default={"budget": {"count": 1}, "strategy": {"fixed": {"initialBatch": 1, "failureThreshold": 1}}})
    world.cr(packages=REBOOTS, deploymentPolicy="policy")
    world.outcomes = {INTERRUPT: "hang"}
    world.run()
    world.interrupt_attempt(INTERRUPT, 1)
    world.taint("n1", *AWAY)
    world.run()
    assert (world.stages("n1"), world.statuses()) == (
        {"kernel|1.0.0": "interrupt/erroring"},
        {"n1": "in_progress", "n2": "waiting"},
    )
    boot(world, "n1", "second")
    world.taint("n1")
    world.outcomes = {}
    world.run()
    boot(world, "n2", "second")
    world.run()
    assert (world.statuses(), cordoned(world)) == ({"n1": "complete", "n2": "complete"}, [])
    assert not world.batch()["shouldStop"]


def test_a_node_that_booted_while_the_operator_was_away_goes_on_from_what_is_there() -> None:
    """B119, LIF-1: neither the end of the interrupt nor the boot was seen."""
    world = world_of("n1", reapply=False)
    world.cr(packages=REBOOTS)
    world.outcomes = {INTERRUPT: "hang"}
    world.run()
    boot(world, "n1", "second")
    world.succeed(INTERRUPT)
    world.restart()
    world.outcomes = {}
    world.run()
    stages = [what.rpartition(":")[2] for what, _ in world.started]
    assert (stages, world.status("n1")) == (["apply", "config", "interrupt", "post-interrupt"], "complete")
    assert not cordoned(world)


def test_a_reboot_alone_is_no_recovery() -> None:
    """B122: what failed for good fails until somebody does something."""
    world = world_of("n1", reapply=False)
    world.cr(packages=REBOOTS)
    world.outcomes = {"n1:kernel-1.0.0:apply": "fail"}
    world.run()
    boot(world, "n1", "second")
    world.outcomes = {}
    world.run()
    assert (world.status("n1"), cordoned(world)) == ("erroring", ["n1"])


def test_drains_that_fail_close_no_more_nodes_than_a_batch_has() -> None:
    """B125, INT-9, ROL-11: the compartment stops."""
    world = held("n1", "n2", "n3", "n4", "n5")
    assert cordoned(world) == ["n1", "n2"]
    world.now += 61
    world.settle()
    assert (cordoned(world), world.batch()["shouldStop"]) == (["n1", "n2"], True)
    assert [world.status(name) for name in world.nodes] == ["erroring"] * 2 + ["waiting"] * 3


@pytest.mark.parametrize("way", ["disabled", "deleted"])
def test_after_a_drain_that_failed_the_cordon_goes_with_what_it_was_for(way: str) -> None:
    """B107, B148, INT-16: no node stays closed for work that nobody will do."""
    world = held("n1")
    world.now += 61
    world.settle()
    assert (world.status("n1"), cordoned(world)) == ("erroring", ["n1"])
    if way == "disabled":
        world.order(disable="true")
    else:
        world.delete_cr()
    world.settle()
    assert not cordoned(world)


def test_a_pod_that_ends_already_is_not_evicted() -> None:
    """B131, INT-6: a budget would refuse it for as long as it ends."""
    world = World("n1")
    world.add_pod("n1", "web")
    pod = world.workloads["default/web"]
    world.workloads["default/web"] = replace(pod, metadata=replace(pod.metadata, deletion_timestamp=world.stamp()))
    world.cr(packages=REBOOTS)
    world.run()
    assert (world.evictions, world.started, world.status("n1")) == ([], [], "in_progress")
    world.remove_pod("default/web")
    world.run()
    assert world.status("n1") == "complete"


def test_a_node_that_goes_away_in_mid_drain_says_so_and_goes_on_when_it_is_back() -> None:
    """B133, ROL-3, INT-9: nothing is forced, and the time it was away does not count."""
    world = held("n1", timeout="5m")
    world.taint("n1", *AWAY)
    world.run()
    world.now += 600
    world.run()
    assert (world.status("n1"), len(world.evictions), cordoned(world)) == ("blocked", 1, ["n1"])
    assert (condition := world.condition("TaintNotTolerable")) is not None
    assert "n1" in condition["message"]
    world.taint("n1")
    world.settle()
    assert world.status("n1") == "in_progress"
    world.remove_pod("default/web-n1")
    world.run()
    assert (world.status("n1"), len(world.evictions), cordoned(world)) == ("complete", 1, [])


def test_a_drain_that_a_budget_holds_costs_a_try_every_half_minute_and_no_write() -> None:
    """B134, invariant 3, INT-7: as long as it lasts."""
    world = World("n1")
    world.add_pod("n1", "web")
    world.cr(packages=REBOOTS)
    tries, last = 0, len(world.log)
    for second in range(600):
        world.now += 1
        for plan in world.plan().nodes:
            for eviction in plan.evictions:
                key = eviction_key(eviction.pod, delete=False)
                answer = Answer("no disruptions", world.now, reason="PodDisruptionBudget", count=tries + 1)
                world.refused[key] = answer
                tries += 1
        evictions = [each for plan in world.plan().nodes for each in plan.evictions]
        assert not evictions
        world.step()
        if second == 60:
            last = len(world.log)
    assert tries == pytest.approx(20, abs=1)
    assert world.log[last:] == []
    assert keys.drain_blocked_key("tuning") in world.nodes["n1"].metadata.annotations
