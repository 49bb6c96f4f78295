"""Whole rollouts of one compartment against the arithmetic of the rules: any strategy, whichever nodes fail (ROL-8,
ROL-9, ROL-11).
"""

from collections import Counter
from dataclasses import dataclass
from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st

from tests.unit.engine.world import CR_NAME, World, package

PERCENT = st.sampled_from([1, 34, 50, 67, 100])


@dataclass(frozen=True)
class Batch:
    """One batch by the rules: its size, and what status says once it has been evaluated."""

    size: int
    failures_in_row: int
    stops: bool


def expected(kind: str, limits: dict[str, int], fails: list[bool]) -> list[Batch]:
    """The batches of these nodes, in the order of their names, word by word as ROL-8 and ROL-11 have them."""
    batches = list[Batch]()
    total, processed, size, lost, row = len(fails), 0, 0, False, 0
    while processed < total and not (batches and batches[-1].stops):
        below = processed * 100 // total < limits["safetyLimit"]
        if not size or kind == "fixed":
            size = limits["initialBatch"]
        elif kind == "linear":
            size += -limits["delta"] if lost and below else limits["delta"]
        else:
            size = size // limits["growthFactor"] if lost and below else size * limits["growthFactor"]
        size = max(1, min(size, total - processed))
        members = fails[processed : processed + size]
        processed += size
        lost = members.count(False) * 100 // size < limits["batchThreshold"]
        row = row + 1 if lost else 0
        stops = row >= limits.get("failureThreshold", total + 1) and processed * 100 // total < limits["safetyLimit"]
        batches.append(Batch(size, row, stops))
    return batches


@st.composite
def strategies(draw: st.DrawFn) -> tuple[str, dict[str, int]]:
    """A strategy with all its limits."""
    kind = draw(st.sampled_from(["fixed", "linear", "exponential"]))
    limits = {"initialBatch": draw(st.integers(1, 4)), "batchThreshold": draw(PERCENT), "safetyLimit": draw(PERCENT)}
    limits |= {
        "linear": {"delta": draw(st.integers(1, 3))},
        "exponential": {"growthFactor": draw(st.integers(2, 3))},
    }.get(kind, {})
    if draw(st.booleans()):
        limits["failureThreshold"] = draw(st.integers(1, 3))
    return kind, limits


@settings(max_examples=25)
@given(strategies(), st.lists(st.booleans(), min_size=1, max_size=9), st.booleans())
def test_batches_have_the_sizes_and_the_ends_that_the_rules_give_them(
    strategy: tuple[str, dict[str, int]], fails: list[bool], restarts: bool
) -> None:
    """ROL-8, ROL-11, LIF-2: also for an operator that starts anew all the time."""
    kind, limits = strategy
    world = World(*(f"n{number}" for number in range(len(fails))))
    world.outcomes = {f"n{number}:kernel-1.0.0:apply": "fail" for number, ends_badly in enumerate(fails) if ends_badly}
    world.policy(default={"budget": {"count": 1}, "strategy": {kind: limits}}, compartments=[])
    options = {"resetBatchStateOnCompletion": False}
    world.cr(packages={"kernel": package()}, deploymentPolicy="policy", deploymentPolicyOptions=options)
    evaluated = dict[int, dict[str, Any]]()
    moved = True
    while moved:
        for _ in range(8):
            world.step()
            if world.batch()["evaluated"]:
                evaluated[world.batch()["currentBatch"]] = world.batch()
            if restarts:
                world.restart()
        moved = world.turn()
    batches = expected(kind, limits, fails)
    picks = Counter(pick.batch for name in world.nodes if (pick := world.pick(name)) is not None)
    assert [picks[number + 1] for number in range(len(picks))] == [batch.size for batch in batches]
    assert [state["consecutiveFailures"] for state in evaluated.values()] == [
        batch.failures_in_row for batch in batches
    ]
    assert [state["shouldStop"] for state in evaluated.values()] == [batch.stops for batch in batches]
    assert [state["lastBatchSize"] for state in evaluated.values()] == [batch.size for batch in batches]
    done = sum(batch.size for batch in batches)
    state = world.batch()
    assert (state["completedNodes"], state["failedNodes"]) == (fails[:done].count(False), fails[:done].count(True))
    assert world.crs[CR_NAME].published["nodesInProgress"] == 0
