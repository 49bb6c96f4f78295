"""The whole operator with postponed marks (JOB-3a): they do wait, and the retention of Jobs knows of them."""

from tests.simulation.scenario import Scenario
from tests.simulation.world import Report, World, play

NODES = [f"n{number}" for number in range(6)]
JOBS = 2 * len(NODES)
SPEC = {
    "nodeSelectors": {"matchLabels": {"pool": "a"}},
    "packages": {"aa": {"version": "1.0.0", "image": "registry.example/pkg"}},
    "interruptionBudget": {"count": 1},
}


def job_writes(**settings: int) -> tuple[Report, list[str]]:
    """A rollout without faults, and what the operator did to Jobs, in order: `create`, `write` (a mark) or `delete`."""
    worlds: list[World] = []

    class Kept(World):
        async def run(self) -> None:
            worlds.append(self)
            await super().run()

    scenario = Scenario(seed=0, nodes=NODES, crs={"cr0": SPEC}, settings=settings, postpones=True)
    report = play(scenario, stop_early=False, kind=Kept)
    writes = worlds[0].journal.writes
    return report, [verb for _, by, verb, kind, _ in writes if kind == "jobs" and by.startswith("operator")]


def test_all_jobs_are_made_before_any_is_marked() -> None:
    report, writes = job_writes()
    assert report.problems == []
    assert writes == ["create"] * JOBS + ["write"] * JOBS


def test_a_job_that_is_too_many_goes_without_its_mark() -> None:
    """JOB-18. No drawn scenario has too many Jobs, so the simulation takes any such deletion for a fault."""
    report, writes = job_writes(job_retain=2)
    assert [writes.count(verb) for verb in ("create", "delete", "write")] == [JOBS, JOBS - 2, 2]
    assert all(problem.endswith("is finished and not recorded, and is deleted") for problem in report.problems)
