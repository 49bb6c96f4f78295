"""Which marks can wait, and that nothing waits for them (JOB-3a)."""

from collections.abc import Callable

import pytest

from nodewright.api import keys
from nodewright.engine.writes.surplus_jobs import surplus
from tests.unit.engine.world import World, package

APPLY, CONFIG = "n1:kernel-1.0.0:apply", "n1:kernel-1.0.0:config"


def rolled_out(*, postpones: bool = True, fails: str = "", **fields: object) -> World:
    world = World("n1")
    world.postpones = postpones
    world.outcomes = {fails: "fail"} if fails else {}
    world.cr(packages={"kernel": package("1.0.0", **fields)})
    world.run()
    return world


def unmarked(world: World) -> list[str]:
    return sorted(world.describe(j) for j in world.jobs.values() if keys.STATE_RECORDED not in j.metadata.annotations)


def test_a_node_is_complete_and_at_rest_without_its_marks() -> None:
    world = rolled_out()
    assert world.status("n1") == "complete"
    assert unmarked(world) == [APPLY, CONFIG]
    assert world.plan().nodes == ()


def test_the_next_operator_marks_what_the_last_one_postponed() -> None:
    world = rolled_out()
    before = world.state("n1")
    world.restart()
    world.postpones = False
    world.settle()
    assert unmarked(world) == []
    assert world.state("n1") == before


def test_the_mark_of_a_failed_job_does_not_wait() -> None:
    world = rolled_out(fails=CONFIG)
    assert world.status("n1") == "erroring"
    assert unmarked(world) == [APPLY]


def test_the_mark_of_an_interrupt_does_not_wait() -> None:
    world = rolled_out(interrupt={"type": "noop"})
    assert len(world.jobs) == 4
    assert unmarked(world) == [APPLY, CONFIG, "n1:kernel-1.0.0:post-interrupt"]


CHANGES: dict[str, Callable[[World], object]] = {
    "reset": lambda world: world.reset("n1"),
    "configuration": lambda world: world.cr(packages={"kernel": package(configMap={"key": "two"})}),
    "version": lambda world: world.cr(packages={"kernel": package("2.0.0", configMap={"key": "one"})}),
}


@pytest.mark.parametrize("change", CHANGES)
def test_stages_run_again_as_if_no_mark_had_waited(change: str) -> None:
    """JOB-8: a Job whose name is needed is marked, then deleted."""
    logs = []
    for postpones in (False, True):
        world = rolled_out(postpones=postpones, configMap={"key": "one"})
        world.log.clear()
        CHANGES[change](world)
        world.run()
        assert world.status("n1") == "complete"
        logs.append([line.split(": ")[0] for line in world.log if line.startswith(("create Job", "delete Job"))])
    assert logs[0]
    assert logs[1] == logs[0]


def test_a_job_whose_mark_is_postponed_can_be_surplus() -> None:
    """JOB-18: its outcome is recorded. Of any other unmarked Job nobody knows that."""
    world = rolled_out()
    assert surplus(world.jobs.values(), 1, world.postponed) == [world.job(APPLY)]
    assert surplus(world.jobs.values(), 1) == []
