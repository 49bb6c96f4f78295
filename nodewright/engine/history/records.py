"""Brings the record of each revision up to date: its outcome, whether it is good, and who did what (RBK-1, RBK-2)."""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from nodewright.api import keys
from nodewright.api.status import Status
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.progress import Progress
from nodewright.engine.status.pass_result import PassResult
from nodewright.engine.status.rollback import is_settled
from nodewright.engine.writes.history_patch import failure_of
from nodewright.model.authors import Author, field_manager, stated_author
from nodewright.model.health_record import HealthRecord, number_for
from nodewright.model.node_history import changes_of
from nodewright.model.revisions import (
    Action,
    Occurrence,
    Outcome,
    Record,
    Revision,
    empty_fields,
    last_good,
    packages_of,
)
from nodewright.model.rollback import OPERATOR, count_of, request_of
from nodewright.model.rollback_target import runs_alike
from nodewright.model.texts import shorten
from nodewright.model.times import rfc3339
from nodewright.words import shortened

MOST_EVENTS: Final = 100


def of_current(
    result: PassResult, health: HealthRecord | None, current: Revision | None, revisions: Sequence[Revision]
) -> Record:
    """Return the record of the revision that the spec has. `current` is None if that is not stored yet."""
    record, now = Record() if current is None else current.record, rfc3339(result.now)
    if not record.turn or current is not revisions[-1]:
        record = _applied(result, record, turn=revisions[-1].record.turn + 1 if revisions else 1)
        record = replace(record, after=next((each.revision for each in revisions[::-1] if each is not current), 0))
    cause = shorten(result.cr.meta.annotations.get(keys.CHANGE_CAUSE, ""), 512) or record.cause
    empty = empty_fields(result.scope.written)
    record = replace(record, cause=cause, empty=empty if empty or record.empty is not None else None)
    halt = halt_of(result, health)
    if halt and not record.halted:
        record = _with(record, Occurrence(now, Action.HALTED, halt, OPERATOR))
    known = {event.key for each in revisions for event in each.record.events}
    for event in (*_approvals(result, health), *_accepts(result, health), *_rollbacks(result, record)):
        if event.key not in known:
            record = _with(record, event)
    failed = _failed_packages(result, health if halt else None)
    if (rollback := result.cr.rollback) is not None:
        sources = (each.record for each in revisions if each.revision == rollback.request.source)
        failed = failed.union(record.failed, *(each.failed for each in sources))
    return _with_outcome(result, replace(record, halted=bool(halt), failed=tuple(sorted(failed))), revisions)


def of_earlier(result: PassResult, revision: Revision, revisions: Sequence[Revision]) -> Record:
    """Return the record of a revision that the spec no longer has."""
    record, rollback = revision.record, result.cr.rollback
    request = request_of(result.cr.meta)  # the manifest may have been reverted before the operator saw it
    if request is not None and request.source == revision.revision:
        record = replace(record, good=False, outcome=Outcome.ROLLED_BACK)
    if rollback is not None and revision.digest in rollback.digests:
        record = replace(record, good=False, withdrawn=True)  # the user chose to go back past it
    elif _has_proven(result, revision, revisions):
        record = replace(record, good=True)
    if record.ended:
        return record
    outcome = Outcome.SUPERSEDED if record.outcome is Outcome.IN_PROGRESS else record.outcome
    return replace(record, ended=rfc3339(result.now), outcome=outcome)


def _has_proven(result: PassResult, revision: Revision, revisions: Sequence[Revision]) -> bool:
    """Whether the nodes have just completed this revision, under a rollback or after an edit that ran nothing."""
    record, scope = revision.record, result.scope
    if record.good or record.withdrawn or record.outcome is Outcome.ROLLED_BACK or revision.problem:
        return False
    if scope.rollback is not None:
        is_current = scope.rolls_back and scope.digest == revision.digest and not scope.rollback.request.ended
    else:
        is_stored = revisions[-1].digest == scope.digest and revisions[-1].record.outcome is Outcome.COMPLETE
        is_current = not is_stored and is_settled(result)
        is_current = is_current and packages_of(scope.written).keys() == revision.packages().keys()
        is_current = is_current and runs_alike(packages_of(scope.written), revision.packages())
    nodes = result.facts.values() if is_current and is_settled(result) else ()
    return any(node.complete and last_run(result, node) == revision.digest for node in nodes)


def _failed_packages(result: PassResult, halted: HealthRecord | None) -> set[str]:
    """Return the packages whose stage failed or, for a failed check, that changed since the node last passed."""
    names = result.scope.spec.packages
    if halted is not None:
        suspects = {name for each in halted.failed.values() if not each.edited for name in each.packages or names}
        return suspects | set(names if halted.lost else ())
    if result.scope.spec.health is not None or not result.outcomes.statuses[Status.ERRORING]:
        return set()
    packages = (each for node in result.facts.values() if node.failed for each in node.packages)
    return {each.name for each in packages if each.progress is Progress.FAILED}


def halt_of(result: PassResult, health: HealthRecord | None) -> str:
    """Say what has halted this revision, or return "". Failures from before the last edit do not count."""
    stopped = [each.compartment.name for each in result.compartments if each.state.should_stop]
    if result.changes or not (stopped or (health is not None and health.halted)):
        return ""
    texts = [f"compartment {name} stopped" for name in stopped]
    for each in health.failed.values() if health is not None else ():
        node = result.facts.get(each.name)
        if not each.edited:
            texts.append(f"{each.name} ({'deleted' if node is None else failure_of(node) or 'being retried'})")
    texts += [f"{name} (deleted)" for name in health.lost] if health is not None else []
    return shorten(shortened(sorted(texts), 3), 512) if texts else ""


def has_run(result: PassResult, node: NodeFacts) -> bool:
    """Whether the node's latest stage belonged to the current revision."""
    return last_run(result, node) == result.scope.digest


def last_run(result: PassResult, node: NodeFacts) -> str:
    """Return the digest of the revision to which the node's latest stage belonged, or ""."""
    return next((each.digest for each in reversed(changes_of(result.cr.name, node.node)) if each.ran), "")


def _applied(result: PassResult, before: Record, *, turn: int) -> Record:
    now, manager = rfc3339(result.now), field_manager(result.cr.meta, "spec", "packages").user
    record = Record(turn, now, manager=manager, good=before.good, events=before.events, truncated=before.truncated)
    record = replace(record, cause=before.cause, empty={})
    earlier = f"its previous rollout ran from {before.started} to {before.ended}: {before.outcome}"
    return _with(record, Occurrence(now, Action.REAPPLIED, earlier, manager=manager)) if before.turn else record


def _with_outcome(result: PassResult, record: Record, revisions: Sequence[Revision]) -> Record:
    now = rfc3339(result.now)
    if result.cr.rollback is not None:
        ended = record.ended if record.outcome is Outcome.ROLLED_BACK else ""
        ended = ended or (now if is_settled(result) else "")
        withdrawn = record.withdrawn or result.scope.rolls_back
        return replace(record, outcome=Outcome.ROLLED_BACK, ended=ended, good=False, withdrawn=withdrawn)
    if record.outcome is Outcome.COMPLETE and record.good:
        return record
    if not is_settled(result):
        return replace(record, outcome=Outcome.HALTED if record.halted else Outcome.IN_PROGRESS, ended="")
    # Earlier releases kept no history on the nodes.
    is_adopted = record.turn == 1
    digests = {result.scope.digest, *(each.digest for each in revisions if _is_part_of(result, each))}
    complete = (node for node in result.facts.values() if node.complete)
    ran = any((is_adopted and node.entries) or last_run(result, node) in digests for node in complete)
    ended = record.ended if record.outcome is Outcome.COMPLETE else now
    good = record.good or ran or (record.outcome is not Outcome.COMPLETE and _only_removes(result, revisions))
    completed = record.completed or any(node.complete for node in result.facts.values())
    return replace(record, outcome=Outcome.COMPLETE, ended=ended, good=good, completed=completed)


def _only_removes(result: PassResult, revisions: Sequence[Revision]) -> bool:
    """Whether every package has run as part of the last good revision. A rollback must not bring the others back."""
    good = last_good(list(revisions), other_than=result.scope.digest)
    return good is not None and _is_part_of(result, good)


def _is_part_of(result: PassResult, revision: Revision) -> bool:
    """Whether the revision has every package of the spec, unchanged."""
    return not revision.problem and packages_of(result.scope.written).items() <= revision.packages().items()


def _with(record: Record, event: Occurrence) -> Record:
    """Add an event. A full record takes no further accept, because nodes keep showing those that it would drop."""
    is_full = len(record.events) >= MOST_EVENTS
    if is_full and event.action == Action.ACCEPTED:
        return replace(record, truncated=True)
    event = replace(event, time=event.time[:32], user=shorten(event.user, 256), message=shorten(event.message, 640))
    return replace(record, events=(*record.events, event)[-MOST_EVENTS:], truncated=is_full)


def _approvals(result: PassResult, health: HealthRecord | None) -> Iterator[Occurrence]:
    meta = result.cr.meta
    value = meta.annotations.get(keys.APPROVED, "")
    if health is None or value not in health.spent or not any(health.approved.values()):
        return
    if batch := number_for(health.revision, value.partition(".")[0]):
        author = stated_author(meta, keys.APPROVED_BY, of=value)
        client = Author() if author else field_manager(meta, "metadata", "annotations", keys.APPROVED)
        time, user = (author or client).time or rfc3339(result.now), author.user if author else ""
        yield Occurrence(time, Action.APPROVED, f"batch {batch}", user, value, shorten(client.user, 256))


def _accepts(result: PassResult, health: HealthRecord | None) -> Iterator[Occurrence]:
    for name, node in result.facts.items() if health is not None else ():
        if node.health is not None and (author := node.health.accepted) and node.health.revision == result.revision:
            yield Occurrence(
                author.time, Action.ACCEPTED, f"{name} ({author.of})", author.user, f"{name}/{author.time[:32]}"
            )


def _rollbacks(result: PassResult, record: Record) -> Iterator[Occurrence]:
    rollback, count, now = result.cr.rollback, count_of(result.cr.meta), rfc3339(result.now)
    if rollback is not None:
        request = rollback.request
        text = f"to revision {request.target}; {request.cause}"
        yield Occurrence(request.time or now, Action.ROLLBACK, text, request.user, f"rollback/{count}")
    elif record.outcome is Outcome.ROLLED_BACK:
        author = stated_author(result.cr.meta, keys.ROLLBACK_CANCELLED_BY, of=str(count)) or Author(time=now)
        yield Occurrence(author.time, Action.CANCELLED, "the spec applies again", author.user, f"cancel/{count}")
