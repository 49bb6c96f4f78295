"""Jobs at the edge of a CR: of nodes that leave its selection, that do not go away, and that somebody relabelled
(ROL-1, JOB-3, JOB-15a, CON-13)."""

from typing import Any

import pytest

from nodewright.api import keys
from nodewright.model import pick
from nodewright.model.snapshot import Answer
from nodewright.model.write_key import node_key
from tests.unit.engine.machines import replace
from tests.unit.engine.world import CR_NAME, World, package

APPLY = "n1:kernel-1.0.0:apply"
POOL: dict[str, Any] = {"nodeSelectors": {"matchLabels": {"pool": "a"}}}


def started(**limits: Any) -> World:
    world = World("n1", "n2")
    for name in world.nodes:
        world.label(name, pool="a")
    world.cr(packages={"kernel": package()}, **POOL, **limits)
    world.settle()
    return world


def warnings(world: World) -> list[str]:
    return [e.reason for e in world.events if e.type.value == "Warning"]


@pytest.mark.parametrize(("outcome", "state"), [("succeed", "apply/complete"), ("fail", "apply/erroring")])
def test_a_job_that_ends_as_its_node_leaves_is_recorded_and_marked(outcome: str, state: str) -> None:
    """JOB-3, ROL-1: node state stays, so it says what happened, and the Job gets its TTL."""
    world = started()
    getattr(world, outcome)(APPLY)
    world.label("n1", pool=None)
    world.settle()
    assert world.stages("n1") == {"kernel|1.0.0": state}
    assert world.job(APPLY).metadata.annotations[keys.STATE_RECORDED] == "true"
    assert world.job(APPLY).spec.ttl_seconds_after_finished is not None
    assert world.status("n1") is None
    assert [e.action for e in world.events if e.node == "n1"] == ["apply"]


def test_a_node_that_leaves_at_work_holds_its_slot_until_it_is_given_back() -> None:
    """ROL-1, ROL-5: else one node more than the budget admits would be out of service, and both at work if the first
    came back.
    """
    world = started(interruptionBudget={"count": 1})
    world.label("n1", pool=None)
    world.settle()
    assert world.running() == [APPLY]
    assert world.plan().wake_at == world.now + 1
    world.finish_deletions()
    world.settle()
    assert world.running() == [APPLY.replace("n1", "n2")]


@pytest.mark.parametrize(("end", "runs"), [("fail", False), ("fail_attempt", True)])
def test_a_node_that_comes_back_goes_on_from_its_state(end: str, runs: bool) -> None:
    """ROL-1, JOB-6: a failure for good stays one, without a batch to count in; what was under way begins again."""
    world = started(interruptionBudget={"count": 1})
    getattr(world, end)(APPLY)
    world.settle()
    world.label("n1", pool=None)
    world.run()
    assert world.crs[CR_NAME].published["nodeStatus"] == {"n2": "complete"}
    world.label("n1", pool="a")
    world.settle()
    assert world.running() == ([APPLY] if runs else [])
    assert world.status("n1") == ("in_progress" if runs else "erroring")
    assert world.batch()["failedNodes"] == 0
    if not runs:
        world.delete_job(world.job(APPLY).metadata.name)
    world.run()
    assert world.status("n1") == "complete"


def test_a_dead_node_that_leaves_holds_no_slot() -> None:
    """LIF-4: its Job may never go."""
    world = started(interruptionBudget={"count": 1})
    world.ready("n1", "Unknown")
    world.label("n1", pool=None)
    world.settle()
    assert APPLY.replace("n1", "n2") in world.running()


def test_a_node_that_leaves_while_its_first_writes_are_under_way_holds_its_slot() -> None:
    """ROL-1, ROL-5: somebody edits nodeSelectors, and the Job that is being made is there a moment later."""
    world = World("n1", "n2")
    for name in world.nodes:
        world.label(name, pool="a")
    fields: dict[str, Any] = {"packages": {"kernel": package()}, "interruptionBudget": {"count": 1}}
    world.cr(**fields, **POOL)
    plan = world.plan()
    world.busy = {"n1": next(each.pick for each in plan.nodes if each.creates)}
    others = {"key": "example.com/name", "operator": "Exists"}
    world.label("n2", **{"example.com/name": "n2"})
    world.cr(**fields, nodeSelectors={"matchExpressions": [others]})
    world.settle()
    assert world.running() == []
    world.busy = {}
    world.settle()
    assert world.running() == [APPLY.replace("n1", "n2")]


@pytest.mark.parametrize(
    ("answer", "holds"),
    [
        (Answer("no answer within 30 s", 0.0, 9, "TransportError", passing=True), True),
        (Answer("denied", 0.0, 1, "Forbidden"), True),
        (Answer("denied", 0.0, 4, "Forbidden"), False),
    ],
)
def test_a_node_that_leaves_gives_its_slot_up_only_when_it_is_refused_again_and_again(
    answer: Answer, holds: bool
) -> None:
    """ROL-1, ROL-5, LIF-4: one request that went wrong is no reason to have one node more than allowed at work."""
    world = started(interruptionBudget={"count": 1})
    world.label("n1", pool=None)
    world.refused[node_key("n1")] = answer
    world.settle()
    assert world.running() == ([APPLY] if holds else [APPLY, APPLY.replace("n1", "n2")])


def test_a_late_completion_of_another_run_is_only_marked() -> None:
    """JOB-3, JOB-4: on a node that left, too."""
    world = started()
    world.succeed(APPLY)
    world.label("n1", pool=None)
    world.reset("n1")
    world.settle()
    assert world.state("n1") == {}
    assert world.job(APPLY).metadata.annotations[keys.STATE_RECORDED] == "true"


def test_on_malformed_state_the_job_of_a_node_that_left_waits_unmarked() -> None:
    """JOB-3."""
    world = started()
    world.succeed(APPLY)
    world.label("n1", pool=None)
    world.annotate("n1", **{keys.node_state_key(CR_NAME): "{"})
    world.settle()
    assert keys.STATE_RECORDED not in world.job(APPLY).metadata.annotations


def relabel(world: World, what: str, **labels: str) -> str:
    job = world.job(what)
    meta = replace(world.moved(job.metadata), labels={**job.metadata.labels, **labels})
    world.jobs[job.metadata.name] = replace(job, metadata=meta)
    return job.metadata.name


@pytest.mark.parametrize(
    "labels", [{keys.LABEL_STAGE: "config"}, {keys.LABEL_PACKAGE: "other-1.0.0"}, {keys.LABEL_STAGE: "interrupt"}]
)
def test_a_job_whose_labels_say_another_claim_than_its_name_is_never_touched(labels: dict[str, str]) -> None:
    """CON-13: running, ended, and whatever the stage; it shows, and with its labels back the stage goes on."""
    world = started()
    world.start(APPLY)
    name = relabel(world, APPLY, **labels)
    kept = world.jobs[name]
    world.settle()
    assert world.jobs[name] is kept
    assert world.status("n1") == "blocked"
    assert "JobNotCreated" in warnings(world)
    world.succeed(name)
    ended = world.jobs[name]
    world.settle()
    assert world.jobs[name] is ended
    assert world.stages("n1") == {"kernel|1.0.0": "apply/in_progress"}
    relabel(world, name, **{keys.LABEL_STAGE: "apply", keys.LABEL_PACKAGE: "kernel-1.0.0"})
    world.run()
    assert world.status("n1") == "complete"


def test_a_job_of_a_version_that_left_the_spec_is_still_our_own() -> None:
    """CON-13, CON-15: its annotation says whose it is; it goes (JOB-10)."""
    world = started()
    world.start(APPLY)
    world.cr(packages={"kernel": package("1.1.0")}, **POOL)
    world.step()
    assert world.job(APPLY).metadata.deletion_timestamp is not None


def test_a_pick_that_counts_for_nothing_keeps_no_leaving_node() -> None:
    """ROL-1, ROL-13b, ROL-14: status will never have its number, and the node would stay cordoned for ever."""
    world = World("n1")
    world.label("n1", pool="a")
    world.outcomes[APPLY] = "hang"
    world.cr(packages={"kernel": package(interrupt={"type": "noop"})}, **POOL)
    world.run()
    given = world.pick("n1")
    assert given is not None
    world.annotate("n1", **{keys.pick_key(CR_NAME): pick.dump(replace(given, rollout=given.rollout + 5))})
    world.label("n1", pool=None)
    world.run()
    assert (world.nodes["n1"].spec.unschedulable, world.pick("n1"), world.status("n1")) == (False, None, None)
