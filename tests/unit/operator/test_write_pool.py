"""The order in which writes run: the urgent ones first, and none waits for ever."""

from functools import partial

import anyio
import anyio.lowlevel
import pytest

from nodewright.model.node_plan import Urgency
from nodewright.operator.writes.write_pool import OLDEST_EVERY, WritePool

pytestmark = pytest.mark.anyio


async def ran(submitted: list[Urgency]) -> list[tuple[Urgency, int]]:
    """Works of these urgencies, submitted at once to a pool that runs one at a time, as they ran."""
    order: list[tuple[Urgency, int]] = []
    pool = WritePool(1)
    async with anyio.create_task_group() as group:
        pool.start(group)
        for number, urgency in enumerate(submitted):

            async def work(which: tuple[Urgency, int] = (urgency, number)) -> None:
                await anyio.lowlevel.checkpoint()
                order.append(which)

            pool.submit(work, urgency)
    return order


async def test_what_gives_a_node_back_is_written_before_what_goes_on_and_that_before_what_begins() -> None:
    """What is begun ends first; of one urgency they run as they came."""
    given = [Urgency.REPORTS, Urgency.BEGINS, Urgency.GOES_ON, Urgency.GIVES_BACK, Urgency.BEGINS]
    assert await ran(given) == [
        (Urgency.GIVES_BACK, 3),
        (Urgency.GOES_ON, 2),
        (Urgency.BEGINS, 1),
        (Urgency.BEGINS, 4),
        (Urgency.REPORTS, 0),
    ]


async def test_the_oldest_write_waits_for_a_bounded_number_of_more_urgent_ones() -> None:
    """One NodeWright that goes on and on starves no other."""
    order = await ran([Urgency.REPORTS, *[Urgency.GOES_ON] * 50])
    assert order.index((Urgency.REPORTS, 0)) < OLDEST_EVERY


async def test_nodes_are_given_back_while_slow_writes_fill_the_pool() -> None:
    """The reserve is bounded, and other writes do not inherit it."""
    pool, begun = WritePool(1, reserve=2), list[Urgency]()
    answered = {urgency: anyio.Event() for urgency in (Urgency.BEGINS, Urgency.GIVES_BACK)}

    async def work(urgency: Urgency) -> None:
        begun.append(urgency)
        await answered[urgency].wait()

    async with anyio.create_task_group() as group:
        pool.start(group)
        for urgency in answered:
            for _ in range(3):
                pool.submit(partial(work, urgency), urgency)
            await anyio.wait_all_tasks_blocked()
        assert begun == [Urgency.BEGINS, *[Urgency.GIVES_BACK] * 2]
        answered[Urgency.GIVES_BACK].set()
        await anyio.wait_all_tasks_blocked()
        assert begun == [Urgency.BEGINS, *[Urgency.GIVES_BACK] * 3]
        answered[Urgency.BEGINS].set()
    assert len(begun) == 6


async def test_a_pool_that_was_stopped_runs_nothing_that_waited() -> None:
    """Writes happen only while leading."""
    pool = WritePool(1)
    done: list[int] = []

    async def work() -> None:
        await anyio.lowlevel.checkpoint()
        done.append(1)

    async with anyio.create_task_group() as group:
        pool.start(group)
        for urgency in Urgency:
            pool.submit(work, urgency)
        await anyio.lowlevel.checkpoint()
        pool.stop()
    assert len(done) == 1
