"""Each limit of a tolerance, on both sides of its edge."""

import pytest

from nodewright.engine.writes.autoscalers import ANNOTATIONS
from tests.unit.engine.guarded_world import BROKEN, POOL, REBOOTS, Guarded
from tests.unit.rollback.fleets import Fleet

HALT = "TooManyFailures"


def failing(names, failed):
    world = Guarded(names)
    world.outcomes |= {f"{name}:driver-1.0.0:apply": "fail" for name in failed}
    return world


@pytest.mark.parametrize(
    ("percent", "allowed", "failed", "halt"),
    [(49, 0, "c", HALT), (50, 0, "c", None), (99, 0, "cd", HALT), (50, 1, "cd", None), (50, 1, "cde", HALT)],
)
def test_two_passes_earn_their_share_rounded_down_on_top_of_max_failed(percent, allowed, failed, halt):
    """UNA-1."""
    world = failing("ab" + failed, failed)
    world.roll(count=None, pkg={}, stableFor="0s", maxFailedPercent=percent, maxFailed=allowed)
    assert world.says("RolloutStopped") == halt


@pytest.mark.parametrize(("failed", "halt"), [("acegj", HALT), ("acegk", None), ("abcd", None)])
def test_five_failures_among_ten_consecutive_nodes_halt_whatever_was_earned(failed, halt):
    """UNA-1."""
    world = failing("abcdefghijk", failed)
    world.roll(count=11, pkg={}, stableFor="0s", maxFailedPercent=100)
    assert world.says("RolloutStopped") == halt


@pytest.mark.parametrize(("second", "allowed", "halt"), [("c", 0, HALT), ("bc", 0, None), ("c", 1, None)])
def test_earned_tolerance_covers_a_failure_only_in_a_compartment_with_a_pass(second, allowed, halt):
    """UNA-1."""
    world, limits = failing("abc", "c"), {"budget": {"count": 3}, "strategy": {"fixed": {"initialBatch": 3}}}
    for name in second:
        world.label(name, pool="b")
    world.policy(default=limits, compartments=[{"name": "b", "selector": {"matchLabels": {"pool": "b"}}, **limits}])
    world.roll(count=None, pkg={}, more={"deploymentPolicy": "policy"}, maxFailedPercent=100, maxFailed=allowed)
    world.wait(100)
    assert world.says("Stalled") == (halt or "StageFailed")


@pytest.mark.parametrize(("blips", "stalled"), [("a", None), ("aa", HALT), ("abc", None), ("abcd", HALT)])
def test_a_node_repeats_its_soak_once_and_so_do_three_batches_in_a_row(blips, stalled):
    """UNA-3."""
    world = Guarded(sorted(set(blips)))
    world.roll(pkg={}, soak="10m")
    for name in blips:
        world.wait(100 if name in world.phases() else 700)
        assert world.phases()[name] == "soaking"
        world.gpus(name, 7)
        world.wait(70)
        world.gpus(name, 8)
    world.wait(700)
    assert (world.says("Stalled"), world.says("Ready") is None) == (stalled, bool(stalled))


def remove(world, name, after=10):
    end = world.now + after
    world.boot(name, "old", ready="Unknown")
    world.run()
    world.now = end
    world.delete_node(name)
    world.run()


@pytest.mark.parametrize(("gone", "halt"), [("a", HALT), ("b", None), ("bc", HALT)])
def test_one_node_may_be_deleted_in_its_reboot_once_another_has_passed(gone, halt):
    """UNA-4."""
    world = Guarded()
    world.roll(pkg=REBOOTS)
    if "a" not in gone:
        world.boot("a", "new")
        world.wait(100)
    for name in gone:
        assert world.ran(":interrupt")[-1] == name
        remove(world, name)
    assert world.says("RolloutStopped") == halt


@pytest.mark.parametrize(("passed_for", "halt"), [(3500, HALT), (3700, None)])
def test_a_node_that_died_soon_after_the_change_shows_no_turnover(passed_for, halt):
    """UNA-4."""
    world = Guarded("a").hang("b")
    world.roll(stableFor="0s")
    world.wait(passed_for)
    world.add_node("b")
    for name in "ab":
        remove(world, name)
    assert world.says("RolloutStopped") == halt


@pytest.mark.parametrize(
    ("other", "earlier", "down_for", "taints", "halt"),
    [
        ("cordoned, stopped", 3599, 119, (), None),
        ("cordoned, stopped", 3601, 119, (), HALT),
        ("cordoned, stopped", 600, 121, (), HALT),
        ("cordoned, stopped", 600, 10, (BROKEN,), HALT),
        ("cordoned", 600, 10, (), HALT),
        ("stopped", 600, 10, (), None),
        ("stopped in another pool", 600, 10, (), HALT),
    ],
)
def test_a_node_under_our_cordon_may_be_replaced_like_an_unchanged_one(other, earlier, down_for, taints, halt):
    """UNA-4."""
    world = Guarded("abz").hang("a")
    world.now = start = world.now // 1 + 1
    world.change_node("z", unschedulable="cordoned" in other)
    world.boot("z", "old", ready="Unknown" if "stopped" in other else "True")
    world.label("z", pool="cpu" if "another pool" in other else "gpu")
    world.delete_node("z")
    world.roll(more=POOL)
    world.now = start + earlier - down_for
    world.taint("a", *taints)
    remove(world, "a", down_for)
    assert (world.says("RolloutStopped"), "b" in world.ran()) == (halt, not halt)


def rolling_back(names):
    world = Fleet(*names)
    for version in ("1.0.0", "2.0.0"):
        world.roll(version, pkg={}, count=2)
        world.wait(200)
    world.rollback(1)
    assert world.ran("apply") == "ab"
    return world


@pytest.mark.parametrize(
    ("dead", "harmed", "halt"), [("a", "", None), ("ab", "", HALT), ("", "a", HALT), ("a", "b", HALT)]
)
def test_a_rollback_passes_one_dead_node_and_no_other_failure(dead, harmed, halt):
    """RBK-5."""
    world = rolling_back("abc")
    for name in dead:
        world.boot(name, "old", ready="Unknown")
    for name in harmed:
        world.gpus(name, 7)
    world.wait(700)
    assert (world.says("RolloutStopped"), "c" in world.ran()) == (halt, not halt)


def test_a_rollback_continues_when_its_dead_node_is_deleted():
    """RBK-5."""
    world = rolling_back("abcd")
    world.boot("a", "old", ready="Unknown")
    world.wait(620)
    assert world.ran("apply") == "abc"
    world.delete_node("a")
    world.wait(200)
    assert (world.says("RolloutStopped"), world.ran("apply")) == (None, "abcd")


def test_deleting_a_node_that_halted_a_rollback_lifts_nothing():
    """RBK-5, HLT-7a."""
    world = rolling_back("abc")
    world.gpus("a", 7)
    world.wait(700)
    world.delete_node("a")
    world.wait(200)
    assert (world.says("RolloutStopped"), world.ran("apply")) == (HALT, "ab")


def protected(world):
    return "".join(name for name, node in world.nodes.items() if set(ANNOTATIONS) <= node.metadata.annotations.keys())


@pytest.mark.parametrize("has_health", [True, False])
def test_with_health_a_node_is_protected_from_autoscalers_from_its_drain_until_it_passes(has_health):
    """OTH-3."""
    world = Guarded("ab").hang("b")
    world.add_pod("a", "slow")
    world.slow_pods.add("default/slow")
    world.roll() if has_health else world.plain()
    assert (world.ran(), protected(world)) == ("", "a" * has_health)
    world.remove_pod("default/slow")
    world.wait(100)
    assert (world.status("a"), protected(world)) == ("complete", "b" * has_health)


def test_a_failed_node_is_protected_from_autoscalers_until_it_is_ignored():
    """OTH-3."""
    world = failing("ab", "a")
    world.roll()
    assert (world.status("a"), protected(world)) == ("erroring", "a")
    world.ignore("a")
    world.run()
    assert "a" not in protected(world)
