"""What is begun ends first, in planning and in writing: nodes are given back, nodes at work go on, and only then others
begin.
"""

from typing import Any

import pytest

from nodewright.model.node_plan import NodePlan, Urgency
from nodewright.model.plan import Plan
from tests.unit.engine.test_bounded_passes import first_plan, take_portions
from tests.unit.engine.world import CR_NAME, World, package

LIMIT = 40
CHAIN = {"apatch": package(), "bpatch": package(dependsOn={"apatch": "1.0.0"})}


@pytest.fixture(autouse=True)
def _small_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    take_portions(monkeypatch, LIMIT)


def world_of(count: int, **fields: Any) -> World:
    world = World(*(f"node-{index:04}" for index in range(count)))
    world.cr(packages=CHAIN, **fields)
    return world


def named(plans: tuple[NodePlan, ...], urgency: Urgency) -> list[str]:
    return [plan.node.metadata.name for plan in plans if plan.urgency is urgency]


def test_a_pass_writes_what_gives_back_then_what_goes_on_then_what_begins() -> None:
    """Without a budget all three come in one pass; names alone would have it the other way round."""
    world = world_of(2)
    world.settle()
    for stage in ("apatch-1.0.0:apply", "apatch-1.0.0:config", "bpatch-1.0.0:apply", "bpatch-1.0.0:config"):
        world.succeed(f"node-0001:{stage}")
        if not stage.startswith("bpatch-1.0.0:config"):
            world.settle()
    world.succeed("node-0000:apatch-1.0.0:apply")
    world.add_node("a-new-one")
    plans = world.plan().nodes
    assert [(plan.urgency, plan.node.metadata.name) for plan in plans] == [
        (Urgency.GIVES_BACK, "node-0001"),
        (Urgency.GOES_ON, "node-0000"),
        (Urgency.BEGINS, "a-new-one"),
    ]


def test_where_a_pass_cannot_plan_all_those_that_are_begun_come_first(monkeypatch: pytest.MonkeyPatch) -> None:
    """The portion of a pass is taken from them, whatever their names; those that begin wait for the next pass."""
    take_portions(monkeypatch, 12)
    world = world_of(12)
    world.settle()
    for number in range(12):
        world.succeed(f"node-{number:04}:apatch-1.0.0:apply")
    for number in range(40):
        world.add_node(f"a-new-{number:02}")
    first = first_plan(world)
    assert named(first.nodes, Urgency.GOES_ON) == [f"node-{number:04}" for number in range(12)]
    assert named(first.nodes, Urgency.BEGINS) == []
    assert first.wake_at == world.now
    world.apply(CR_NAME, first)
    begins = named(first_plan(world).nodes, Urgency.BEGINS)
    assert begins == [f"a-new-{number:02}" for number in range(12)]


def test_nobody_is_picked_while_the_writes_of_as_many_are_under_way() -> None:
    """What was picked is written before others are: their completions would wait behind these writes."""
    world = world_of(LIMIT + 50)
    first = first_plan(world)
    picked = [plan for plan in first.nodes if plan.creates]
    assert len(picked) == LIMIT
    world.busy = {plan.node.metadata.name: plan.pick for plan in picked}
    assert not [plan for plan in world.plan().nodes if plan.creates]
    for plan in picked[:30]:
        del world.busy[plan.node.metadata.name]
    world.apply(CR_NAME, Plan(nodes=tuple(picked[:30])))
    assert len([plan for plan in world.plan().nodes if plan.creates]) == 30


@pytest.mark.parametrize(("being_written", "planned"), [(1, 39), (30, 10), (40, 1), (50, 1)])
def test_reports_wait_in_the_engine_while_the_writers_have_enough(being_written: int, planned: int) -> None:
    """A pause concerns every node; as plans in a queue, thousands of them would take memory and go stale."""
    world = world_of(100, interruptionBudget={"count": 1})
    world.settle(limit=100)
    world.order(pause="true")
    world.busy = dict.fromkeys(list(world.nodes)[-being_written:])
    plan = first_plan(world)
    reports = named(plan.nodes, Urgency.REPORTS)
    assert len(plan.nodes) == planned
    assert len(reports) == planned - 1
    assert plan.nodes[0].suspends
    assert plan.wake_at == world.now
    world.busy = {}
    world.settle(limit=100)
    assert set(world.statuses().values()) == {"paused"}


@pytest.mark.parametrize(("crs", "planned"), [(1, 40), (4, 10), (8, 5), (50, 5)])
def test_crs_share_the_room_for_reports(crs: int, planned: int) -> None:
    """With 200 queued plans each, fifty CRs on a thousand nodes needed more than the Deployment's memory limit."""
    world = world_of(60, interruptionBudget={"count": 1})
    world.settle(limit=100)
    for number in range(1, crs):
        world.cr(f"other-{number}", packages=CHAIN, nodeSelectors={"matchLabels": {"pool": "none"}})
    world.order(pause="true")
    assert len(first_plan(world).nodes) == planned
    world.settle(limit=100)
    assert set(world.statuses().values()) == {"paused"}


def test_a_definite_outcome_gives_back_as_a_completion_does() -> None:
    """ROL-11: the evaluation of the batch, and with it every later pick, waits for it."""
    world = world_of(2, interruptionBudget={"count": 1})
    world.settle()
    world.fail("node-0000:apatch-1.0.0:apply")
    plans = world.plan().nodes
    assert [plan.urgency for plan in plans if plan.node.metadata.name == "node-0000"] == [Urgency.GIVES_BACK]
