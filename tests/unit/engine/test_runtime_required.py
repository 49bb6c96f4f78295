"""The runtime-required taint: who puts it on a new node, who holds it, and when it goes (RTR-1 to RTR-4, MIG-6)."""

import json
from dataclasses import replace as replaced
from typing import Any

import pytest

from nodewright.api import keys
from nodewright.engine.plan import Engine
from nodewright.model.objects import Taint
from nodewright.model.plan import Plan
from nodewright.model.snapshot import Answer
from nodewright.model.write_key import node_key
from tests.unit.engine.world import CR_NAME, World, package, replace

GATE = ("nodewright.nvidia.com", "NoSchedule")
MARK = keys.auto_taint_key("nodewright.nvidia.com")
REQUIRED: dict[str, Any] = {"runtimeRequired": True}
AUTO: dict[str, Any] = {"runtimeRequired": True, "autoTaintNewNodes": True}


def gate(world: World, node: str, value: str = "runtime-required", key: str = GATE[0]) -> None:
    """The node joins with the taint."""
    old = world.nodes[node]
    world.nodes[node] = replace(old, spec=replace(old.spec, taints=(Taint(key, GATE[1], value),)))


def is_gated(world: World, node: str) -> bool:
    return Taint(GATE[0], GATE[1], "runtime-required") in world.nodes[node].spec.taints


def annotations(world: World, node: str) -> dict[str, str]:
    return world.nodes[node].metadata.annotations


def gated(*names: str) -> World:
    world = World(*names)
    for name in names:
        gate(world, name)
    return world


def hold(world: World, node: str, name: str = "kernel") -> None:
    world.outcomes[f"{node}:{name}-1.0.0:apply"] = "hang"


def let_go(world: World) -> None:
    world.outcomes.clear()
    world.run()


# --- the gate (RTR-1) -------------------------------------------------------------------------------------------------


def test_the_taint_goes_when_the_cr_is_complete_on_the_node_whatever_other_nodes_do() -> None:
    """RTR-1."""
    world = gated("n1", "n2")
    world.cr(packages={"kernel": package()}, **REQUIRED)
    hold(world, "n2")
    world.run()
    assert (is_gated(world, "n1"), is_gated(world, "n2")) == (False, True)
    let_go(world)
    assert not is_gated(world, "n2")


def test_every_runtime_required_cr_has_to_be_complete_and_no_other() -> None:
    """RTR-1: one that does not ask for it does not hold it."""
    world = gated("n1")
    world.cr("aa", packages={"kernel": package()}, priority=100, **REQUIRED)
    world.cr("bb", packages={"drivers": package()}, priority=150, **REQUIRED)
    world.cr("cc", packages={"tools": package()}, priority=200)
    hold(world, "n1", "drivers")
    hold(world, "n1", "tools")
    world.run()
    assert (world.status("n1", "aa"), is_gated(world, "n1")) == ("complete", True)
    del world.outcomes["n1:drivers-1.0.0:apply"]
    world.run()
    assert (world.status("n1", "cc"), is_gated(world, "n1")) == ("in_progress", False)


def test_without_a_cr_that_holds_it_the_taint_stays() -> None:
    """RTR-1: nobody gated the node, and nobody lets it go; a disabled one does not count, a paused one does."""
    world = gated("n1")
    world.cr("aa", packages={"kernel": package()})
    world.cr("bb", packages={"tools": package()}, **REQUIRED)
    world.order("bb", disable="true")
    world.run()
    assert is_gated(world, "n1")
    world.order("bb", disable=None, pause="true")
    world.run()
    assert is_gated(world, "n1")
    world.order("bb", pause=None)
    world.run()
    assert not is_gated(world, "n1")


def test_the_deletion_of_the_last_cr_that_holds_it_releases_the_node() -> None:
    """RTR-1: also a node the CR never came to; while another holds it, it stays."""
    world = gated("n1")
    for name in ("aa", "bb"):
        world.cr(name, packages={"kernel": package()}, **REQUIRED)
    hold(world, "n1")
    world.run()
    world.delete_cr("aa")
    world.run()
    assert ("aa" not in world.crs, is_gated(world, "n1")) == (True, True)
    world.delete_cr("bb")
    world.run()
    assert ("bb" not in world.crs, is_gated(world, "n1")) == (True, False)


def test_a_cr_that_is_disabled_lets_go_of_a_node_that_waited_for_it_alone() -> None:
    """RTR-1: as soon as those that are left are complete there, though nothing changed on the node."""
    world = gated("n1")
    world.cr("aa", packages={"kernel": package()}, **REQUIRED)
    world.cr("bb", packages={"tools": package()}, **REQUIRED)
    hold(world, "n1", "tools")
    world.run()
    assert is_gated(world, "n1")
    world.order("bb", disable="true")
    world.settle()
    assert not is_gated(world, "n1")


def test_other_taints_and_other_values_of_the_key_are_left() -> None:
    """RTR-1, CON-26."""
    world = World("n1")
    gate(world, "n1", value="something-else")
    world.cr(packages={"kernel": package()}, additionalTolerations=[{"operator": "Exists"}], **REQUIRED)
    world.run()
    assert world.nodes["n1"].spec.taints == (Taint(GATE[0], GATE[1], "something-else"),)


def test_the_old_operators_taint_counts_and_goes_too() -> None:
    """MIG-6: it is removed like the configured one, and a node that has it gets no other."""
    world = World("n1")
    gate(world, "n1", key="skyhook.nvidia.com")
    world.cr(packages={"kernel": package()}, **AUTO)
    world.settle()
    assert not is_gated(world, "n1")
    world.run()
    assert world.nodes["n1"].spec.taints == ()


# --- new nodes (RTR-2, RTR-3) -----------------------------------------------------------------------------------------


def first_write(world: World, cr: str) -> tuple[Plan, Any]:
    plan = world.plan(cr)
    (node,) = plan.nodes
    return plan, node


@pytest.mark.parametrize("first", ["aa", "bb"])
def test_the_first_write_to_a_new_node_carries_the_taint_whichever_cr_makes_it(first: str) -> None:
    """RTR-2: with the annotation that says so."""
    world = World("n1")
    world.cr("aa", packages={"kernel": package()})
    world.cr("bb", packages={"tools": package()}, **AUTO)
    _, node = first_write(world, first)
    assert (node.patch.add_taint, node.patch.annotations[MARK]) == (Taint(GATE[0], GATE[1], "runtime-required"), "true")
    world.step(first)
    assert is_gated(world, "n1")
    world.run()
    assert (is_gated(world, "n1"), annotations(world, "n1")[MARK]) == (False, "started")


@pytest.mark.parametrize("spec", [REQUIRED, {"autoTaintNewNodes": True}, {}])
def test_the_taint_is_put_on_only_when_both_are_asked_for(spec: dict[str, Any]) -> None:
    """RTR-2."""
    world = World("n1")
    world.cr(packages={"kernel": package()}, **spec)
    assert first_write(world, "tuning")[1].patch.add_taint is None


def test_every_job_mounts_the_mark_that_its_node_has() -> None:
    """CON-16, RTR-2: the mark changes in the very patch that comes before the Job; the first one found none."""
    world = World("n1")
    world.cr(packages={"kernel": package()}, **AUTO)
    seen = []
    world.settle()
    while world.running():
        metadata = world.configmaps[keys.node_metadata_configmap_name(cr=CR_NAME, node="n1")]
        seen.append((json.loads(metadata.data["annotations.json"]), {MARK: annotations(world, "n1")[MARK]}))
        world.turn()
        world.settle()
    assert [mounted for mounted, _ in seen] == [own for _, own in seen]
    assert seen[0] != seen[-1]


def test_a_node_that_was_ever_touched_is_not_new() -> None:
    """RTR-2: any annotation of ours counts; neither a reset nor the CR's deletion takes the last one."""
    world = World("n1")
    world.annotate("n1", **{f"{keys.PREFIX}anything": "1"})
    world.cr(packages={"kernel": package()}, **AUTO)
    assert first_write(world, "tuning")[1].patch.add_taint is None
    world = World("n1")
    world.annotate("n1", **{"skyhook.nvidia.com/nodeState_fleet": "{}"})  # MIG-4: about to be taken over
    world.cr(packages={"kernel": package()}, **AUTO)
    assert first_write(world, "tuning")[1].patch.add_taint is None
    world = World("n1")
    world.cr(packages={"kernel": package()}, **AUTO)
    world.run()
    world.reset("n1")
    world.run()
    world.delete_cr()
    world.run()
    world.cr(packages={"kernel": package()}, **AUTO)
    assert not is_gated(world, "n1")
    assert first_write(world, "tuning")[1].patch.add_taint is None


def test_a_reset_does_not_make_a_node_tainted_again() -> None:
    """RTR-2: node state is gone then, and that a stage once started is still known."""
    world = World("n1")
    world.cr(packages={"kernel": package()}, **AUTO)
    world.run()
    world.annotate("n1", **{keys.node_state_key("tuning"): None, keys.pick_key("tuning"): None})
    for _ in range(8):
        world.step()
        assert not is_gated(world, "n1")
        world.turn()
    assert world.status("n1") == "complete"


@pytest.mark.parametrize("way", ["deleted", "nothing to do"])
def test_a_node_that_was_released_before_any_stage_is_not_tainted_again(way: str) -> None:
    """RTR-2: it may have workloads by now; only a taint that somebody else took is put back."""
    world = World("n1")
    if way == "deleted":
        world.cr(packages={"kernel": package()}, **AUTO)
        world.order(pause="true")
    else:
        world.cr(packages={}, **AUTO)
    world.settle()
    assert MARK in annotations(world, "n1")
    if way == "deleted":
        world.delete_cr()
    world.run()
    assert not is_gated(world, "n1")
    world.cr(packages={"kernel": package()}, **AUTO)
    world.order(pause="true")
    world.run()
    assert (world.status("n1"), is_gated(world, "n1")) == ("paused", False)


def test_a_taint_that_somebody_takes_before_the_first_stage_is_put_back_and_not_later() -> None:
    """RTR-2."""
    world = World("n1", "n2")
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 1}, **AUTO)
    hold(world, "n1")
    world.settle()
    world.taint("n2")
    world.taint("n1")
    world.run()
    assert (is_gated(world, "n1"), is_gated(world, "n2")) == (False, True)


def test_a_new_node_that_cannot_be_tainted_is_left_out_and_tried_again() -> None:
    """RTR-3: not worked on, not counted, no barrier; the others go on, and a Warning on the node says why."""
    world = World("n1", "n2")
    world.cr("aa", packages={"kernel": package()}, sequencing="all", priority=100, **AUTO)
    world.cr("bb", packages={"tools": package()}, priority=200)
    refuse(world, "n1")
    assert world.statuses("aa") == {"n1": None, "n2": "complete"}
    assert world.statuses("bb") == {"n1": None, "n2": "complete"}
    assert world.crs["aa"].published["completeNodes"] == "1/1"
    warnings = [event for event in world.events if event.reason == "AutoTaint"]
    assert {(event.node, event.type.value) for event in warnings} == {("n1", "Warning")}
    assert len(warnings) == 2  # one for each CR, once
    world.refused[node_key("n1")] = Answer("admission webhook says no", world.now)
    assert [set(world.plan(cr).untainted) for cr in ("aa", "bb", "aa")] == [{"n1"}] * 3
    world.refused.clear()
    world.run()
    assert world.statuses("bb") == {"n1": "complete", "n2": "complete"}
    assert MARK in annotations(world, "n1")


def refuse(world: World, node: str) -> None:
    """A webhook refuses every write of the node, whoever makes it, while passes and Jobs go on."""
    for _ in range(12):
        for cr in world.crs:
            world.refused[node_key(node)] = Answer("admission webhook says no", world.now)
            plan = world.plan(cr)
            tried = [one for one in plan.nodes if one.node.name == node]
            assert all(one.patch is not None and not one.creates and one.patch.add_taint for one in tried)
            world.apply(cr, replaced(plan, nodes=tuple(one for one in plan.nodes if one.node.name != node)))
        world.turn()
        world.now += 1


# --- the cordon afterwards (RTR-4) ------------------------------------------------------------------------------------


def cordoned_after() -> World:
    world = World("n1", "n2")
    gate(world, "n1")
    world.cr(packages={"kernel": package()}, runtimeRequiredCordonAfter=True, **REQUIRED)
    world.run()
    return world


def test_the_cordon_comes_with_the_removal_of_the_taint_and_only_then() -> None:
    """RTR-4: in the same write; a node that did not hold the taint is not cordoned."""
    world = gated("n1")
    world.cr(packages={"kernel": package()}, runtimeRequiredCordonAfter=True, **REQUIRED)
    while is_gated(world, "n1"):
        plan = world.plan()
        removals = [one.patch for one in plan.nodes if one.patch is not None and one.patch.remove_taints]
        for patch in removals:
            assert (patch.unschedulable, patch.annotations[keys.RUNTIME_REQUIRED_CORDON]) == (True, "true")
        world.apply("tuning", plan)
        world.turn()
    world = cordoned_after()
    assert [world.nodes[name].spec.unschedulable for name in ("n1", "n2")] == [True, False]
    assert keys.RUNTIME_REQUIRED_CORDON not in annotations(world, "n2")


def test_the_mark_goes_when_somebody_uncordons_and_the_node_is_not_cordoned_again() -> None:
    """RTR-4."""
    world = cordoned_after()
    world.change_node("n1", unschedulable=False)
    world.settle()
    assert keys.RUNTIME_REQUIRED_CORDON not in annotations(world, "n1")
    assert not world.nodes["n1"].spec.unschedulable


@pytest.mark.parametrize("first", ["aa", "tuning"])
def test_the_mark_goes_when_somebody_uncordons_in_the_middle_of_an_interrupt(first: str) -> None:
    """RTR-4, INT-3: whichever CR looks first, that cordon is over, and the node is schedulable once
    the interrupt's is.
    """
    world = cordoned_after()
    world.cr("aa", packages={"drivers": package(interrupt={"type": "reboot"})}, priority=300)
    hold(world, "n1", "drivers")
    world.run()
    world.change_node("n1", unschedulable=False)
    world.settle(first)
    let_go(world)
    assert (world.status("n1", "aa"), world.nodes["n1"].spec.unschedulable) == ("complete", False)
    assert keys.RUNTIME_REQUIRED_CORDON not in annotations(world, "n1")


@pytest.mark.parametrize("end", ["deleted", "disabled"])
def test_the_mark_goes_too_when_the_cr_that_asked_for_the_cordon_is_out_of_the_way(end: str) -> None:
    """RTR-4, INT-3: otherwise the next interrupt would leave the node cordoned for good."""
    world = cordoned_after()
    if end == "deleted":
        world.delete_cr()
    else:
        world.order("tuning", disable="true")
    world.run()
    assert (world.nodes["n1"].spec.unschedulable, keys.RUNTIME_REQUIRED_CORDON in annotations(world, "n1")) == (
        True,
        True,
    )
    world.change_node("n1", unschedulable=False)
    world.run()
    world.cr("aa", packages={"drivers": package(interrupt={"type": "reboot"})}, priority=300)
    world.run()
    assert (world.status("n1", "aa"), world.nodes["n1"].spec.unschedulable) == ("complete", False)
    assert keys.RUNTIME_REQUIRED_CORDON not in annotations(world, "n1")


@pytest.mark.parametrize("first", ["aa", "tuning"])
def test_the_cordon_comes_too_when_a_deletion_takes_the_taint_off(first: str) -> None:
    """RTR-1, RTR-4: the CR that asks for it is complete, the other that held the taint goes; either may look first."""
    world = gated("n1")
    world.cr(packages={"kernel": package()}, priority=100, runtimeRequiredCordonAfter=True, **REQUIRED)
    world.cr("aa", packages={"drivers": package()}, priority=200, **REQUIRED)
    hold(world, "n1", "drivers")
    world.run()
    assert is_gated(world, "n1")
    world.delete_cr("aa")
    world.run(first)
    world.run()
    assert ("aa" in world.crs, is_gated(world, "n1")) == (False, False)
    assert (world.nodes["n1"].spec.unschedulable, annotations(world, "n1").get(keys.RUNTIME_REQUIRED_CORDON)) == (
        True,
        "true",
    )


def test_the_mark_goes_also_when_no_runtime_required_nodewright_is_left() -> None:
    """RTR-4."""
    world = cordoned_after()
    world.delete_cr()
    world.cr("later", packages={"driver": package()})
    world.run()
    assert world.nodes["n1"].spec.unschedulable
    world.change_node("n1", unschedulable=False)
    world.run()
    assert keys.RUNTIME_REQUIRED_CORDON not in annotations(world, "n1")


def test_the_write_that_cordons_takes_the_mark_of_a_cordon_that_is_gone() -> None:
    """RTR-4, INT-3: else the new cordon would look like the one that stays."""
    world = cordoned_after()
    world.delete_cr()
    world.run()
    world.change_node("n1", unschedulable=False)
    world.cr("later", packages={"driver": package(interrupt={"type": "noop"})})
    world.run()
    assert (world.status("n1", "later"), world.nodes["n1"].spec.unschedulable) == ("complete", False)


def test_the_cordon_outlives_a_reset() -> None:
    """RTR-4."""
    world = cordoned_after()
    world.reset("n1")
    world.run()
    assert (world.status("n1"), world.nodes["n1"].spec.unschedulable) == ("complete", True)
    assert keys.RUNTIME_REQUIRED_CORDON in annotations(world, "n1")


def test_an_engine_that_remembers_nothing_plans_the_same() -> None:
    """LIF-1: what was kept of a node is looked at again when another CR lets go."""
    world = gated("n1")
    world.cr("aa", packages={"kernel": package()}, **REQUIRED)
    world.cr("bb", packages={"tools": package()}, **REQUIRED)
    hold(world, "n1", "tools")
    world.run()
    world.order("bb", disable="true")
    kept, anew = world.plan("aa"), Engine(world.settings).plan(world.snapshot("aa"), world.now)
    assert kept.nodes == anew.nodes != ()
