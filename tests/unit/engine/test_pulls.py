"""`prePullImages` pulls images before a node is cordoned (WRK-2)."""

import dataclasses

import pytest
from msgspec import structs

from nodewright.api import keys
from nodewright.engine.plan import Engine
from nodewright.engine.steps.pulls import MOST_FAILURES
from nodewright.model.snapshot import UNKNOWN_AGENT_IMAGE, Answer
from nodewright.model.write_key import job_key
from tests.unit.engine.pulling import fail_pull, pull_of, pulling
from tests.unit.engine.world import CR_NAME, SETTINGS, World, package

KEY = keys.pull_key(CR_NAME)


def spec(budget=2, version="1.0.0", **more):
    packages = {"os": package(version, interrupt={"type": "reboot"})}
    return {"packages": packages, "interruptionBudget": {"count": budget}, "prePullImages": True} | more


def fleet(nodes=6, budget=2, **more) -> World:
    world = World(*(f"n{number}" for number in range(1, nodes + 1)))
    world.cr(**spec(budget, **more))
    return world


def cordoned(world) -> list[str]:
    return [name for name, node in world.nodes.items() if node.spec.unschedulable]


def pulled(world) -> list[str]:
    return [what.partition(":")[0] for what, _ in world.started if what.endswith(":pull")]


def test_the_job_pulls_all_images_and_has_no_access_to_the_host():
    """WRK-2"""
    world = fleet(1, packages={"os": package(), "gpu": package("2.0.0", agentImageOverride="other:1")})
    (create,) = world.plan().nodes[0].creates
    pod = create.body["spec"]["template"]["spec"]
    images = {"registry/pkg:1.0.0", "registry/pkg:2.0.0", "agent:1.0.0", "other:1"}
    assert {each["image"] for each in pod["containers"]} == images
    assert len({each["name"] for each in pod["containers"]}) == 4
    assert not {"volumes", "hostPID", "hostNetwork", "initContainers"} & pod.keys()
    assert pod["securityContext"]["runAsNonRoot"]
    assert not any(each["securityContext"].get("privileged") for each in pod["containers"])
    assert keys.LABEL_PACKAGE not in create.body["metadata"]["labels"]


@pytest.mark.parametrize("pacing", ["Batches", "Rolling"])
def test_one_budget_is_pulled_ahead_and_no_node_is_cordoned_before_its_pull(pacing):
    """WRK-2"""
    world = fleet(pacing=pacing)
    world.settle()
    assert (list(pulling(world)), cordoned(world), world.pick("n1")) == (["n1", "n2"], [], None)
    assert world.condition("Waiting")["reason"] == "PullingImages"
    world.outcomes |= {"n1:os-1.0.0:apply": "hang", "n2:os-1.0.0:apply": "hang"}
    world.run()
    assert (pulled(world), cordoned(world)) == (["n1", "n2", "n3", "n4"], ["n1", "n2"])
    assert world.condition("Waiting")["status"] == "False"


@pytest.mark.parametrize("writes", [3, None])
def test_each_node_is_pulled_once_across_crashes(writes):
    """WRK-2"""
    world = fleet(3)
    for _ in range(150):
        world.now += 1
        if not world.step(writes=writes):
            world.turn()
        assert all(KEY in world.nodes[name].metadata.annotations for name in cordoned(world))
    assert set(world.statuses().values()) == {"complete"}
    assert sorted(pulled(world)) == ["n1", "n2", "n3"]


def test_a_batch_waits_briefly_for_the_pulls_of_its_other_nodes():
    """WRK-2"""
    world = fleet()
    world.outcomes |= {pull_of("n2"): "hang", "n1:os-1.0.0:apply": "hang"}
    world.run()
    assert not cordoned(world)
    world.now = world.plan().wake_at
    world.settle()
    assert cordoned(world) == ["n1"]


@pytest.mark.parametrize("reason", ["ErrImagePull", "ImagePullBackOff", "InvalidImageName"])
def test_a_failed_pull_leaves_the_node_in_service_and_is_retried_with_back_off(reason):
    """WRK-2, JOB-14"""
    world = fleet(2, budget=1)
    world.settle()
    fail_pull(world, "n1", reason)
    stalls_at = world.now + 300
    world.outcomes[pull_of("n1")] = "hang"
    world.settle()
    assert list(pulling(world))[-1] == "n2"
    world.run()
    assert (world.statuses(), cordoned(world)) == ({"n1": "waiting", "n2": "complete"}, [])
    assert "package os on n1 cannot pull registry/pkg:1.0.0" in world.condition("ImagePullFailed")["message"]
    assert world.condition("Stalled") is None, "GUA-7: not before five minutes"
    for wait in (20, 40):
        world.now += 10
        world.settle()
        failed_at = world.now
        fail_pull(world, "n1")
        world.run()
        world.restart()
        assert (pulling(world), world.plan().wake_at) == ({}, failed_at + wait)
        world.now = failed_at + wait
    world.now = stalls_at
    world.settle()
    assert world.condition("Stalled")["reason"] == "ImagePullFailed"
    assert [event.reason for event in world.events].count("ImagePullFailed") == 1
    world.outcomes.clear()
    world.run()
    assert (world.status("n1"), world.condition("ImagePullFailed")["status"]) == ("complete", "False")


def test_a_wrong_image_slows_down_and_a_corrected_one_starts_immediately():
    """WRK-2"""
    world = fleet(30, budget=10)
    for _ in range(3):
        world.settle()
        for name in pulling(world):
            fail_pull(world, name)
        world.step()
        world.step()
        world.finish_deletions()
    assert len(set(pulled(world))) <= MOST_FAILURES + 10
    assert (pulling(world), cordoned(world)) == ({}, [])
    world.cr(**spec(10, "1.0.1"))
    world.settle()
    assert len(pulling(world)) == 10


@pytest.mark.parametrize(("outcome", "wait"), [("no pod", 120), ("hang", 3600), ("fail", 0)])
def test_a_pull_that_never_ends_or_cannot_run_lets_others_go_ahead(outcome, wait):
    """WRK-2"""
    world = fleet(2, budget=1)
    world.outcomes[pull_of("n1")] = outcome
    world.settle()
    world.turn()
    world.turn()
    world.now += wait
    world.settle()
    assert "n2" in pulling(world)
    assert "n1" in world.condition("ImagePullFailed")["message"]


def test_the_plugin_reads_stored_results_without_knowing_the_agent_image():
    """WRK-2: the operator's Deployment may be absent or unreadable."""
    world = fleet(2)
    world.settle()
    fail_pull(world, "n1")
    world.succeed(pull_of("n2"))
    world.step()
    plugin = Engine(dataclasses.replace(world.settings, agent_image=UNKNOWN_AGENT_IMAGE), at_leisure=True)
    outcomes = plugin.plan(world.snapshot(), world.now).outcomes
    assert (outcomes["n1"].reason.code, outcomes["n2"].status) == ("ImagePullFailed", "in_progress")


def test_a_rejected_job_is_reported_and_retried():
    """WRK-2"""
    world = fleet(1)
    (create,) = world.plan().nodes[0].creates
    world.refused[job_key(create.name)] = Answer("exceeded quota", world.now)
    plan = world.plan()
    assert "exceeded quota" in plan.outcomes["n1"].reason.text
    assert not plan.nodes[0].creates
    world.now = plan.wake_at
    assert world.plan().nodes[0].creates


@pytest.mark.parametrize(
    ("hold", "expected"),
    [
        (lambda world: world.order(pause="true"), []),
        (lambda world: world.maintain(freezes=[{"name": "launch", "from": "2025-01-01T00:00:00Z"}]), []),
        (lambda world: world.maintain(windows=[{"start": "22:00", "duration": "1h"}]), ["n1", "n2"]),
    ],
)
def test_a_pull_needs_no_window_but_a_pause_or_freeze_starts_none(hold, expected):
    """WRK-2, WIN-2"""
    world = fleet()
    hold(world)
    world.run()
    assert (pulled(world), cordoned(world)) == (expected, [])


def test_a_pull_holds_no_other_work_on_its_node():
    """WRK-2, ROL-13, INT-11"""
    world = fleet(1)
    world.outcomes[pull_of("n1")] = "hang"
    world.run()
    world.cr("first", priority=1, packages={"gpu": package(interrupt={"type": "reboot"})})
    world.run("first")
    assert (world.status("n1", "first"), list(pulling(world))) == ("complete", ["n1"])


def test_a_domain_that_goes_together_waits_for_all_its_pulls():
    """WRK-2, BUD-6"""
    world = fleet(4, pacing="Rolling")
    for name, rack in zip(world.nodes, "abab", strict=True):
        world.label(name, rack=rack)
    world.maintain(topology={"key": "rack", "together": True})
    world.outcomes |= {pull_of("n3"): "hang", "n1:os-1.0.0:apply": "hang"}
    world.run()
    assert not cordoned(world)
    del world.outcomes[pull_of("n3")]
    world.settle()
    world.turn()
    world.settle()
    assert cordoned(world) == ["n1", "n3"]


@pytest.mark.parametrize("recovers", [True, False])
def test_a_domain_waits_for_a_pull_that_is_retried_or_warns_that_it_starts_without_it(recovers):
    """WRK-2, BUD-6"""
    world = fleet(2)
    for name in world.nodes:
        world.label(name, rack="a")
        world.outcomes[f"{name}:os-1.0.0:apply"] = "hang"
    world.maintain(topology={"key": "rack", "together": True})
    world.outcomes[pull_of("n2")] = "hang"
    world.run()
    fail_pull(world, "n2")
    world.run()
    world.now += 60
    world.run()
    assert (cordoned(world), world.plan().outcomes["n1"].reason.code) == ([], "ImagePullFailed")
    if recovers:
        del world.outcomes[pull_of("n2")]
    else:
        world.now += 240
    world.run()
    warnings = [each.note for each in world.events if "has started without node n2" in each.note]
    assert (cordoned(world), len(warnings)) == ((["n1", "n2"], 0) if recovers else (["n1"], 1))


def test_busy_nodes_do_not_use_up_the_pulls_ahead():
    """WRK-2, WRK-4"""
    protected = {"matchLabels": {"job": "long"}}
    world = fleet(3, budget=1, podNonInterruptLabels=protected, workloads={"busyNodes": "Defer"})
    world.settle()
    world.add_pod("n1", "training", labels={"job": "long"})
    world.run()
    assert list(world.statuses().values()) == ["waiting", "complete", "complete"]


def test_unneeded_jobs_and_the_annotation_are_removed():
    """WRK-2, ROL-1, CHG-11"""
    world = fleet(2, budget=1, nodeSelectors={"matchExpressions": [{"key": "out", "operator": "DoesNotExist"}]})
    world.outcomes |= {pull_of("n2"): "hang"}
    world.run()
    world.label("n2", out="true")
    world.run()
    assert not pulling(world)
    world.label("n2", out=None)
    world.settle()
    world.cr(**spec(1, prePullImages=False))
    world.run()
    assert (pulling(world), world.status("n2")) == ({}, "complete")
    world.delete_cr()
    world.run()
    assert KEY not in world.nodes["n1"].metadata.annotations


@pytest.mark.parametrize("text", ["{", '{"images":["registry/pkg:1.0.0"],"time":""}', '{"images":7}'])
def test_a_malformed_or_incomplete_result_proves_nothing(text):
    """WRK-2"""
    world = fleet(1)
    world.annotate("n1", **{KEY: text})
    world.settle()
    assert (list(pulling(world)), cordoned(world)) == (["n1"], [])


@pytest.mark.parametrize(("phase", "expected"), [("Running", []), ("Succeeded", ["n1"])])
def test_a_critical_pull_is_skipped_on_a_node_at_its_pod_limit(phase, expected):
    """CON-25a, GUA-2: the kubelet would evict a workload for it."""
    world = World("n1", settings=dataclasses.replace(SETTINGS, package_priority_class_name="system-node-critical"))
    node = world.nodes["n1"]
    world.nodes["n1"] = structs.replace(node, status=structs.replace(node.status, allocatable={"pods": "1"}))
    world.add_pod("n1", "training", phase=phase)
    world.cr(**spec())
    world.pods_unknown = True
    world.run()
    assert (world.started, world.plan().drains) == ([], {"n1"})
    world.pods_unknown = False
    world.run()
    assert (pulled(world), world.status("n1")) == (expected, "complete")
