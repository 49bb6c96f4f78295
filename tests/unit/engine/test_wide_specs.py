"""What a pass costs grows with the packages of a node, not with their square: counted in instructions of the engine,
not in time.
"""

import sys
from collections.abc import Callable
from types import FrameType
from typing import Any

import pytest

from nodewright.engine.node import job_views
from tests.unit.engine.world import World, package


def instructions(work: Callable[[], object]) -> int:
    """The bytecode instructions that `work` runs in the product's own code."""
    count = 0

    def trace(frame: FrameType, event: str, _argument: Any) -> Any:
        nonlocal count
        if event == "call":
            frame.f_trace_opcodes, frame.f_trace_lines = True, False
            return trace if "nodewright" in frame.f_globals.get("__name__", "") else None
        count += event == "opcode"
        return trace

    before = sys.gettrace()
    sys._getframe().f_trace_opcodes = True  # Python 3.12 reports opcodes only if a frame asked before `settrace`
    sys.settrace(trace)
    try:
        work()
    finally:
        sys.settrace(before)
    assert count, "nothing was counted"
    return count


def wide(count: int, **fields: Any) -> World:
    """A node whose packages have all begun; half of their first stages have ended, one after the other."""
    world = World("n1")
    world.cr(packages={f"p{index:03}x": package(**fields) for index in range(count)})
    world.settle()
    for what in sorted(world.running())[::2]:
        world.succeed(what)
    return world


def chain(count: int) -> World:
    """A node whose packages wait for each other; the first runs."""
    world = World("n1")
    names = [f"p{index:03}x" for index in range(count)]
    before: list[dict[str, Any]] = [{}, *({"dependsOn": {name: "1.0.0"}} for name in names)]
    world.cr(packages={name: package(**fields) for name, fields in zip(names, before, strict=False)})
    world.settle()
    world.turn()
    return world


@pytest.mark.parametrize(
    "made",
    [
        pytest.param(wide, id="side by side"),
        pytest.param(chain, id="in a chain"),
        pytest.param(lambda count: wide(count, interrupt={"type": "service", "services": ["x"]}), id="interrupts"),
    ],
)
def test_ten_times_the_packages_cost_a_pass_ten_times_as_much(made: Callable[[int], World]) -> None:
    """Design: every Job, pod and entry of a node is looked at once in a pass.

    It was once for each package, or each Job.
    """
    worlds = made(12), made(120)
    assert all(world.jobs for world in worlds)
    instructions(made(12).plan)  # Python 3.13 misses instructions the first time that it traces a function
    few, many = (instructions(world.plan) for world in worlds)
    assert many < 11 * few


def test_of_many_jobs_on_a_node_only_the_one_that_changed_is_judged_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """Design: evidence is kept by the identity of a Job and its pods."""
    world = wide(20)
    world.settle()
    judged: list[str] = []
    judge = job_views.judge  # type: ignore[attr-defined]

    def counted(job: Any, *arguments: Any, **options: Any) -> Any:
        judged.append(job.metadata.name)
        return judge(job, *arguments, **options)

    monkeypatch.setattr(job_views, "judge", counted)
    what = world.running()[0]
    world.succeed(what)
    world.plan()
    assert judged == [world.job(what).metadata.name]
