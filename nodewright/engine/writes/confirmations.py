"""Plans the Jobs that confirm a host's change (RVT-3). They change no setting, so they need no admission."""

from nodewright.engine.node.confirmations import Confirmation, confirmations_of, follow_confirmations, revert_message
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.evidence import Verdict
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.job_views import view_jobs
from nodewright.engine.node.unresponsive import is_ready
from nodewright.engine.writes.context import Context, retry_after
from nodewright.engine.writes.starts import Starts
from nodewright.model import node_state
from nodewright.model.node_plan import JobCreate, JobDelete, NodePatch, NodePlan
from nodewright.model.node_state import Malformed, Stage, State
from nodewright.model.objects import Job, Node
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import CR, Snapshot
from nodewright.model.write_key import job_key
from nodewright.workloads.claims import CONFIRM_STAGE, node_label


def confirmation_creates(
    context: Context, facts: NodeFacts, starts: Starts, wakes: list[float]
) -> tuple[JobCreate, ...]:
    """Return the Jobs to create, also under a pause, a halt or a freeze. A rejection is added to `starts`."""
    existing, creates = {view.claim.run for view in facts.jobs.confirmations}, []
    for each in facts.confirmations:
        if each.run in existing or _continues(each, facts, starts):
            continue
        create = _create(context.cr, context.scope, facts.node, each)
        if (answer := context.snapshot.refused.get(job_key(create.name))) is not None:
            text = f"Job {create.name} was rejected, and the host reverts its change without it: {answer.text}"
            starts.reason = Reason(Code.JOB_REFUSED, text, "the API server accepts a retry of the Job", answer.at)
            starts.refused.append(starts.reason)
            if context.now < retry_after(answer):
                wakes.append(retry_after(answer))
                continue
        creates.append(create)
    return tuple(creates)


def confirmation_deletes(facts: NodeFacts) -> tuple[JobDelete, ...]:
    """Return the Jobs that are outdated and unfinished, or have failed without a result."""
    wanted = {each.run for each in facts.confirmations}
    return tuple(
        JobDelete(view.job, "the host needs no such confirmation, or another one")
        for view in facts.jobs.confirmations
        if not view.terminating and not revert_message(view) and view.evidence.verdict is not Verdict.COMPLETE
        if view.job.finished == (view.claim.run in wanted)
    )


def release_plan(scope: Scope, node: Node, jobs: tuple[Job, ...], snapshot: Snapshot) -> NodePlan | None:
    """Return what must happen before a deselected node returns to service, or its host would revert there later.

    Return None if nothing must, or nothing can: the host of a node that stays cut off reverts.
    """
    text = node.metadata.annotations.get(scope.keys.state, "")
    if "unconfirmed" not in text or not is_ready(node) or isinstance(before := node_state.parse(text), Malformed):
        return None
    views = view_jobs(scope, node, jobs, snapshot.objects.pods_on(scope.name, node_label(node.name)))
    if any(not view.job.finished for view in views.own):
        return None  # the cleanup deletes these first
    entries = follow_confirmations(scope, node, before, views, leaves=True).entries
    if entries != before:
        return NodePlan(node, patch=NodePatch({scope.keys.state: node_state.dump(entries)}))
    existing = {view.claim.run: view.job for view in views.confirmations}
    wanted = confirmations_of(scope, node, entries, views, leaves=True)
    creates = [_create(snapshot.cr, scope, node, each) for each in wanted if each.run not in existing]
    is_over = all(existing[each.run].finished for each in wanted if each.run in existing) and not creates
    if is_over or any(job_key(each.name) in snapshot.refused for each in creates):
        return None
    return NodePlan(node, creates=tuple(creates))


def _create(cr: CR, scope: Scope, node: Node, wanted: Confirmation) -> JobCreate:
    from nodewright.workloads.confirmations import confirmation_job

    body = confirmation_job(
        cr=cr, entry=wanted.entry, mode=wanted.mode, run=wanted.run, node=node, settings=scope.settings
    )
    return JobCreate(body["metadata"]["name"], body, wanted.entry.name, CONFIRM_STAGE, wanted.run)


def _continues(confirmation: Confirmation, facts: NodeFacts, starts: Starts) -> bool:
    """Whether the entry's next stage starts now, or may in the reconcile after its interrupt is recorded (INT-12)."""
    entry = confirmation.entry
    started, before = starts.entries.get(entry.key), facts.before.get(entry.key)
    if started is not None and any(create.run == started.run for create in starts.creates):
        return True
    return entry.at(Stage.INTERRUPT, State.COMPLETE) and entry != before
