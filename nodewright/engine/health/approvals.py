"""Counts finished batches, and records which of them an approval covers (HLT-9, GUA-5)."""

from collections import defaultdict
from collections.abc import Collection
from itertools import count
from typing import Final

from msgspec.structs import replace

from nodewright.api import keys
from nodewright.api.health import Health
from nodewright.engine.node.facts import NodeFacts, Outcome
from nodewright.engine.rollout.cohorts import Cohorts
from nodewright.engine.rollout.compartments import Layout
from nodewright.engine.rollout.members import has_canary_left
from nodewright.engine.rollout.membership import Membership
from nodewright.engine.rollout.review import waits_to_start
from nodewright.engine.writes.context import Context
from nodewright.model.health import Phase
from nodewright.model.health_record import Batches, HealthRecord, number_for
from nodewright.model.pick import is_possible

_SPENT_KEPT: Final = 100
_LONGEST_VALUE: Final = 64


def with_approvals(
    context: Context, health: Health, record: HealthRecord, cohorts: Cohorts, layout: Layout, new: Collection[str]
) -> tuple[HealthRecord, dict[str, int]]:
    """Return the updated record, and the nodes that wait for an approval, each with the batch that needs it."""
    value = context.cr.meta.annotations.get(keys.APPROVED, "")[:_LONGEST_VALUE]
    record = _for_content(context, record, layout, value)
    record = replace(record, batches=_counted(record, cohorts, layout))
    finished = _finished(record, cohorts)
    if value and value not in record.spent:
        upto = number_for(record.revision, value.partition(".")[0])
        covered = {name: max(min(upto, batches), record.approved.get(name, 0)) for name, batches in finished.items()}
        record = spend(replace(record, approved=record.approved | covered), value)
    due = {
        name: min(batches)
        for name, compartment in layout.compartments.items()
        if not compartment.unlimited
        if (batches := [n for n in health.approve_after if record.approved.get(name, 0) < n <= finished.get(name, 0)])
    }
    waiting = {
        name: due[layout.named(cohort)]
        for cohort in cohorts
        if layout.named(cohort) in due and cohort.traits.outcome is not Outcome.COMPLETE
        for name, node in cohort.nodes.items()
        if name not in new and waits_to_start(record, node)
    }
    batch = min(waiting.values(), default=0)
    values = (f"{record.revision}/{batch}" + (f".{turn}" if turn > 1 else "") for turn in count(1))
    request = next(each for each in values if each not in record.spent) if batch else ""
    return replace(record, approval=batch, request=request), waiting


def spend(record: HealthRecord, value: str) -> HealthRecord:
    """Return the record in which this value of the annotation approves nothing further."""
    return replace(record, spent=(*record.spent, value)[-_SPENT_KEPT:]) if value else record


def _for_content(context: Context, record: HealthRecord, layout: Layout, value: str) -> HealthRecord:
    """Start the batches and approvals again if an image or the environment has been edited."""
    if not record.content and record.batches:  # an earlier release applied the annotation to every compartment
        upto = number_for(record.revision, value)
        record = spend(replace(record, approved=dict.fromkeys(layout.compartments, upto)), value)
    elif record.content not in ("", context.content):
        rollout = context.cr.published.get("rollout")
        record = replace(record, batches={}, approved={}, superseded=rollout if is_possible(rollout) else 0)
        record = spend(record, record.request)
    return replace(record, content=context.content)


def _counted(record: HealthRecord, cohorts: Cohorts, layout: Layout) -> dict[str, Batches]:
    """Count the batches in which a node has passed or failed. New nodes (SAF-3a) and retries are left out."""
    seen = defaultdict[str, set[tuple[int, int]]](set)
    for cohort in cohorts:
        pick = cohort.traits.pick
        if pick is None or pick.new or pick.retry:
            continue
        if (pick.rollout, pick.batch) <= record.batches.get(pick.compartment, Batches()).last:
            continue
        others = (each for each in cohorts if layout.named(each) == pick.compartment)
        is_canary = cohort.traits.is_canary or not has_canary_left(others)
        if is_canary and any(_has_result(record, node) for node in cohort.nodes.values()):
            seen[pick.compartment].add((pick.rollout, pick.batch))
    return record.batches | {
        name: Batches(record.batches.get(name, Batches()).count + len(found), max(found))
        for name, found in seen.items()
    }


def _has_result(record: HealthRecord, node: NodeFacts) -> bool:
    state = node.health
    if state is None or state.revision != record.revision:
        return False
    is_current = state.content == record.content or not (state.content or record.superseded)
    return is_current and (node.complete or (node.failed and not node.has_notice) or state.phase is Phase.FAILED)


def _finished(record: HealthRecord, cohorts: Cohorts) -> dict[str, int]:
    """Return the number of counted batches of each compartment, without one that is still in progress."""
    running = {
        (pick.compartment, (pick.rollout, pick.batch))
        for cohort in cohorts
        if (pick := cohort.traits.pick) is not None and pick.is_open and not (pick.new or pick.retry)
        if cohort.traits.membership.holds_slot and cohort.traits.membership is not Membership.LEAVING
    }
    return {name: each.count - ((name, each.last) in running) for name, each in record.batches.items()}
