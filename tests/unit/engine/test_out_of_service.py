"""Failed nodes keep their place in the budget (SAF-1 to SAF-3), and new nodes do not wait for them (SAF-3a)."""

import dataclasses

import pytest

from nodewright.api import keys
from nodewright.model.objects import Taint
from tests.unit.engine.world import SETTINGS, World, package, replace

NOOP = {"interrupt": {"type": "noop"}}
GATE = Taint("nodewright.nvidia.com", "NoSchedule", "runtime-required")


def failing(count, *bad, stage="apply", **settings):
    world = World(*(f"n{number}" for number in range(1, count + 1)), settings=dataclasses.replace(SETTINGS, **settings))
    world.outcomes |= {f"{node}:kernel-1.0.0:{stage}": "fail" for node in bad or world.nodes}
    return world


def roll(world, budget=1, version="1.0.0", fields=NOOP, **spec):
    world.cr(packages={"kernel": package(version, **fields)}, interruptionBudget={"count": budget}, **spec)
    world.run()
    return world


def touched(world):
    return list(dict.fromkeys(what.partition(":")[0] for what, _ in world.started))


def stalled(world):
    condition = world.condition("Stalled")
    return condition if condition and condition["status"] == "True" else None


@pytest.mark.parametrize("stage", ["apply", "config", "post-interrupt"])
@pytest.mark.parametrize("budget", [1, 3])
def test_a_package_that_fails_everywhere_takes_only_the_budget(stage, budget):
    """SAF-1, SAF-3: also after a restart."""
    world = roll(failing(10, stage=stage), budget)
    world.restart()
    world.run()
    assert len(touched(world)) == sum(node.spec.unschedulable for node in world.nodes.values()) == budget
    assert sorted(world.statuses().values()) == ["erroring"] * budget + ["waiting"] * (10 - budget)
    assert (stalled(world)["reason"], world.batch()["failedNodes"]) == ("StageFailed", budget)
    for words in (
        ". To recover, rerun the package, change it, or delete the failed Jobs. ",
        f"The budget of {budget} is used up",
        "(n1",
        "ignore=true, deselect it, or delete it",
    ):
        assert words in stalled(world)["message"]


def test_later_batches_are_smaller_by_the_nodes_out_of_service():
    """SAF-1."""
    world = roll(failing(7, "n1"), 3)
    assert [world.pick(node).batch for node in world.nodes] == [1, 1, 1, 2, 2, 3, 3]


def test_a_failed_node_keeps_its_place_only_while_it_takes_no_workloads():
    """SAF-1: without an interrupt there is no cordon."""
    assert len(touched(roll(failing(3), fields={}))) == 3
    world = failing(3)
    world.ready("n1", "False")
    world.ready("n2", "False")
    assert touched(roll(world, fields={})) == ["n3", "n1"]
    world.ready("n1", "True")
    world.run()
    assert touched(world) == ["n3", "n1", "n2"]


def test_a_drain_that_timed_out_keeps_its_place_and_goes_on_in_it():
    """SAF-1, SAF-3: a pause does not free the place."""
    world = World("n1", "n2")
    world.add_pod("n1", "bare", owner="")
    roll(world, drainConfig={"timeout": "1m", "force": False})
    world.now += 61
    world.run()
    assert world.statuses() == {"n1": "erroring", "n2": "waiting"}
    world.order(pause="true")
    world.run()
    world.order(pause=None)
    world.run()
    assert world.pick("n2") is None
    world.remove_pod("default/bare")
    world.run()
    assert (touched(world), stalled(world)) == (["n1", "n2"], None)


def test_a_taint_on_a_failed_node_does_not_free_its_place():
    """SAF-1."""
    world = roll(failing(2))
    world.taint("n1", ("example.com/broken", "NoSchedule"))
    world.run()
    assert world.statuses() == {"n1": "blocked", "n2": "waiting"}
    assert "n1" in stalled(world)["message"]


@pytest.mark.parametrize("lost", ["drain timeout", "job deleted", "new version"])
def test_a_taint_does_not_free_the_place_when_only_the_pick_records_the_failure(lost):
    """SAF-1, SAF-3: the node's kubelet dies, for example."""
    world = failing(2)
    if lost == "drain timeout":
        world.add_pod("n1", "bare", owner="")
    drain = {"drainConfig": {"timeout": "1m", "force": False}}
    roll(world, **drain)
    world.now += 61
    world.run()
    world.taint("n1", ("example.com/broken", "NoSchedule"))
    world.run()
    if lost == "job deleted":
        world.jobs.clear()
        world.pods.clear()
    roll(world, version="1.1.0" if lost == "new version" else "1.0.0", **drain)
    world.restart()
    world.run()
    assert world.statuses() == {"n1": "blocked", "n2": "waiting"}
    assert not world.nodes["n2"].spec.unschedulable


@pytest.mark.parametrize("version", ["1.0.0", "1.1.0", "0.9.0"])
@pytest.mark.parametrize("stage", ["interrupt", "post-interrupt"])
def test_a_node_that_is_tainted_after_its_reboot_keeps_its_place(stage, version):
    """SAF-1: also under another version. It has not failed, so nothing is stalled."""
    world = World("n1", "n2")
    world.outcomes[f"n1:kernel-1.0.0:{stage}"] = "hang"
    roll(world, fields={"interrupt": {"type": "reboot"}})
    world.taint("n1", ("node.kubernetes.io/network-unavailable", "NoSchedule"))
    if stage == "interrupt":
        world.outcomes.clear()
        world.run()
    roll(world, version=version, fields={"interrupt": {"type": "reboot"}})
    world.outcomes.clear()
    assert (world.statuses(), stalled(world)) == ({"n1": "blocked", "n2": "waiting"}, None)
    world.taint("n1")
    world.run()
    assert set(world.statuses().values()) == {"complete"}


@pytest.mark.parametrize("way", ["ignored", "deleted", "unselected", "reset", "job deleted", "raised"])
def test_each_way_out_frees_the_place(way):
    """SAF-3."""
    world = failing(2, "n1")
    selector = {"matchExpressions": [{"key": "out", "operator": "DoesNotExist"}]}
    roll(world, nodeSelectors=selector)
    assert world.status("n2") == "waiting"
    world.outcomes.clear()
    {
        "ignored": lambda: world.ignore("n1"),
        "deleted": lambda: world.delete_node("n1"),
        "unselected": lambda: world.label("n1", out="yes"),
        "reset": lambda: world.reset("n1"),
        "job deleted": lambda: world.delete_job(world.job("n1:kernel-1.0.0:apply").metadata.name),
        "raised": lambda: roll(world, 2, nodeSelectors=selector),
    }[way]()
    world.run()
    assert world.status("n2") == "complete"


def test_a_fixed_version_reaches_the_failed_node_first_and_a_bad_one_no_other():
    """SAF-3."""
    world = roll(failing(3, "n2"))
    world.started.clear()
    world.outcomes["n2:kernel-2.0.0:apply"] = "fail"
    assert touched(roll(world, version="2.0.0")) == ["n2"]
    assert touched(roll(world, version="3.0.0"))[0] == "n2"
    assert set(world.statuses().values()) == {"complete"}


def test_a_failed_node_that_serves_waits_for_room_before_it_goes_on():
    """SAF-1: only a node that is out of service has a place of its own."""
    world = roll(failing(2), fields={})
    world.change_node("n2", unschedulable=True)
    world.outcomes.clear()
    world.reset("n1")
    world.run()
    assert world.statuses() == {"n1": "waiting", "n2": "erroring"}


@pytest.mark.parametrize(
    ("strategy", "expected"),
    [
        ({"initialBatch": 1}, 3),
        ({"initialBatch": 2}, 4),
        ({"initialBatch": 1, "failureThreshold": 5, "safetyLimit": 100}, 5),
    ],
)
def test_a_strategy_keeps_its_sizes_and_stops_at_the_ceiling_or_its_threshold(strategy, expected):
    """SAF-2."""
    world = failing(8)
    world.policy(default={"budget": {"count": 3}, "strategy": {"fixed": strategy}})
    world.cr(packages={"kernel": package(**NOOP)}, deploymentPolicy="policy")
    world.run()
    assert len(touched(world)) == expected


def test_failures_hold_only_their_own_compartment():
    """SAF-1."""
    world = failing(4, "n1")
    for node in ("n1", "n2"):
        world.label(node, pool="gpu")
    gpu = {"name": "gpu", "selector": {"matchLabels": {"pool": "gpu"}}, "budget": {"count": 1}}
    world.policy(default={"budget": {"count": 1}}, compartments=[gpu])
    world.cr(packages={"kernel": package(**NOOP)}, deploymentPolicy="policy")
    world.run()
    assert list(world.statuses().values()) == ["erroring", "waiting", "complete", "complete"]
    assert "in compartment gpu" in stalled(world)["message"]


def test_the_setting_turns_the_rule_off():
    """SAF-3."""
    assert len(touched(roll(failing(3, failed_nodes_hold_budget=False)))) == 3


def test_a_failed_uninstall_keeps_its_place_in_a_deletion():
    """GUA-1."""
    world = roll(failing(2, stage="uninstall"), fields=NOOP | {"uninstall": {"enabled": True}})
    world.delete_cr()
    world.run()
    assert [world.stages(node) for node in world.nodes] == [
        {"kernel|1.0.0": "uninstall/erroring"},
        {"kernel|1.0.0": "uninstall/in_progress"},
    ]
    assert [name for name, node in world.nodes.items() if node.spec.unschedulable] == ["n1"]


def join(world, name, *, age=0, tainted=True, **labels):
    world.add_node(name, **labels)
    world.now -= age
    node = world.nodes[name]
    world.nodes[name] = replace(node, metadata=replace(node.metadata, creation_timestamp=world.stamp()))
    world.now += age
    world.change_node(name, taints=(GATE,) if tainted else ())


AUTO = {"runtimeRequired": True, "autoTaintNewNodes": True}


@pytest.mark.parametrize(
    ("how", "spec", "is_new"),
    [
        ({}, {}, True),
        ({"age": 9000}, {"runtimeRequired": True}, True),
        ({"tainted": False, "age": 500}, AUTO, True),
        ({"tainted": False, "age": 700}, AUTO, False),
        ({"tainted": False, "node-role.kubernetes.io/control-plane": ""}, AUTO, False),
        ({"tainted": False}, {}, False),
    ],
)
def test_only_a_new_node_passes_the_failed_ones(how, spec, is_new):
    """SAF-3a."""
    world = roll(failing(1), **spec)
    join(world, "late", **how)
    world.run()
    assert world.status("late") == ("complete" if is_new else "waiting")
    assert bool(world.pick("late") and world.pick("late").new) is is_new
    has_taint = bool(world.nodes["late"].spec.taints)
    assert (keys.NEW_NODE in world.nodes["late"].metadata.annotations) is (is_new and has_taint)


def test_a_node_with_a_workload_is_not_new_and_unknown_pods_prove_nothing():
    """SAF-3a."""
    world = roll(failing(1))
    for name in ("busy", "empty"):
        join(world, name)
    world.add_pod("busy", "web")
    world.add_pod("empty", "agent", owner="DaemonSet")
    world.pods_unknown = True
    world.run()
    assert (touched(world), world.plan().drains) == (["n1"], {"busy", "empty"})
    world.pods_unknown = False
    world.run()
    assert touched(world) == ["n1", "empty"]


def test_a_node_that_lost_the_taint_once_is_not_new_again():
    """SAF-3a."""
    world = roll(failing(1))
    world.pods_unknown = True
    join(world, "late")
    for taints in ((GATE,), (), (GATE,)):
        world.change_node("late", taints=taints)
        world.run()
    world.pods_unknown = False
    world.run()
    assert world.status("late") == "waiting"


def test_new_nodes_wait_for_nodes_in_progress():
    """SAF-3a."""
    world = roll(failing(2), 2)
    for name in ("x1", "x2", "x3"):
        join(world, name)
    world.run()
    assert [world.pick(name).batch for name in ("x1", "x2", "x3")] == [2, 2, 3]


@pytest.mark.parametrize("workload", [False, True])
def test_a_pick_learns_that_its_node_is_new_unless_it_was_drained(workload):
    """SAF-3a, CHG-11: the annotation goes with the last NodeWright."""
    world = World()
    join(world, "n1")
    if workload:
        world.add_pod("n1", "web")
    world.pods_unknown = True
    roll(world)
    world.pods_unknown = False
    world.run()
    assert (world.status("n1"), world.pick("n1").new) == ("complete", not workload)
    world.delete_cr()
    world.run()
    assert keys.NEW_NODE not in world.nodes["n1"].metadata.annotations


@pytest.mark.parametrize("how", ["new version", "job deleted"])
def test_a_failed_node_whose_kubelet_is_down_keeps_one_place_and_holds_no_batch(how):
    """SAF-3: its stage could not start, and the fix would reach no other node."""
    world = roll(failing(3, "n1"), 2)
    world.ready("n1", "Unknown")
    world.outcomes = {f"n1:kernel-{version}:apply": "no pod" for version in ("1.0.0", "2.0.0")}
    if how == "new version":
        roll(world, 2, version="2.0.0")
    else:
        world.add_node("n4")
        world.delete_job(world.job("n1:kernel-1.0.0:apply").metadata.name)
        world.run()
    assert list(world.statuses().values()) == ["erroring"] + ["complete"] * (len(world.nodes) - 1)
    assert "its kubelet does not respond" in world.plan().outcomes["n1"].reason.text
    assert stalled(world)["reason"] == "StageFailed"
    world.ready("n1", "True")
    world.outcomes.clear()
    world.run()
    assert world.status("n1") == "complete"
