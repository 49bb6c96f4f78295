"""In a large rollout marks wait for a quiet moment, and none is lost (JOB-3a)."""

from collections.abc import Awaitable, Callable

import anyio
import pytest

from controller_runtime.election import NotLeaderError
from controller_runtime.transport import Forbidden, TransportError
from nodewright.api import keys
from nodewright.model.node_plan import JobMark, NodePlan
from nodewright.model.objects import Job
from nodewright.model.plan import Plan
from nodewright.operator.caches import api_resources
from nodewright.operator.writes.postponed_marks import (
    AT_ONCE,
    LARGE_ROLLOUT,
    LONGEST_SECONDS,
    QUIET_IN_LARGE_SECONDS,
    QUIET_SECONDS,
)
from tests.unit.operator.benchtop import Bench, apply, job_body, started
from tests.unit.operator.fake_api import refusal

pytestmark = pytest.mark.looptime
HOUR = 3600


def rollout(bench: Bench, unfinished: int = LARGE_ROLLOUT) -> None:
    bench.add_cr()
    bench.add_node()
    for number in range(unfinished):
        bench.add_job(f"running-{number}")


def succeeded(bench: Bench, name: str) -> Job:
    """A Job is made and ends."""
    bench.add_job(name)
    bench.api.put(
        api_resources.JOB, job_body(name) | {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}
    )
    return bench.stores.jobs.observe(bench.api.raw(api_resources.JOB, name))


async def mark(bench: Bench, *jobs: Job, can_wait: bool = True, ttl: int = HOUR) -> None:
    node = bench.stores.nodes.get("n1")
    assert node is not None
    await apply(bench, Plan(nodes=(NodePlan(node, marks=tuple(JobMark(job, ttl, can_wait) for job in jobs)),)))


def marked(bench: Bench) -> list[str]:
    jobs = bench.stores.jobs.values()
    return sorted(job.metadata.name for job in jobs if keys.STATE_RECORDED in job.metadata.annotations)


async def jobs_keep_ending(bench: Bench, seconds: float) -> None:
    for _ in range(int(seconds)):
        succeeded(bench, f"other-{anyio.current_time()}")
        await anyio.sleep(1)


async def test_a_mark_waits_until_no_job_has_ended_for_a_moment(bench: Bench) -> None:
    rollout(bench)
    await mark(bench, succeeded(bench, "a"))
    await jobs_keep_ending(bench, 30)
    assert (bench.api.writes(), bench.ended) == ([], [])
    assert "uid-a" in bench.executor.postponed
    await anyio.sleep(QUIET_IN_LARGE_SECONDS)
    assert (marked(bench), bench.ended) == (["a"], ["a"])
    assert bench.api.objects["jobs", "a"]["spec"]["ttlSecondsAfterFinished"] == HOUR
    assert "uid-a" not in bench.executor.postponed
    await anyio.sleep(HOUR)
    assert len(bench.api.writes()) == 1


async def test_a_short_gap_is_a_quiet_moment_only_when_the_rollout_is_over(bench: Bench) -> None:
    """An overloaded control plane ended no Job for up to 9 s, and got all the marks on top."""
    rollout(bench)
    await mark(bench, succeeded(bench, "a"))
    await anyio.sleep(10)
    for number in range(LARGE_ROLLOUT):
        succeeded(bench, f"running-{number}")
    await anyio.sleep(QUIET_SECONDS / 2)
    assert marked(bench) == []
    await anyio.sleep(QUIET_SECONDS)
    assert marked(bench) == ["a"]


@pytest.mark.parametrize(("unfinished", "can_wait"), [(LARGE_ROLLOUT - 1, True), (LARGE_ROLLOUT, False)])
async def test_other_marks_are_written_at_once(bench: Bench, unfinished: int, can_wait: bool) -> None:
    rollout(bench, unfinished)
    await mark(bench, succeeded(bench, "a"), can_wait=can_wait)
    assert (marked(bench), bench.ended) == (["a"], ["a"])


async def test_unfinished_jobs_that_were_deleted_make_no_large_rollout(bench: Bench) -> None:
    rollout(bench)
    bench.stores.jobs.observe_deleted("nodewright/running-0", "uid-running-0")
    await mark(bench, succeeded(bench, "a"))
    assert marked(bench) == ["a"]


@pytest.mark.parametrize(("ttl", "longest"), [(HOUR, LONGEST_SECONDS), (60, 30)])
async def test_without_a_quiet_moment_it_is_written_well_before_the_ttl_ends(
    bench: Bench, ttl: int, longest: float
) -> None:
    rollout(bench)
    await mark(bench, succeeded(bench, "a"), ttl=ttl)
    await jobs_keep_ending(bench, longest - 2)
    await mark(bench, succeeded(bench, "b"), ttl=ttl)
    assert marked(bench) == []
    await jobs_keep_ending(bench, 4)
    assert marked(bench) == ["a"]


async def test_no_mark_is_postponed_whose_outcome_was_not_written(bench: Bench) -> None:
    """JOB-3: state first. A postponed mark lets JOB-18 delete the Job."""
    rollout(bench)
    bench.api.fail_always("patch", "nodes/", TransportError("cut", sent=None))
    plan = started(bench.add_node("n2"), marks=(JobMark(succeeded(bench, "a"), HOUR, can_wait=True),))
    await apply(bench, Plan(nodes=(plan,)))
    assert "uid-a" not in bench.executor.postponed


async def _is_needed(bench: Bench, job: Job) -> None:
    await mark(bench, job, can_wait=False)


async def _is_deleted(bench: Bench, job: Job) -> None:
    bench.stores.jobs.observe_deleted("nodewright/a", job.metadata.uid)


async def _is_replaced(bench: Bench, _job: Job) -> None:
    body = job_body("a")
    body["metadata"]["uid"] = "another"
    bench.api.put(api_resources.JOB, body)
    bench.stores.jobs.observe(bench.api.raw(api_resources.JOB, "a"))


@pytest.mark.parametrize(("meanwhile", "writes"), [(_is_needed, 1), (_is_deleted, 0), (_is_replaced, 0)])
async def test_what_happens_to_the_job_meanwhile_ends_the_wait(
    bench: Bench, meanwhile: Callable[[Bench, Job], Awaitable[None]], writes: int
) -> None:
    """OBS-4: its stage's span is sent once all the same."""
    rollout(bench)
    job = succeeded(bench, "a")
    await mark(bench, job)
    await meanwhile(bench, job)
    assert "uid-a" not in bench.executor.postponed
    await anyio.sleep(HOUR)
    assert (len(bench.api.writes()), bench.ended) == (writes, ["a"])


async def test_a_mark_that_is_needed_just_as_it_is_due_is_written_and_told_once(bench: Bench) -> None:
    """OBS-4: it lands while the plan that needs it is still at the node's patch."""
    rollout(bench)
    job = succeeded(bench, "a")
    await mark(bench, job)
    await anyio.sleep(QUIET_IN_LARGE_SECONDS - 0.2)
    bench.api.delays = lambda _verb, what: 0.4 if what.startswith("nodes/") else 0.0
    await apply(bench, Plan(nodes=(started(bench.add_node("n2"), marks=(JobMark(job, HOUR),)),)))
    await anyio.sleep(5)
    assert (len(bench.api.writes("patch", "jobs/a")), bench.ended) == (1, ["a"])


@pytest.mark.parametrize("first_due", ["in a gap", "at its latest"])
async def test_a_write_that_failed_waits_for_no_quiet_moment_again_and_hurries_no_other(
    bench: Bench, first_due: str
) -> None:
    rollout(bench)
    bench.api.fail_once("patch", "jobs/a", TransportError("cut", sent=None))
    await mark(bench, succeeded(bench, "a"))
    if first_due == "in a gap":
        await anyio.sleep(QUIET_IN_LARGE_SECONDS + 0.5)
    else:
        await jobs_keep_ending(bench, LONGEST_SECONDS - 10)
        await mark(bench, succeeded(bench, "younger"))
        await jobs_keep_ending(bench, 10)
    await jobs_keep_ending(bench, 3)
    await mark(bench, succeeded(bench, "later"))
    assert marked(bench) == ["a"]


@pytest.mark.parametrize(
    "error", [TransportError("cut", sent=None), NotLeaderError("late"), refusal(Forbidden, 403), ValueError("no JSON")]
)
async def test_a_write_that_fails_is_tried_again(bench: Bench, error: Exception) -> None:
    rollout(bench)
    bench.api.fail_once("patch", "jobs/a", error)
    await mark(bench, succeeded(bench, "a"))
    await anyio.sleep(QUIET_IN_LARGE_SECONDS + 2)
    assert (marked(bench), bench.ended, len(bench.api.writes())) == (["a"], ["a"], 2)
    await mark(bench, succeeded(bench, "b"))
    assert "uid-b" in bench.executor.postponed


async def test_refused_marks_back_off_keep_no_other_back_and_end_the_postponing(bench: Bench) -> None:
    rollout(bench)
    bench.api.fail_always("patch", "jobs/bad", refusal(Forbidden, 403))
    await mark(bench, *(succeeded(bench, f"bad-{number}") for number in range(AT_ONCE)), succeeded(bench, "good"))
    await anyio.sleep(QUIET_IN_LARGE_SECONDS + 2)
    assert marked(bench) == ["good"]
    await mark(bench, succeeded(bench, "later"))
    assert marked(bench) == ["good", "later"]
    await anyio.sleep(HOUR)
    assert len(bench.api.writes()) < 25 * AT_ONCE
