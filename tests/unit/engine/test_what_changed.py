"""A pass costs what changed, and misses nothing that did (LIF-2, B161).

`histories` holds every plan against a new engine's.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from nodewright.engine.plan import Engine
from tests.unit.engine.following import comparable
from tests.unit.engine.test_bounded_passes import first_plan, run, started, take_portions
from tests.unit.engine.test_wide_specs import instructions
from tests.unit.engine.world import World, package

PACKAGES = {"kernel": package(), "tuning": package(configMap={"a.conf": "1"})}


def under_way(count: int, **fields: Any) -> World:
    world = World(*(f"node-{index:04}" for index in range(count)))
    world.cr(packages=PACKAGES, **fields)
    world.settle()
    return world


def after_one_stage(world: World) -> int:
    world.succeed("node-0000:kernel-1.0.0:apply")
    snapshot = world.snapshot()
    return instructions(lambda: world.engine.plan(snapshot, world.now))


@pytest.mark.parametrize("fields", [{}, {"interruptionBudget": {"count": 2}}], ids=["run", "wait"])
def test_nodes_on_which_nothing_happened_add_little_to_a_pass(fields: dict[str, Any]) -> None:
    """B161: counted in instructions of the engine; to look at a node and plan it takes thousands."""
    few, many = (after_one_stage(under_way(count, **fields)) for count in (10, 60))
    assert (many - few) / 50 < 150


def test_many_nodes_that_join_a_fleet_at_rest_begin(monkeypatch: pytest.MonkeyPatch) -> None:
    """ROL-1: the pass that meets them decides nothing, and to the next one they are no news."""
    take_portions(monkeypatch)
    world = under_way(6)
    run(world)
    for index in range(8):
        world.add_node(f"late-{index}")
    assert len(started(first_plan(world))) == 8


def test_what_a_former_leader_saw_as_a_standby_is_planned_when_it_leads_again() -> None:
    """LIF-2."""
    world = under_way(2)
    run(world)
    world.add_node("late")
    assert world.engine.prepare(world.snapshot())
    assert started(world.plan()) == ["late"]


def lose_metadata(world: World) -> None:
    del world.configmaps[next(name for name in world.configmaps if "node-0001-metadata" in name)]


def exchange_node(world: World) -> None:
    world.delete_node("node-0001")
    world.add_node("node-0001")


@pytest.mark.parametrize("with_journal", [True, False])
@pytest.mark.parametrize(
    "change",
    [
        lose_metadata,
        exchange_node,
        lambda world: world.delete_node("node-0001"),
        lambda world: world.add_node("late"),
        lambda world: world.succeed("node-0001:kernel-1.0.0:apply"),
        lambda world: (world.jobs.clear(), world.pods.clear()),
    ],
)
def test_a_fleet_at_rest_is_planned_after_a_change_as_by_a_new_engine(
    change: Callable[[World], object], with_journal: bool
) -> None:
    """LIF-2, JOB-11, JOB-15a."""
    world = under_way(3)
    change(world)
    snapshot = world.snapshot() if with_journal else replace(world.snapshot(), journal=None)
    plan = world.engine.plan(snapshot, world.now)
    assert plan.nodes or plan.job_deletes
    assert comparable(plan) == comparable(Engine(world.settings).plan(snapshot, world.now))
