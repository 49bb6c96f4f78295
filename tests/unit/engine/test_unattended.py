"""Noise that lasts through edits and restarts (UNA). `tests/simulation/ordinary` has the whole rollouts."""

import pytest
from msgspec.structs import replace

from tests.unit.engine.cluster import CR_NAME, package
from tests.unit.engine.guarded_world import BROKEN, Guarded


@pytest.mark.parametrize("stored", ["code", "old text"])
@pytest.mark.parametrize(
    ("fails", "cause", "after"), [("a", "BudgetUsedUp", None), ("b", "StageFailed", "StageFailed")]
)
def test_later_work_clears_stalled_only_if_a_used_up_budget_was_its_cause(stored, fails, cause, after):
    """UNA-9."""
    world = Guarded("ab").hang("c")
    world.outcomes[f"{fails}:driver-1.0.0:apply"] = "fail"
    world.cr(packages={"driver": package(interrupt={"type": "noop"})}, interruptionBudget={"percent": 50})
    world.wait(1000)
    assert (world.says("Stalled"), world.crs[CR_NAME].published["stallCause"]) == ("StageFailed", cause)
    if stored == "code":
        world.condition("Stalled")["message"] = "other words"
    else:
        del world.crs[CR_NAME].published["stallCause"]
    world.add_node("c")
    world.add_node("d")
    world.run()
    assert (world.status("c"), world.says("Stalled")) == ("in_progress", after)


@pytest.mark.parametrize("obstacle", ["taint", "ignore"])
@pytest.mark.parametrize("way_out", ["delete", "sequencing"])
def test_a_node_that_holds_a_barrier_is_named_and_each_way_out_works(obstacle, way_out):
    """UNA-5."""
    world = Guarded("ab")
    world.taint("b", BROKEN) if obstacle == "taint" else world.ignore("b")
    world.cr("first", packages={"base": package()}, priority=1, sequencing="all")
    world.plain()
    assert world.says("Stalled") == "Predecessor"
    assert "cannot finish on b" in world.condition("Stalled")["message"]
    if way_out == "delete":
        world.delete_node("b")
    else:
        world.cr("first", packages={"base": package()}, priority=1, sequencing="node")
    world.run()
    assert (world.says("Stalled"), world.status("a")) == (None, "complete")


def test_a_node_that_stays_unhealthy_halts_no_later_version():
    """UNA-2."""
    world = Guarded()
    world.gpus("a", 0)
    for version in ("1.0.0", "2.0.0"):
        world.roll(version, count=2)
        world.wait(2000)
        assert world.ran(f"{version}:config") in ("bcda", "bcad")  # it may share the last batch
        assert (world.says("Stalled"), world.condition("RolloutStopped")) == ("AlreadyUnhealthy", None)


def test_a_tolerated_failure_neither_halts_the_next_edit_nor_excuses_its_canary():
    """UNA-1."""
    world = Guarded()
    world.outcomes["d:driver-1.0.0:apply"] = "fail"
    world.roll(pkg={}, maxFailedPercent=50)
    world.wait(1000)
    world.outcomes["a:tuning-1.0.0:apply"] = "fail"
    packages = {"driver": package(), "tuning": package()}
    world.cr(packages=packages, interruptionBudget={"count": 1}, health={"maxFailedPercent": 50})
    world.wait(1000)
    assert (set(world.ran("tuning")) - {"d"}, world.says("Stalled")) == ({"a"}, "TooManyFailures")


def test_deleting_passed_nodes_takes_back_no_tolerance():
    """UNA-1."""
    world = Guarded()
    world.outcomes["d:driver-1.0.0:apply"] = "fail"
    world.roll(maxFailedPercent=50)
    world.wait(1000)
    world.delete_node("a")
    world.delete_node("b")
    world.restart()
    world.wait(100)
    assert (world.says("Stalled"), world.says("RolloutStopped")) == ("StageFailed", None)


@pytest.mark.parametrize("writes", range(3))
def test_a_crash_at_any_step_of_a_blip_starts_no_node_before_the_second_soak_has_passed(writes):
    """UNA-3."""
    world = Guarded("ab")
    world.roll(soak="1h")
    world.wait(100)
    for gpus in (7, 7, 8):
        world.gpus("a", gpus)
        world.now += 70
        world.step(writes=writes)
        world.restart()
        world.run()
    world.wait(3500)
    assert (world.ran("apply"), world.says("RolloutStopped"), world.says("Stalled")) == ("a", "TooManyFailures", None)
    world.wait(200)
    assert (world.ran("apply"), world.says("RolloutStopped")) == ("ab", None)


@pytest.mark.parametrize(("reboots", "stalled"), [(2, None), (3, "TooManyFailures")])
def test_a_canary_that_keeps_rebooting_fails_although_no_check_ever_sees_it_down(reboots, stalled):
    """UNA-3: each reboot restarts the soak, which would otherwise never end."""
    world = Guarded("a")
    world.roll(soak="30m")
    for number in range(reboots):
        world.wait(600)
        world.boot("a", str(number))
    world.wait(2000)
    assert (world.says("Stalled"), world.status("a")) == (stalled, "erroring" if stalled else "complete")


def test_after_a_completed_rollout_one_node_that_joins_may_fail_and_a_second_halts():
    """UNA-4."""
    world = Guarded("a")
    world.roll(pkg={}, count=3)
    world.wait(100)
    for name, halt in (("b", None), ("c", "TooManyFailures")):
        world.outcomes[f"{name}:driver-1.0.0:apply"] = "fail"
        world.add_node(name)
        node = world.nodes[name]
        world.nodes[name] = replace(node, metadata=replace(node.metadata, creation_timestamp=world.stamp()))
        world.wait(100)
        assert (world.status(name), world.says("RolloutStopped")) == ("erroring", halt)


@pytest.mark.parametrize(("gpus_before", "stalled"), [(0, None), (8, "TooManyFailures")])
def test_a_halt_for_an_earlier_fault_needs_no_person_while_another_node_may_still_pass(gpus_before, stalled):
    """UNA-1, UNA-2."""
    world = Guarded("ab")
    for name in "ab":
        world.gpus(name, gpus_before)
    world.roll(pkg={}, count=2, soak="1h")
    world.gpus("a", 8)
    world.gpus("b", 0)
    world.wait(700)
    assert (world.says("RolloutStopped"), world.says("Stalled")) == ("TooManyFailures", stalled)
