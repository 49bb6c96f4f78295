"""Counts the failed nodes of a rollout, through deletions of nodes and edits of the packages (HLT-7, GUA-1, GUA-3)."""

from collections.abc import Iterable, Mapping
from typing import Final

from msgspec.structs import replace

from nodewright.api import keys
from nodewright.engine.node.facts import NodeFacts, Outcome
from nodewright.engine.node.progress import Progress
from nodewright.engine.node.unproven import is_being_removed
from nodewright.engine.node.unresponsive import is_ready
from nodewright.engine.writes.context import Context
from nodewright.model.health import Phase
from nodewright.model.health_record import FailedNode, HealthRecord, UnprovenNode, number_for

MOST_LOST: Final = 3
"""This many unproven nodes that are deleted in a row halt the rollout."""

Facts = Mapping[str, NodeFacts]


def carried_over(context: Context, stored: HealthRecord, facts: Facts) -> HealthRecord:
    """Return the first record of a new revision. It keeps the failures that the edit cannot have fixed."""
    failed, now = {}, context.digests
    for uid, each in stored.failed.items():
        suspects = now.keys() & (each.packages or stored.packages or now)
        is_edited = all(stored.packages.get(name) != now[name] for name in suspects)
        node = _present(uid, each.name, facts)
        is_out_of_reach = node is None or node.is_blocked or not is_ready(node.node)
        if suspects and not (is_edited and is_out_of_reach):
            failed[uid] = replace(each, packages=tuple(sorted(suspects)), edited=True)
    lost = stored.lost if stored.packages.items() <= now.items() else ()
    return HealthRecord(
        context.revision,
        failed,
        failures=stored.failures if failed or lost else 0,
        lost=lost,
        changing=stored.changing,
        halted=stored.halted,
        unproven=stored.unproven,
        proving=stored.proving,
        spent=stored.spent,
        resumed=_resume_order(context.revision, context.cr.meta.annotations)[1],  # of an earlier turn of this revision
    )


def with_failures(context: Context, record: HealthRecord, facts: Facts) -> HealthRecord:
    """Bring the record's failed, unproven and lost nodes up to date."""
    incomplete = [node for node in facts.values() if not node.complete and node.involved and not _is_released(node)]
    record = _without_recovered(record, facts)
    failing = sorted((node for node in incomplete if has_failed_at(record.revision, node)), key=lambda each: each.name)
    record = _with_failed(record, ((node.node.metadata.uid, node.name, _suspects(node)) for node in failing))
    record = _with_deleted(context, record, facts)
    unproven = {
        uid: UnprovenNode(node.name, _is_sick(node, record.unproven.get(uid)))
        for node in incomplete
        if node.unproven
        and (uid := node.node.metadata.uid) not in record.failed
        and node.outcome is not Outcome.ERRORING
    }
    changing = {name for each in unproven.values() for name in _suspects(facts[each.name])}
    packages = dict(context.digests) if record.failed or record.lost else {}
    record = replace(record, unproven=unproven, changing=tuple(sorted(changing)), packages=packages)
    return _resumed(record, facts, context.cr.meta.annotations)


def has_failed_at(revision: str, node: NodeFacts) -> bool:
    """Whether a stage of the spec has failed on the node, or a check has failed at this revision."""
    state = node.health
    return node.failed or (state is not None and state.phase is Phase.FAILED and state.revision == revision)


def _without_recovered(record: HealthRecord, facts: Facts) -> HealthRecord:
    """A failed node counts until it is released or gets the work of an edit, so a retry alone does not end a halt."""
    failed, proving = {}, dict(record.proving)
    for uid, each in record.failed.items():
        node = _present(uid, each.name, facts)
        if node is not None and each.edited and node.outcome is None and not (node.failed or node.awaits_health):
            proving |= {uid: each.name} if record.halted else {}
        elif node is None or not _is_released(node):
            failed[uid] = each
    proving = {
        uid: name
        for uid, name in proving.items()
        if (node := _present(uid, name, facts)) is not None and node.outcome is None and not _is_released(node)
    }
    return replace(record, failed=failed, proving=proving)


def _with_failed(record: HealthRecord, nodes: Iterable[tuple[str, str, tuple[str, ...]]]) -> HealthRecord:
    failed, failures = dict(record.failed), record.failures
    for uid, name, packages in nodes:
        if uid not in failed:
            failures += 1
            failed[uid] = FailedNode(name, failures, packages)
    return replace(record, failed=failed, failures=failures)


def _with_deleted(context: Context, record: HealthRecord, facts: Facts) -> HealthRecord:
    """Judge the nodes that were unproven or failed at the last reconcile, and are no longer selected."""
    nodes = {uid: _present(uid, each.name, facts) for uid, each in record.unproven.items()}
    if any(node is not None and node.complete for node in nodes.values()):
        record = replace(record, lost=())
    absent = {uid for uid, node in nodes.items() if node is None}
    absent |= {uid for uid, each in record.failed.items() if _present(uid, each.name, facts) is None}
    # Only a person can take an unproven node out of the rollout without deleting it.
    released = absent.intersection(node.metadata.uid for node in context.snapshot.nodes) if absent else absent
    record = replace(record, failed={uid: each for uid, each in record.failed.items() if uid not in released})
    for uid in sorted(absent - released - record.failed.keys()):
        each, last = record.unproven[uid], context.snapshot.deleted_nodes.get(uid)
        if each.sick or (last is not None and not is_ready(last) and not is_being_removed(last)):
            record = _with_failed(record, [(uid, each.name, record.changing)])
        else:
            record = replace(record, lost=(*record.lost, each.name)[-MOST_LOST:], failures=record.failures + 1)
    return record


def _resumed(record: HealthRecord, facts: Facts, annotations: Mapping[str, str]) -> HealthRecord:
    """Stop counting the nodes that were deleted, if the user ran `kubectl nodewright resume`.

    Each run of the command takes effect once. A failed node that is deleted after the command still counts as failed.
    """
    upto, order = _resume_order(record.revision, annotations)
    if not upto or order == record.resumed:
        return record
    failed = {uid: each for uid, each in record.failed.items() if each.number > upto or _present(uid, each.name, facts)}
    return replace(record, failed=failed, resumed=order, lost=())


def _resume_order(revision: str, annotations: Mapping[str, str]) -> tuple[int, str]:
    upto = number_for(revision, annotations.get(keys.RESUMED))
    return upto, f"{upto} {annotations.get(keys.RESUMED_AT, '')[:40]}".rstrip() if upto else ""


def _is_sick(node: NodeFacts, before: UnprovenNode | None) -> bool:
    """Whether the node is not Ready, has lost its label or fails a check. A mark for removal freezes the result."""
    if is_being_removed(node.node):
        return before is not None and before.sick
    failure = node.health.failure if node.health is not None else None
    return not is_ready(node.node) or node.barred is not None or (failure is not None and not failure.unknown)


def _suspects(node: NodeFacts) -> tuple[str, ...]:
    failed = tuple(each.name for each in node.packages if each.progress is Progress.FAILED)
    return failed or (node.health.packages if node.health is not None else ())


def _is_released(node: NodeFacts) -> bool:
    is_accepted = node.health is not None and node.health.phase is Phase.PASSED and not node.failed
    return node.complete or node.ignored or is_accepted


def _present(uid: str, name: str, facts: Facts) -> NodeFacts | None:
    node = facts.get(name)
    return node if node is not None and node.node.metadata.uid == uid else None
