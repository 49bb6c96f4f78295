"""When batch state returns to its start (ROL-15), and what a reset of a node does (CHG-14)."""

from typing import Any

import pytest

from nodewright.api import keys
from nodewright.model.times import rfc3339
from tests.unit.engine.world import CR_NAME, World, package

AT_START = {
    "currentBatch": 1, "evaluated": False, "consecutiveFailures": 0, "completedNodes": 0, "failedNodes": 0,
    "shouldStop": False, "lastBatchSize": 0, "lastBatchFailed": False,
}  # fmt: skip


def rolled_out(**fields: Any) -> World:
    world = World("n1", "n2")
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 1}, **fields)
    world.run()
    return world


def numbers(world: World) -> dict[str, int]:
    return {n: p.order for n in world.nodes if (p := world.pick(n)) is not None and not p.over}


def test_completion_resets_and_the_next_numbers_start_at_0() -> None:
    """ROL-15, ROL-14."""
    world = rolled_out()
    published = world.crs[CR_NAME].published
    assert (published["rollout"], published["nodeOrderOffset"], world.batch()) == (2, 0, AT_START)
    world.add_node("n3")
    world.settle()
    assert numbers(world) == {"n3": 0}


def test_completion_keeps_the_state_when_told_so() -> None:
    """ROL-15: deploymentPolicyOptions win."""
    world = rolled_out(deploymentPolicyOptions={"resetBatchStateOnCompletion": False})
    published = world.crs[CR_NAME].published
    assert (published["rollout"], published["nodeOrderOffset"], world.batch()["completedNodes"]) == (1, 2, 2)


def test_a_changed_package_list_resets_before_anything_is_picked() -> None:
    """ROL-15: a restart neither repeats nor misses it."""
    world = World("n1", "n2", "n3")
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 1})
    world.outcomes = {"n2:kernel-1.0.0:apply": "hang"}
    world.run()
    assert world.batch()["currentBatch"] == 2
    world.cr(packages={"kernel": package("1.1.0")}, interruptionBudget={"count": 1})
    world.status_lost = True
    world.restart()
    world.settle()
    assert world.crs[CR_NAME].published["rollout"] == 1
    assert numbers(world) == {"n2": 1}
    world.status_lost = False
    world.settle()
    assert (world.crs[CR_NAME].published["rollout"], world.crs[CR_NAME].published["packageList"]) == (2, "kernel:1.1.0")
    pick = world.pick("n2")
    assert pick is not None
    assert (pick.rollout, pick.batch, pick.order) == (2, 1, 1)  # stays, with its number
    world.outcomes.clear()
    seen: dict[str, int] = {}
    while world.crs[CR_NAME].published["status"] != "complete":
        world.settle()
        seen |= numbers(world)
        world.turn()
    assert seen == {"n2": 1, "n1": 2, "n3": 3}  # new numbers start above theirs


def test_a_failed_member_stays_in_the_new_rollout() -> None:
    """ROL-15: a begun entry, a failed one too."""
    world = World("n1", "n2")
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 1})
    world.settle()
    world.fail("n1:kernel-1.0.0:apply")
    world.settle()
    world.cr(packages={"kernel": package(), "net": package()}, interruptionBudget={"count": 2})
    world.settle()
    pick = world.pick("n1")
    assert pick is not None
    assert (pick.rollout, pick.order) == (2, 0)


@pytest.mark.parametrize("cause", ["deployment-policy reset", "package"])
def test_what_failed_before_does_not_stop_the_new_rollout(cause: str) -> None:
    """ROL-15, ROL-11: a compartment that is reset after a stop goes on without the failed node, not for one batch at a
    time.
    """
    world = World("n1", "n2", "n3", "n4")
    stopping = {"fixed": {"initialBatch": 1, "failureThreshold": 1, "safetyLimit": 100}}
    world.policy(default={"budget": {"count": 1}, "strategy": stopping}, compartments=[])
    world.cr(packages={"kernel": package()}, deploymentPolicy="policy")
    world.outcomes = {"n1:kernel-1.0.0:apply": "fail"}
    world.run()
    assert world.batch()["shouldStop"]
    if cause == "package":
        late = package(dependsOn={"kernel": "1.0.0"})
        world.cr(packages={"kernel": package(), "late": late}, deploymentPolicy="policy")
    else:
        default = {**world.compartments()["__default__"], "batchState": AT_START}
        world.publish(rollout=2, nodeOrderOffset=0, compartmentStatuses={"__default__": default})
    world.ignore("n1")
    world.settle()
    world.ignore("n1", on=False)  # nothing has run there since: that is no news either
    world.run()
    assert world.statuses() == {"n1": "erroring", "n2": "complete", "n3": "complete", "n4": "complete"}
    assert (world.batch()["failedNodes"], world.batch()["shouldStop"]) == (0, False)
    world.delete_job(world.job("n1:kernel-1.0.0:apply").metadata.name)  # it fails again, and now in this rollout
    world.run()
    assert world.batch()["failedNodes"] == 1


@pytest.mark.parametrize("writes", range(6))
def test_a_crash_during_the_reset_changes_nothing_of_it(writes: int) -> None:
    """ROL-15, LIF-2."""
    world = rolled_out()
    world.cr(packages={"kernel": package("2.0.0")}, interruptionBudget={"count": 1})
    world.step(writes=writes)
    world.run()
    assert set(world.statuses().values()) == {"complete"}
    assert world.crs[CR_NAME].published["rollout"] in (3, 4)
    assert len([w for w, _ in world.started if ":upgrade" in w]) == 2


def test_a_status_that_was_wiped_starts_above_every_pick_on_a_node() -> None:
    """ROL-13: `rollout` is above any found on a node, so that old picks count in no batch."""
    world = rolled_out()
    world.publish(rollout=None, compartmentStatuses=None, nodeOrderOffset=None, packageList=None)
    world.run()
    assert world.crs[CR_NAME].published["rollout"] == 2


def test_a_rollout_below_one_on_a_node_is_corrected() -> None:
    """LIF-1, ROL-13, ROL-13b: nodes win over a status without a number; a member at work keeps its number."""
    world = World("n1")
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 1})
    world.settle()
    text = '{"rollout":7,"batch":1,"compartment":"__default__","order":5,"time":"t"}'
    world.annotate("n1", **{keys.pick_key(CR_NAME): text})
    world.publish(rollout=None)
    world.settle()
    assert world.crs[CR_NAME].published["rollout"] == 8
    pick = world.pick("n1")
    assert pick is not None
    assert (pick.rollout, pick.order) == (8, 5)


def test_a_node_taken_in_gets_its_number_only_once_the_rollout_is_there() -> None:
    """ROL-15: its Job runs on, its next stage waits for the reset's patch."""
    world = World("n1")
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 1})
    world.settle()
    world.turn()
    world.annotate("n1", **{keys.pick_key(CR_NAME): None})
    world.publish(rollout=None, packageList=None)
    world.status_lost = True
    world.settle()
    assert world.pick("n1") is None
    assert world.running() == ["n1:kernel-1.0.0:apply"]
    world.status_lost = False
    world.settle()
    pick = world.pick("n1")
    assert pick is not None
    assert (pick.rollout, pick.batch, pick.order) == (1, 1, 0)


def test_a_reset_node_runs_everything_again_once() -> None:
    """CHG-14, B22: the finished Jobs go first, then the stages run again."""
    world = rolled_out()
    world.started.clear()
    world.reset("n1")
    world.settle()
    assert world.running() == []  # the old Jobs still hold the names
    world.run()
    assert [what for what, _ in world.started] == ["n1:kernel-1.0.0:apply", "n1:kernel-1.0.0:config"]
    assert world.statuses() == {"n1": "complete", "n2": "complete"}


def test_one_removed_entry_reruns_that_package_alone() -> None:
    """CHG-14."""
    world = World("n1")
    world.cr(packages={"aa": package(), "bb": package()})
    world.run()
    world.started.clear()
    world.reset("n1", "aa|1.0.0")
    world.run()
    assert [what for what, _ in world.started] == ["n1:aa-1.0.0:apply", "n1:aa-1.0.0:config"]


def test_a_reset_keeps_the_cordon_annotation_so_that_the_rerun_releases_it() -> None:
    """CHG-14, B89."""
    world = World("n1")
    world.cr(packages={"kernel": package(interrupt={"type": "noop"})})
    world.run()
    world.annotate("n1", **{keys.cordon_key(CR_NAME): "true"})
    world.reset("n1")
    world.step()
    assert world.nodes["n1"].metadata.annotations[keys.cordon_key(CR_NAME)] == "true"
    world.run()
    assert keys.cordon_key(CR_NAME) not in world.nodes["n1"].metadata.annotations


@pytest.mark.parametrize(("paused", "members"), [(False, 1), (True, 10)])
def test_a_reset_under_pause_begins_with_a_whole_batch(paused: bool, members: int) -> None:
    """ROL-10, CLI-7: a batch that has a member takes no other, and nodes are reset one after the other."""
    world = World(*(f"n{i:02}" for i in range(12)))
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 10})
    world.run()
    for name in tuple(world.jobs):
        world.drop(name)  # their time is over
    world.order(pause="true" if paused else None)
    for name in world.nodes:
        world.settle()
        world.reset(name)
    world.order(pause=None)
    world.settle()
    assert len(world.running()) == members


@pytest.mark.parametrize("entry", ["kernel|1.0.0", None])
def test_a_failed_node_that_is_reset_runs_again_in_a_stopped_compartment(entry: str | None) -> None:
    """ROL-10a, CHG-14: its old Job goes first, and the node is a member all the same; nobody else is picked."""
    world = World("n1", "n2")
    strategy = {"fixed": {"initialBatch": 1, "failureThreshold": 1, "safetyLimit": 100}}
    world.policy(default={"budget": {"count": 1}, "strategy": strategy}, resetBatchStateOnCompletion=False)
    world.cr(packages={"kernel": package()}, deploymentPolicy="policy")
    world.outcomes["n1:kernel-1.0.0:apply"] = "fail"
    world.run()
    assert world.statuses() == {"n1": "erroring", "n2": "waiting"}
    world.outcomes.clear()
    world.reset("n1", entry)
    world.run()
    assert world.statuses() == {"n1": "complete", "n2": "waiting"}
    assert world.condition("RolloutStopped")["status"] == "True"  # type: ignore[index]
    assert world.condition("Stalled")["status"] == "True"  # type: ignore[index]
    world.delete_node("n2")
    world.run()
    assert world.condition("Ready")["status"] == "True"  # type: ignore[index]
    assert world.condition("Stalled")["status"] == "False"  # type: ignore[index]  # ROL-22a: nobody is left to be held


@pytest.mark.parametrize("meanwhile", ["slot", "pause", "disable", "ignore"])
def test_a_failed_node_that_is_reset_while_it_may_not_start_runs_again_later_in_a_stopped_compartment(
    meanwhile: str,
) -> None:
    """ROL-10a, CHG-14: its old Job goes at once, and the node stays a member until its turn comes."""
    world = World("n1", "n2", "n3")
    strategy = {"fixed": {"initialBatch": 1, "failureThreshold": 2, "safetyLimit": 100}}
    world.policy(default={"budget": {"count": 1}, "strategy": strategy})
    world.cr(packages={"kernel": package()}, deploymentPolicy="policy")
    world.outcomes = {f"{name}:kernel-1.0.0:apply": "fail" for name in ("n1", "n2")}
    world.run()
    assert world.statuses() == {"n1": "erroring", "n2": "erroring", "n3": "waiting"}
    world.outcomes.clear()
    if meanwhile == "slot":
        world.reset("n1")  # and gets it
    elif meanwhile == "ignore":
        world.ignore("n2")
    else:
        world.order(**{meanwhile: "true"})
    world.reset("n2")
    world.run()
    world.order(pause=None, disable=None)
    world.ignore("n2", on=False)
    world.run()
    assert (world.status("n2"), world.status("n3")) == ("complete", "waiting")


def test_a_stop_is_told_also_while_the_policy_is_missing() -> None:
    """ROL-11, ROL-16, ROL-23: batch state stays as it is, and the condition that tells of it; a reset ends both."""
    world = World("n1", "n2")
    strategy = {"fixed": {"initialBatch": 1, "failureThreshold": 1, "safetyLimit": 100}}
    world.policy(default={"budget": {"count": 1}, "strategy": strategy})
    world.cr(packages={"kernel": package()}, deploymentPolicy="policy")
    world.outcomes["n1:kernel-1.0.0:apply"] = "fail"
    world.run()
    before = world.condition("RolloutStopped")
    assert before is not None
    policy = world.policies.pop("policy")
    world.now += 60
    world.run()
    assert (world.batch()["shouldStop"], world.condition("RolloutStopped")) == (True, before)
    world.policies["policy"] = policy
    world.run()
    assert (world.status("n2"), world.condition("RolloutStopped")) == ("waiting", before)
    world.policies.clear()
    world.publish(rollout=None, compartmentStatuses=None)
    world.run()
    assert (world.condition("RolloutStopped") or {})["status"] == "False"


def test_a_stop_names_what_failed_in_the_compartment_wherever_its_labels_put_it() -> None:
    """ROL-12, ROL-23: a member that is relabelled fails in the batch it was picked in, and no other compartment has
    failed by it.
    """
    world = World("n1", "n2", "n3", "n4")
    stops = {
        "budget": {"count": 1},
        "strategy": {"fixed": {"initialBatch": 1, "failureThreshold": 1, "safetyLimit": 100}},
    }
    world.policy(default=stops, compartments=[{"name": "a", "selector": {"matchLabels": {"tier": "a"}}, **stops}])
    world.label("n1", tier="a")
    world.label("n2", tier="a")
    world.cr(packages={"kernel": package()}, deploymentPolicy="policy")
    world.settle()
    world.label("n1", tier=None)
    world.outcomes = dict.fromkeys(["n1:kernel-1.0.0:apply", "n3:kernel-1.0.0:apply"], "fail")
    world.run()
    message = world.condition("RolloutStopped")["message"]  # type: ignore[index]
    assert "compartment a stopped after batch 1: failed node n1" in message
    assert "compartment __default__ stopped after batch 1: failed node n3" in message


@pytest.mark.parametrize("is_killed", [False, True])
def test_the_first_batch_after_a_reset_is_a_whole_one(is_killed):
    """SAF-17: the nodes are reset one by one, and the hold of a command that was killed expires."""
    world = World("n1", "n2", "n3", "n4")
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 3})
    world.run()
    world.order(**{"resetting-until": rfc3339(world.now + 60)})
    for node in world.nodes:
        world.reset(node)
        world.run()
    if is_killed:
        world.now = world.plan().wake_at
    else:
        world.order(**{"resetting-until": None})
    world.run()
    assert [world.pick(node).batch for node in world.nodes] == [1, 1, 1, 2]
