"""Plans the writes to a NodeWright's revisions and to its rollback annotation (RBK-1, RBK-3, RBK-7)."""

from collections.abc import Iterable
from dataclasses import replace

from msgspec import structs

from nodewright.api import keys
from nodewright.api.health import OnHalt
from nodewright.engine.health.failures import has_failed_at
from nodewright.engine.history import records
from nodewright.engine.status.conditions import condition_of
from nodewright.engine.status.pass_result import PassResult
from nodewright.engine.status.rollback import is_settled
from nodewright.model.health_record import HealthRecord
from nodewright.model.history_plan import HistoryPlan
from nodewright.model.outcome import Mode
from nodewright.model.revisions import KEPT, Record, Revision, belongs_to, last_good, owned_by, packages_of
from nodewright.model.rollback import OPERATOR, Request, annotations_for, request_of
from nodewright.model.times import rfc3339
from nodewright.workloads.claims import owner_reference
from nodewright.workloads.revisions import packages_digest, revision_body


def plan_history(result: PassResult, stored: Iterable[Revision] | None, health: HealthRecord | None) -> HistoryPlan:
    """Return the writes. `stored` is None if ControllerRevisions cannot be listed."""
    cr, written = result.cr, result.scope.written
    plan = HistoryPlan(annotations=_request_changes(result))
    if stored is None:
        return plan
    stored = [each for each in stored if belongs_to(cr.meta, each)]
    revisions, digest = owned_by(cr.meta, stored), packages_digest(written)
    current = next((each for each in revisions if each.digest == digest), None)
    record = records.of_current(result, health, current, revisions)
    wanted = ((each, record if each is current else records.of_earlier(result, each, revisions)) for each in revisions)
    updates = tuple((each, its) for each, its in wanted if its != each.record or not each.metadata.owner_references)
    plan = replace(plan, updates=updates, owner=owner_reference(cr) if updates else {})
    if current is None:
        number = max((each.revision for each in revisions), default=0) + 1
        return replace(plan, create=revision_body(cr, written, number, record))
    target = last_good(revisions, other_than=digest)
    if target is not None and _rolls_back(result, health, record) and not target.problem:
        now, halt = rfc3339(result.now), records.halt_of(result, health)
        request = Request.of(current.revision, packages_of(written), target, time=now, user=OPERATOR, halt=halt)
        plan = replace(plan, annotations=annotations_for(cr.meta, request))
    needed = {digest, target and target.digest, cr.rollback and cr.rollback.request.digest}
    spare = [each for each in revisions if each.digest not in needed]
    names = {each.metadata.name for each in revisions}
    doubles = (each for each in stored if each.metadata.name not in names)
    return replace(plan, deletes=(*spare[: max(0, len(revisions) - KEPT)], *doubles))


def _request_changes(result: PassResult) -> dict[str, str | None]:
    """Mark the rollback's end. Remove edited packages, so that applying them again later is a new rollout."""
    cr = result.cr
    left = None if cr.rollback is None else cr.rollback.request
    if left and not left.ended and is_settled(result):
        left = structs.replace(left, ended=all(node.complete or not node.begun for node in result.facts.values()))
    return {} if request_of(cr.meta) == left else {keys.ROLLBACK: left.dump() if left else None}


def _rolls_back(result: PassResult, health: HealthRecord | None, record: Record) -> bool:
    """Whether a halt starts a rollback now. One late failure never takes a completed revision off the whole fleet."""
    settings = result.scope.spec.health
    if health is None or settings is None or settings.on_halt is not OnHalt.ROLLBACK or result.mode is not Mode.RUN:
        return False
    if not record.halted or record.good or record.completed or record.withdrawn or result.scope.rolls_back:
        return False
    if condition_of(result.cr.published, "RolloutStopped").get("status") != "True":
        return False  # the halt is announced first
    failed = (result.facts[each.name] for each in health.failed.values() if each.name in result.facts)
    return any(has_failed_at(health.revision, node) and records.has_run(result, node) for node in failed)
