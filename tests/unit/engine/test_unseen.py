"""Every node that does not move has a visible cause that says who can mend it (JOB-15b, ROL-3a, ROL-13a to ROL-20a,
CON-16a).
"""

from typing import Any

import pytest

from nodewright.api import keys
from nodewright.model import pick
from nodewright.model.objects import Condition, ConfigMap, NodeStatus, ObjectMeta, PodStatus
from nodewright.model.pick import Pick
from nodewright.model.reason import Code
from nodewright.model.snapshot import Answer
from nodewright.model.write_key import configmap_key, node_key
from tests.unit.engine.machines import replace
from tests.unit.engine.world import CR_NAME, World, package

APPLY = "n1:aa-1.0.0:apply"


def warnings(world: World, reason: str) -> list[str]:
    return [e.note for e in world.events if e.reason == reason]


def held(world: World, node: str, cr: str = CR_NAME) -> Any:
    return world.plan(cr).outcomes[node].reason


def set_ready(world: World, node: str, status: str, reason: str = "NodeStatusUnknown") -> None:
    ready = Condition(type="Ready", status=status, reason=reason, message="Kubelet stopped posting node status.")
    world.nodes[node] = replace(world.nodes[node], status=NodeStatus(conditions=(ready,)))


def unacknowledged() -> World:
    world = World("n1", "n2")
    world.cr(packages={"aa": package()}, interruptionBudget={"count": 1})
    world.settle()
    set_ready(world, "n1", "Unknown")
    pod = world.start(APPLY)
    world.pods[pod.metadata.name] = replace(pod, status=PodStatus(phase="Pending"))
    return world


def test_a_rerun_does_not_call_a_kubelet_unresponsive_that_refused_the_last_attempt() -> None:
    """JOB-15b: the stage has failed, and its pods stay until its Job is gone; nobody waits for that kubelet."""
    world = World("n1")
    world.cr(packages={"aa": package()})
    world.settle()
    world.fail_attempt(APPLY)
    world.refuse(APPLY)
    world.settle()
    assert world.status("n1") == "erroring"
    world.now += 3600
    world.reset("n1")
    world.settle()
    assert world.job(APPLY).metadata.deletion_timestamp is not None
    assert (world.condition("NodesUnresponsive"), warnings(world, "NodesUnresponsive")) == (None, [])


def test_a_pod_without_acknowledgement_for_ten_minutes_is_no_secret() -> None:
    """JOB-15b: the condition names the node with its own reason, a Warning once, and the slot is kept."""
    world = unacknowledged()
    world.now += 590
    world.settle()
    assert world.condition("NodesUnresponsive") is None
    world.now += 11
    world.settle()
    condition = world.condition("NodesUnresponsive")
    assert condition is not None
    assert "n1" in condition["message"]
    assert "Kubelet stopped posting node status" in condition["message"]
    assert "label it nodewright.nvidia.com/ignore=true" in condition["message"]
    world.now += 600
    world.settle()
    assert len(warnings(world, "NodesUnresponsive")) == 1
    assert held(world, "n1").code is Code.UNRESPONSIVE
    assert (world.status("n1"), world.status("n2")) == ("in_progress", "waiting")
    assert world.condition("Stalled") is None


def test_after_the_stage_timeout_a_rollout_that_only_waits_for_silent_kubelets_is_stalled() -> None:
    """JOB-15b, ROL-22a; a node that comes back ends it."""
    world = unacknowledged()
    world.now += 3601
    world.settle()
    stalled = world.condition("Stalled")
    assert stalled is not None
    assert (stalled["status"], stalled["reason"]) == ("True", "NodesUnresponsive")
    world.run()
    assert world.condition("Stalled")["status"] == "False"  # type: ignore[index]
    assert world.condition("NodesUnresponsive")["status"] == "False"  # type: ignore[index]
    assert world.status("n2") == "complete"


def test_a_stage_that_failed_comes_before_silent_kubelets() -> None:
    """ROL-22a: in this order; the kubelets have a condition of their own."""
    world = World("n1", "n2")
    world.cr(packages={"aa": package()})
    world.settle()
    pod = world.start("n1:aa-1.0.0:apply")
    world.pods[pod.metadata.name] = replace(pod, status=PodStatus(phase="Pending"))
    world.fail("n2:aa-1.0.0:apply")
    world.settle()
    assert world.condition("Stalled") is None
    world.now += 3700
    world.settle()
    assert world.condition("Stalled")["reason"] == "StageFailed"  # type: ignore[index]
    assert world.condition("NodesUnresponsive")["status"] == "True"  # type: ignore[index]


def test_a_kubelet_that_keeps_refusing_is_named_with_its_reason() -> None:
    """JOB-15b: over one Job after the other, each failed without proof (JOB-6)."""
    world = World("n1")
    world.cr(packages={"aa": package()})
    world.settle()
    began = world.now
    while world.condition("NodesUnresponsive") is None and world.now < began + 3000:
        jobs = [job for job in world.jobs.values() if not job.finished and job.metadata.deletion_timestamp is None]
        for job in jobs:
            world.refuse(job.metadata.name)
        for name, one in list(world.pods.items()):
            if one.status.phase == "Failed":
                world.pods[name] = replace(one, status=PodStatus(phase="Failed", reason="Evicted", message="no disk"))
        world.settle()
        world.finish_deletions()
        world.now += 10
    condition = world.condition("NodesUnresponsive")
    assert condition is not None
    assert "Evicted no disk" in condition["message"]
    assert 500 <= world.now - began <= 1500


@pytest.mark.parametrize(
    ("toleration", "why"),
    [
        ({"key": "gpu", "operator": "Equal", "value": "b"}, "its value is 'b'"),
        ({"key": "gpu"}, "its value is ''"),
        ({"key": "gpu", "operator": "Exists", "effect": "NoExecute"}, "its effect is NoExecute"),
    ],
)
def test_a_taint_is_told_with_its_value_and_why_a_toleration_does_not_match(
    toleration: dict[str, str], why: str
) -> None:
    """ROL-3a."""
    world = World("n1")
    world.taint("n1", ("gpu", "NoSchedule"))
    taints = world.nodes["n1"].spec.taints
    world.nodes["n1"] = replace(
        world.nodes["n1"], spec=replace(world.nodes["n1"].spec, taints=(replace(taints[0], value="a"),))
    )
    world.cr(packages={"aa": package()}, additionalTolerations=[toleration])
    world.settle()
    for text in (world.condition("TaintNotTolerable")["message"], held(world, "n1").text):  # type: ignore[index]
        assert "gpu=a:NoSchedule" in text
        assert why in text


@pytest.mark.parametrize("key", ["unreachable", "disk-pressure"])
def test_nobody_is_told_to_remove_a_taint_that_kubernetes_puts_back(key: str) -> None:
    """ROL-3a, CLI-10: the way out is the node's, not the taint's."""
    world = World("n1")
    world.taint("n1", (f"node.kubernetes.io/{key}", "NoSchedule"))
    world.cr(packages={"aa": package()})
    world.settle()
    assert "the node recovers" in held(world, "n1").release
    world.taint("n1", (f"node.kubernetes.io/{key}", "NoSchedule"), ("gpu", "NoSchedule"))
    world.settle()
    assert "remove the taint" in held(world, "n1").release


def test_nodes_that_are_not_ready_are_picked_last() -> None:
    """ROL-13a."""
    world = World("n1", "n2", "n3")
    set_ready(world, "n1", "Unknown")
    set_ready(world, "n2", "False")
    world.cr(packages={"aa": package()}, interruptionBudget={"count": 1})
    world.settle()
    assert world.running() == ["n3:aa-1.0.0:apply"]


def test_a_node_cannot_reset_a_rollout_by_its_own_pick() -> None:
    """ROL-13b: a pick of a higher rollout than status has is void; batch state stays as it is."""
    world = World("n1", "n2", "n3")
    world.cr(packages={"aa": package()}, interruptionBudget={"count": 1})
    world.run()
    world.cr(packages={"aa": package("1.1.0")}, interruptionBudget={"count": 1})
    world.settle()
    before, number = world.batch(), world.crs[CR_NAME].published["rollout"]
    forged = Pick(number + 7, 5, "__default__", 2_000_000_000, "2026-01-01T00:00:00Z")
    world.annotate("n2", **{f"nodewright.nvidia.com/pick_{CR_NAME}": pick.dump(forged)})
    world.settle()
    assert (world.batch(), world.crs[CR_NAME].published["rollout"]) == (before, number)
    assert world.pick("n2") != forged
    assert world.running() == ["n1:aa-1.1.0:upgrade"]
    world.run()
    assert set(world.statuses().values()) == {"complete"}
    assert max(world.crs[CR_NAME].published["nodeOrderOffset"], 0) < 100


@pytest.mark.parametrize("order", ["pause", "disable"])
def test_the_reason_of_a_paused_or_disabled_cr_is_that_and_not_its_predecessor(order: str) -> None:
    """ROL-18a."""
    world = World("n1")
    world.cr("first", packages={"aa": package()}, priority=1)
    world.order("first", pause="true")
    world.cr("second", packages={"bb": package()}, priority=2)
    world.order("second", **{order: "true"})
    world.settle()
    assert held(world, "n1", "second").code is (Code.PAUSED if order == "pause" else Code.DISABLED)


@pytest.mark.parametrize("interrupt", [None, {"type": "noop"}])
@pytest.mark.parametrize("what", ["node", "ConfigMap"])
def test_status_is_not_written_for_a_node_that_cannot_be_written(what: str, interrupt: dict[str, Any] | None) -> None:
    """ROL-20a, CON-6: its pick and its runs, new at each try, were published each second, and each write asked for the
    next pass.
    """
    world = World("n1", "n2")
    world.cr(packages={"aa": package(interrupt=interrupt)}, interruptionBudget={"count": 1})
    for name in world.nodes:
        metadata = keys.node_metadata_configmap_name(cr=CR_NAME, node=name)
        world.refused[node_key(name) if what == "node" else configmap_key(metadata)] = Answer("too long", world.now, 3)
    seen = []
    for _ in range(3):
        draft = world.plan().status
        assert draft is not None
        world.publish(**draft.build())
        seen.append(world.crs[CR_NAME].published)
        world.now += 1
    assert seen[0] == seen[1] == seen[2]
    assert (seen[0]["nodeOrder"], seen[0]["nodeState"]) == ({}, {})


def test_a_node_whose_writes_are_refused_is_named() -> None:
    """ROL-20a: reason, one Warning per message, and no claim of a stage that has no Job."""
    world = World("n1", "n2")
    world.cr(packages={"aa": package()}, interruptionBudget={"count": 1})
    text = 'Node "n1" is invalid: metadata.annotations: Too long: may not be more than 262144 bytes'
    world.refused[node_key("n1")] = Answer(text=text, at=world.now, reason="Invalid")
    world.refused[node_key("n2")] = Answer(text=text.replace("n1", "n2"), at=world.now, reason="Invalid")
    for _ in range(3):
        plan = world.plan()
        world.events += plan.events
        assert plan.status is not None
        conditions = {c["type"]: c for c in plan.status.build()["conditions"]}
        assert "ApplyPackage" not in conditions
        world.now += 10
    reason = world.plan().outcomes["n1"].reason
    assert reason is not None
    assert (reason.code, "Too long" in reason.text) == (Code.WRITE_FAILED, True)
    assert len(warnings(world, "NodeNotWritten")) == 2


def test_a_node_whose_metadata_configmap_is_refused_is_named() -> None:
    """ROL-20a, LIF-12: a quota, say; the ConfigMap comes before the entry and the Job, so nothing
    happens on the node.
    """
    world = World("n1", "n2")
    world.cr(packages={"aa": package()})
    name = keys.node_metadata_configmap_name(cr=CR_NAME, node="n1")
    world.refused[configmap_key(name)] = Answer("exceeded quota: configmaps", world.now, reason="Forbidden")
    plan = world.plan()
    world.events += plan.events
    reasons = {node: outcome.reason for node, outcome in plan.outcomes.items()}
    assert reasons["n1"] is not None
    assert (reasons["n1"].code, name in reasons["n1"].text) == (Code.WRITE_FAILED, True)
    assert reasons["n2"] is None
    assert len(warnings(world, "NodeNotWritten")) == 1


def failed_to_write(world: World, count: int) -> bool:
    """Whether n1 is said not to be written after so many writes in a row without an answer."""
    world.refused[node_key("n1")] = Answer("no answer within 30 s", world.now, count, "TransportError", passing=True)
    plan = world.plan()
    world.events += plan.events
    reason = plan.outcomes["n1"].reason
    return reason is not None and reason.code is Code.WRITE_FAILED


def test_a_node_whose_write_got_no_answer_is_not_called_refused() -> None:
    """ROL-20a: the API server was away for a moment. What goes on for seconds is named."""
    world = World("n1")
    world.cr(packages={"aa": package()})
    assert [(failed_to_write(world, count), len(warnings(world, "NodeNotWritten"))) for count in (1, 3, 4)] == [
        (False, 0),
        (False, 0),
        (True, 1),
    ]


def test_a_node_whose_last_write_landed_without_an_answer_is_not_called_refused() -> None:
    """ROL-20a, LIF-2: nothing is written there until its stage ends, which would take the reason back."""
    world = World("n1")
    world.cr(packages={"aa": package()})
    world.settle()
    world.restart()
    assert not failed_to_write(world, 9)
    assert warnings(world, "NodeNotWritten") == []


def coinciding() -> World:
    """Two CRs whose packages want the same ConfigMap: `gpu-node-tuning-1.0.0`."""
    world = World("n1")
    world.cr("gpu", packages={"node-tuning": package(configMap={"a": "1"})}, priority=1)
    world.cr("gpu-node", packages={"tuning": package(configMap={"a": "2"})}, priority=2)
    return world


@pytest.mark.parametrize("first", ["gpu", "gpu-node"])
def test_the_first_whose_turn_it_is_has_the_name(first: str) -> None:
    """CON-16a: whoever is planned first; the other says who has it and how to get out, and holds
    back nobody before it.
    """
    world = coinciding()
    world.settle(first)
    world.run()
    assert world.status("n1", "gpu") == "complete"
    assert world.status("n1", "gpu-node") == "blocked"
    stalled = world.condition("Stalled", "gpu-node")
    assert stalled is not None
    assert (stalled["status"], stalled["reason"]) == ("True", "ConfigMapTaken")
    assert "package node-tuning of NodeWright gpu" in stalled["message"]
    assert "rename" in stalled["message"]
    assert len(warnings(world, "ConfigMapTaken")) == 1


@pytest.mark.parametrize(
    ("answer", "reason"),
    [("AlreadyExists", "ConfigMapTaken"), ("Invalid", "ConfigMapRefused"), (None, "ConfigMapTaken")],
)
def test_a_configmap_that_cannot_be_written_stalls_until_somebody_mends_it(answer: str | None, reason: str) -> None:
    """ROL-22a, CON-16, CHG-5a: one made by hand has not the label by which ours are seen; only the
    refusal tells of it.
    """
    world = World("n1")
    name = "tuning-kernel-1.0.0"
    if answer is None:
        world.configmaps[name] = ConfigMap(ObjectMeta(name=name, uid="theirs"), {})
    else:
        world.refused[configmap_key(name)] = Answer("no", world.now, reason=answer)
    world.cr(packages={"kernel": package(configMap={"a": "1"})})
    world.run()
    stalled = world.condition("Stalled")
    assert stalled is not None
    assert (world.status("n1"), stalled["status"], stalled["reason"]) == ("blocked", "True", reason)
    assert name in stalled["message"]
    assert len(warnings(world, reason)) == 1
    world.refused.clear()
    world.configmaps.pop(name, None)
    world.run()
    assert (world.status("n1"), world.condition("Stalled")["status"]) == ("complete", "False")  # type: ignore[index]


def test_no_configmap_is_made_before_a_node_may_be_worked_on() -> None:
    """CON-16a."""
    world = World("n1")
    world.cr(packages={"aa": package(configMap={"a": "1"})})
    world.order(pause="true")
    world.settle()
    assert world.configmaps == {}
    world.order(pause=None)
    world.run()
    assert world.status("n1") == "complete"


def test_a_verdict_from_a_clock_that_was_ahead_ends_when_the_clock_is_corrected() -> None:
    """LIF-1, JOB-15b."""
    world = unacknowledged()
    world.settle()
    for step, code in ((3600, Code.UNRESPONSIVE), (-3600, Code.RUNNING), (3600, Code.UNRESPONSIVE)):
        world.now += step
        world.settle()
        assert held(world, "n1").code is code
