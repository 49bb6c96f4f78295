"""Applies the formulas of `batch_size` to the nodes of a compartment: the size of its batch, and its result."""

from collections.abc import Sequence

from nodewright.engine.node.facts import Outcome
from nodewright.engine.rollout.batch_size import WITHOUT_STRATEGY, BatchState, batch_size, evaluate
from nodewright.engine.rollout.cohorts import Cohort
from nodewright.engine.rollout.compartments import Compartment
from nodewright.engine.rollout.members import CurrentBatch, Members


def size_of(
    compartment: Compartment, state: BatchState, cohorts: Sequence[Cohort], current: CurrentBatch, population: int
) -> int:
    """Return the size of the current batch, or of the next batch if the current one has finished (ROL-7, ROL-8).

    The size is recomputed from the result of the last finished batch and from the outcomes of the nodes outside the
    current batch. It cannot be read from the status, because a batch may be recorded on its nodes before the status
    shows it (LIF-2).
    """
    if compartment.strategy is None:
        return population if compartment.unlimited else compartment.ceiling
    processed = sum(
        len(cohort.nodes)
        for cohort in cohorts
        if cohort.traits.outcome in (Outcome.COMPLETE, Outcome.ERRORING)
        and (state.evaluated or cohort.traits.pick is None or not current.has(cohort.traits.pick))
    )
    size = batch_size(compartment.strategy, state, processed=processed, total=population)
    last = CurrentBatch(current.compartment, current.rollout, current.number - (not state.evaluated))
    return min(size, state.last_batch_size or size) if _mostly_soaked_twice(cohorts, last) else size


def _mostly_soaked_twice(cohorts: Sequence[Cohort], batch: CurrentBatch) -> bool:
    """Whether more than half of the batch's nodes repeated their soak. The next batch then does not grow (UNA-3)."""
    own = [each for each in cohorts if each.traits.pick is not None and batch.has(each.traits.pick)]
    return 2 * sum(len(each.nodes) for each in own if each.traits.soaked_twice) > sum(len(each.nodes) for each in own)


def evaluated(
    compartment: Compartment, state: BatchState, members: Members, *, size: int, population: int
) -> BatchState | None:
    """Decide whether a finished batch succeeded or failed, and return the new batch state (ROL-11).

    Return None if that was already decided, if a node of the batch is in progress, or if a node's result is
    not stored yet.
    """
    if compartment.unlimited:
        return None  # nothing is batched (ROL-5)
    if state.evaluated or members.slots or members.undecided or not members.succeeded + members.failed:
        return None
    return evaluate(
        compartment.strategy or WITHOUT_STRATEGY,
        state,
        succeeded=members.succeeded,
        failed=members.failed,
        size=size,
        processed=members.complete + members.erroring,
        total=population,
    )
