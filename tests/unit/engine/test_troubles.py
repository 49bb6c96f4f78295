"""What a person hears of a stage that waits (JOB-1, JOB-14 to JOB-15a): each said once while it lasts."""

from dataclasses import replace as replaced
from typing import Any

import pytest

from nodewright.api import keys
from nodewright.model.objects import Condition, ContainerState, ContainerStatus, ContainerTerminated, ContainerWaiting
from nodewright.model.snapshot import Answer
from nodewright.model.write_key import job_key
from tests.unit.engine.machines import RUNNING, replace
from tests.unit.engine.world import CR_NAME, World, package

APPLY = "n1:kernel-1.0.0:apply"


def started() -> World:
    world = World("n1")
    world.cr(packages={"kernel": package()})
    world.settle()
    return world


def warnings(world: World) -> list[str]:
    return [e.reason for e in world.events if e.type.value == "Warning"]


def waits(world: World, reason: str, message: str = "no such tag") -> None:
    """The newest pod's first container waits."""
    name = list(world.pods)[-1]
    status = ContainerStatus(
        name="init",
        image="registry/pkg:1.0.0",
        state=ContainerState(waiting=ContainerWaiting(reason=reason, message=message)),
    )
    pod = world.pods[name]
    world.pods[name] = replace(pod, status=replace(pod.status, init_container_statuses=(status,)))


def test_what_lasts_is_not_said_again_by_a_new_operator() -> None:
    """JOB-14, INT-4, LIF-2: its condition tells that it was said."""
    world = started()
    world.start(APPLY)
    waits(world, "ImagePullBackOff")
    world.settle()
    world.restart()
    world.settle()
    assert warnings(world) == ["ImagePullFailed"]
    world = World("n1")
    world.add_pod("n1", "web", labels={"workload": "training"})
    world.cr(
        packages={"kernel": package(interrupt={"type": "noop"})},
        podNonInterruptLabels={"matchLabels": {"workload": "training"}},
    )
    world.settle()
    shown = world.condition("Blocked")
    world.pods_unknown = True  # a new operator has to list them first
    world.restart()
    world.now += 5
    world.settle()
    assert world.condition("Blocked") == shown
    world.pods_unknown = False
    world.settle()
    assert world.condition("Blocked") == shown
    assert [e.reason for e in world.events if e.node is None] == ["NonInterruptPodsRunning"]


@pytest.mark.parametrize("reason", ["ImagePullBackOff", "ErrImagePull", "InvalidImageName"])
def test_an_image_that_cannot_be_pulled_shows_at_once_and_clears(reason: str) -> None:
    """JOB-14, B29: once per node, package and image."""
    world = started()
    world.start(APPLY)
    waits(world, reason)
    world.settle()
    world.now += 60
    waits(world, "ErrImagePull")
    world.settle()
    assert warnings(world) == ["ImagePullFailed"]
    assert all(part in world.events[0].note for part in ("n1", "kernel-1.0.0", "registry/pkg:1.0.0"))
    assert world.condition("ImagePullFailed")["status"] == "True"  # type: ignore[index]
    assert world.status("n1") == "in_progress"
    world.run()
    assert world.condition("ImagePullFailed")["status"] == "False"  # type: ignore[index]


@pytest.mark.parametrize(
    "reason",
    ["ErrImagePull", "RegistryUnavailable", "SignatureValidationFailed", "ImageInspectError", "ErrImageNeverPull"],
)
def test_the_condition_of_a_failing_pull_is_steady_while_the_kubelet_tries_and_backs_off(reason: str) -> None:
    """JOB-14: it says what the registry said, and no turn of the kubelet's back-off is a write of the status."""
    world = started()
    world.start(APPLY)
    said = 'rpc error: code = NotFound desc = failed to resolve reference "registry/pkg:1.0.0": not found'
    shown = []
    for _ in range(2):
        waits(world, reason, said)
        world.settle()
        shown.append(world.condition("ImagePullFailed"))
        waits(world, "ImagePullBackOff", f'Back-off pulling image "registry/pkg:1.0.0": {reason}: {said}')
        world.settle()
        shown.append(world.condition("ImagePullFailed"))
    assert said in shown[0]["message"]  # type: ignore[index]
    assert shown == [shown[0]] * 4
    assert warnings(world) == ["ImagePullFailed"]


def test_the_package_is_named_as_in_the_spec_where_its_label_cannot_be() -> None:
    """JOB-14, CON-14: an image tag cannot carry build metadata, a label value neither."""
    world = World("n1")
    world.cr(packages={"kernel": package("1.0.0+b1")})
    world.settle()
    (job,) = world.jobs
    world.start(job)
    waits(world, "InvalidImageName")
    world.settle()
    assert "package kernel-1.0.0+b1 on n1 " in world.events[0].note


@pytest.mark.parametrize("reason", ["CreateContainerConfigError", "CreateContainerError"])
def test_a_pod_whose_container_cannot_be_created_shows(reason: str) -> None:
    """JOB-15a: the kubelet tries it again without end, so that no attempt fails before the stage timeout."""
    world = started()
    world.start(APPLY)
    waits(world, reason)
    world.settle()
    assert warnings(world) == ["PodWaiting"]


def test_a_job_that_is_refused_shows_also_while_the_node_is_drained_for_another_package() -> None:
    """JOB-15a: the drain has its condition; of the Job nothing else would tell."""
    world = World("n1")
    world.add_pod("n1", "web", owner="")
    world.cr(
        packages={"kernel": package(), "drivers": package(interrupt={"type": "reboot"})}, drainConfig={"force": False}
    )
    (create,) = world.plan().outcomes["n1"].plan.creates
    world.refused[job_key(create.name)] = Answer("exceeded quota", world.now)
    for _ in range(4):
        world.step()
    assert warnings(world) == ["JobNotCreated"]
    assert world.condition("DrainBlocked")["status"] == "True"  # type: ignore[index]


def test_every_job_that_is_refused_on_a_node_shows() -> None:
    """JOB-15a: a node has one reason; each of its packages waits for a Job of its own."""
    world = World("n1")
    world.cr(packages={"kernel": package(), "drivers": package(), "tools": package()})
    names = [create.name for create in world.plan().outcomes["n1"].plan.creates]
    for name in names[:2]:
        world.refused[job_key(name)] = Answer("exceeded quota", world.now)
    world.settle()
    notes = [event.note for event in world.events if event.reason == "JobNotCreated"]
    assert sorted(notes) == sorted(f"Job {name} was rejected: exceeded quota (node n1)" for name in names[:2])


@pytest.mark.parametrize("restarts", [False, True])
def test_no_stage_is_said_to_run_while_a_job_that_was_refused_is_tried_again(restarts: bool) -> None:
    """ROL-20a, ROL-23: the condition would blink at each try, and be written for it."""
    world = World("n1")
    world.cr(packages={"kernel": package()})
    (create,) = world.plan().outcomes["n1"].plan.creates
    world.refused[job_key(create.name)] = Answer("exceeded quota", world.now)
    world.settle()
    if restarts:
        world.restart()
    world.now += 11
    plan = world.plan()
    assert [again.name for again in plan.outcomes["n1"].plan.creates] == [create.name]
    assert plan.status is not None
    assert {c["type"]: c["status"] for c in plan.status.build()["conditions"]}.get("ApplyPackage") != "True"
    world.apply(CR_NAME, plan)
    world.settle()
    assert world.condition("ApplyPackage")["status"] == "True"  # type: ignore[index]


def test_a_job_name_that_somebody_else_has_shows_while_another_package_is_at_work() -> None:
    """JOB-9."""
    world = World("n1")
    world.cr(packages={"kernel": package(), "drivers": package()})
    world.settle()
    job = world.job(APPLY)
    others = tuple(replace(owner, uid="another") for owner in job.metadata.owner_references)
    world.jobs[job.metadata.name] = replace(job, metadata=replace(job.metadata, owner_references=others))
    world.settle()
    assert "n1:drivers-1.0.0:apply" in world.running()
    assert warnings(world) == ["JobNotCreated"]


def test_a_failure_stalls_also_when_the_budget_admits_no_other_node() -> None:
    """ROL-22a: who waits for a budget of 0 waits for a person."""
    world = World("n1", "n2")
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 1})
    world.settle()
    world.outcomes = {APPLY: "fail"}
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 0})
    world.run()
    assert world.statuses() == {"n1": "erroring", "n2": "waiting"}
    assert world.condition("Stalled")["reason"] == "StageFailed"  # type: ignore[index]


def test_a_job_without_a_pod_shows_after_half_a_minute() -> None:
    """JOB-15a, B112: quota, pod security, a webhook."""
    world = started()
    assert world.plan().wake_at is not None
    world.now = world.plan().wake_at or 0.0
    world.settle()
    assert warnings(world) == ["PodNotCreated"]
    world.run()
    assert world.status("n1") == "complete"


@pytest.mark.parametrize("end", ["fail_attempt", "disrupt"])
def test_a_job_that_gets_no_further_pod_shows_once_the_next_attempt_is_overdue(end: str) -> None:
    """JOB-15a, LIF-4: the quota may be used up only between two attempts; the pod of the first is kept (JOB-7)."""
    world = started()
    world.start(APPLY)
    world.now += 600
    getattr(world, end)(APPLY)
    for seconds, told in ((30, []), (30, ["PodNotCreated"])):
        world.now += seconds
        world.settle()
        assert warnings(world) == told
    reason = world.plan().outcomes["n1"].reason
    assert reason is not None
    assert reason.code == "PodNotCreated"
    world.run()
    assert world.status("n1") == "complete"


def nudged_after(world: World, seconds: float) -> list[float]:
    """Go from one moment that the plan asks for to the next; the seconds after which the Job had a new nudge."""
    began, found, last = world.now, [], None
    while (wake := world.plan().wake_at) is not None and wake - began <= seconds:
        world.now = wake
        world.settle()
        nudged = world.job(APPLY).metadata.annotations.get(keys.NUDGED)
        if nudged != last:
            found.append(wake - began)
        last = nudged
    return found


@pytest.mark.parametrize(("end", "back_off"), [(None, 0), ("fail_attempt", 10), ("disrupt", 10)])
def test_a_job_that_gets_no_pod_is_nudged_ever_more_rarely(end: str | None, back_off: int) -> None:
    """JOB-9b: the first pod or a further one; the Job stays the same, and so does what people are told."""
    world = started()
    uid = world.job(APPLY).metadata.uid
    if end is not None:
        world.start(APPLY)
        getattr(world, end)(APPLY)
        world.settle()
    expected = [330, 660, 1320, 2640, 5280, 8880, 12480]
    assert nudged_after(world, 13000) == pytest.approx([back_off + each for each in expected], abs=2)
    assert world.job(APPLY).metadata.uid == uid
    assert warnings(world).count("PodNotCreated") == 1
    world.run()
    assert world.status("n1") == "complete"


@pytest.mark.parametrize("why", ["runs", "paused"])
def test_a_job_that_awaits_no_pod_is_not_nudged(why: str) -> None:
    """JOB-9b."""
    world = started()
    if why == "runs":
        world.start(APPLY)
    else:
        world.order(pause="true")
    world.settle()
    world.now += 1000
    world.settle()
    assert keys.NUDGED not in world.job(APPLY).metadata.annotations


def test_a_job_whose_pod_ended_well_waits_for_no_further_one() -> None:
    """JOB-15a: a Job controller with much to do, or a new leader of it, may take a while to say that the Job is
    complete.
    """
    world = started()
    world.start(APPLY)
    world.succeed(APPLY)
    job = world.job(APPLY)
    world.jobs[job.metadata.name] = replace(job, status=replace(job.status, conditions=()))
    world.now += 100
    world.settle()
    assert warnings(world) == []


def test_a_member_that_is_to_go_on_under_a_budget_of_0_says_so() -> None:
    """ROL-5, ROL-10a: it does not wait for a batch, and nobody is in one."""
    world = started()
    world.outcomes = {APPLY: "fail"}
    world.run()
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 0})
    world.reset("n1")
    world.run()
    reason = world.plan().outcomes["n1"].reason
    assert reason is not None
    assert (world.status("n1"), reason.code) == ("waiting", "BudgetZero")


def test_a_pod_the_kubelet_never_acknowledges_is_left_alone() -> None:
    """JOB-15, JOB-15b: in progress, no event before ten minutes; explain names it."""
    world = started()
    pod = world.start(APPLY)
    world.pods[pod.metadata.name] = replace(
        pod, status=replace(pod.status, start_time=None, init_container_statuses=())
    )
    world.settle()
    world.now += 590
    world.settle()
    assert (warnings(world), world.status("n1")) == ([], "in_progress")
    assert world.running() == [APPLY]


def test_a_stage_past_its_timeout_by_our_clock_shows() -> None:
    """JOB-1: only the kubelet enforces it."""
    world = started()
    pod = world.start(APPLY)
    running = ContainerStatus(name="init", state=RUNNING)
    status = replace(pod.status, phase="Running", init_container_statuses=(running,))
    world.pods[pod.metadata.name] = replace(pod, spec=replace(pod.spec, active_deadline_seconds=600), status=status)
    world.settle()
    world.now += 629
    world.settle()
    assert warnings(world) == []
    world.now += 31
    world.settle()
    assert warnings(world) == ["StageOverdue"]


@pytest.mark.parametrize(("ready", "fresh"), [("True", True), ("Unknown", False)])
def test_a_resumed_job_without_a_pod_is_made_anew_on_a_ready_node(ready: str, fresh: bool) -> None:
    """JOB-15a, B139: after two minutes."""
    world = started()
    world.order(pause="true")
    world.settle()
    world.order(pause=None)
    world.settle()
    node = world.nodes["n1"]
    conditions = tuple(replace(c, status=ready) if c.type == "Ready" else c for c in node.status.conditions)
    world.nodes["n1"] = replace(node, status=replace(node.status, conditions=conditions))
    world.now += 110
    world.settle()
    assert world.job(APPLY).metadata.deletion_timestamp is None
    world.now += 10
    world.step()
    assert (world.job(APPLY).metadata.deletion_timestamp is not None) is fresh


def test_a_trouble_that_comes_back_is_said_again() -> None:
    """JOB-15a."""
    world = started()
    world.start(APPLY)
    waits(world, "ErrImagePull")
    world.settle()
    ((name, pod),) = world.pods.items()
    world.pods[name] = replace(
        pod, status=replace(pod.status, init_container_statuses=(ContainerStatus(state=RUNNING),))
    )
    world.settle()
    waits(world, "ErrImagePull")
    world.settle()
    assert warnings(world) == ["ImagePullFailed"] * 2


def test_the_action_of_an_event_about_a_stage_is_the_stage() -> None:
    """OBS-6a."""
    world = World("n1")
    world.cr(packages={"kernel": package()})
    world.settle()
    world.now += 31
    world.settle()
    assert [(event.reason, event.action) for event in world.events if event.type == "Warning"] == [
        ("PodNotCreated", "apply")
    ]


@pytest.mark.parametrize("reason", ["PodInitializing", "ContainerCreating"])
def test_a_pod_whose_containers_are_listed_as_waiting_for_its_volumes_shows(reason: str) -> None:
    """JOB-15a: as a real kubelet lists them while a ConfigMap or volume is missing."""
    world = started()
    world.start(APPLY)
    waits(world, reason)
    world.settle()
    world.now += 31
    world.settle()
    assert warnings(world) == ["PodWaiting"]


def test_a_pod_whose_image_is_being_pulled_is_no_trouble() -> None:
    """JOB-15a: its volumes are mounted, says the kubelet."""
    world = started()
    world.start(APPLY)
    waits(world, "PodInitializing")
    name = list(world.pods)[-1]
    pod = world.pods[name]
    mounted = (Condition(type="PodReadyToStartContainers", status="True"),)
    world.pods[name] = replace(pod, status=replace(pod.status, conditions=mounted))
    world.settle()
    world.now += 300
    world.settle()
    assert warnings(world) == []


@pytest.mark.parametrize("settings", [{"agent_image": "agent:2.0.0"}, {"image_pull_secret": "registry"}])
@pytest.mark.parametrize("step", ["", "running", "ended"])
def test_a_stage_that_waits_for_an_image_begins_anew_once_the_operator_is_told_better(
    settings: dict[str, Any], step: str
) -> None:
    """JOB-10, JOB-14: it waited until its deadline, and so did each retry. One with a step that ran goes on."""
    world = started()
    world.start(APPLY)
    waits(world, "ImagePullBackOff")
    if step:
        state = ContainerState(terminated=ContainerTerminated(exit_code=0)) if step == "ended" else RUNNING
        name = list(world.pods)[-1]
        pod = world.pods[name]
        ran = ContainerStatus(name="kernel-apply", image="agent:1.0.0", state=state)
        copied = ContainerStatus(name="kernel-init", state=ContainerState(terminated=ContainerTerminated(exit_code=0)))
        statuses = (copied, ran, *pod.status.init_container_statuses)
        world.pods[name] = replace(pod, status=replace(pod.status, init_container_statuses=statuses))
    world.settings = replaced(world.settings, **settings)
    world.restart()
    world.settle()
    assert (world.job(APPLY).metadata.deletion_timestamp is not None) is (not step)
