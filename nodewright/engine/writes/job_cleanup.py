"""Plans the writes to a node's existing Jobs.

A Job can be marked as recorded, suspended or resumed, annotated, failed or deleted. See JOB-3, JOB-8, JOB-9b, JOB-10,
JOB-16 and INT-13b.
"""

import msgspec

from nodewright.api import keys
from nodewright.engine.disruption.gate import Gate
from nodewright.engine.disruption.permit import is_undrained, may_resume
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.evidence import Verdict, has_not_begun
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.job_views import JobView, NodeJobs
from nodewright.engine.node.progress import retry_at
from nodewright.engine.node.reboots import reboot_deadline
from nodewright.engine.node.stage_warnings import needs_fresh_job, nudge_at
from nodewright.engine.node.stale_jobs import backs_off, by_package_label, is_stale
from nodewright.engine.rollout.decision import Decision, Role
from nodewright.engine.writes.context import Context
from nodewright.engine.writes.stage_events import reboot_events
from nodewright.model.node_plan import JobDelete, JobLogs, JobMark, JobNudge, JobSuspend, JobVerdict, NodePlan
from nodewright.model.outcome import Mode
from nodewright.model.reason import Code
from nodewright.model.snapshot import PlanSettings
from nodewright.model.times import rfc3339


def marks(settings: PlanSettings, jobs: NodeJobs) -> tuple[JobMark, ...]:
    """Return the writes that annotate each finished Job as processed and set its TTL.

    These writes happen only after the Job's result is stored in node state (JOB-3).
    """
    return tuple(
        JobMark(v.job, settings.ttl_succeeded if v.evidence.verdict is Verdict.COMPLETE else settings.ttl_failed)
        for v in jobs.own + jobs.confirmations
        if v.job.finished and not v.claim.marked and not v.terminating
    )


def job_deletes(
    context: Context, facts: NodeFacts, decision: Decision, gate: Gate, wakes: list[float]
) -> tuple[JobDelete, ...]:
    """Return the Jobs to delete now (JOB-8, JOB-10, JOB-11, INT-11a).

    If a Job must be deleted at a future time, add that time to `wakes`.
    """
    deletes = [
        JobDelete(job, "it belongs to an earlier node or NodeWright with the same name")
        for job in facts.jobs.strays
        if job.metadata.deletion_timestamp is None
    ]
    if facts.malformed is not None:
        return tuple(deletes)
    labelled = by_package_label(facts.entries) if facts.jobs.own else {}
    others = _comes_first(context, facts, decision, gate)
    for view in facts.jobs.own:
        why = is_stale(context.scope, view, facts.entries, labelled) or _hands_over(view, facts)
        if why is None and is_undrained(view, facts):
            why = "its node was uncordoned, and must be admitted and drained again"
        if why is None and others is not None and _has_not_begun(view, facts, context.now):
            why = f"its pod cannot start, and {others}"
        if why is None and not view.terminating:
            fresh, due = needs_fresh_job(facts.node, view, context.now)
            why = "it has had no pod since it was resumed" if fresh else None
            if due is not None:
                wakes.append(due)
        if why is None:
            continue
        unproven = 0
        if backs_off(view, facts.entries):
            due = retry_at(view)
            if due is not None and context.now < due:
                wakes.append(due)
                continue
            unproven = view.claim.unproven + 1
        deletes.append(JobDelete(view.job, why, unproven))
    return tuple(deletes)


def _comes_first(context: Context, facts: NodeFacts, decision: Decision, gate: Gate) -> str | None:
    """Return why other work takes precedence over the node's Jobs that have not run a step yet, or None.

    If there is such a reason, the caller deletes those Jobs, and their stages start again later (INT-11a, LIF-12).
    """
    if facts.ignored or context.suspend:
        return None
    if context.mode is Mode.DISABLED:
        return "its NodeWright is disabled"
    if decision.reason is not None and decision.reason.code is Code.PREDECESSOR:
        return "another NodeWright comes first"
    starts = decision.role is Role.ACTIVE and not facts.is_blocked and gate.open
    return "the interrupt of the node comes first" if facts.group is not None and starts else None


def _has_not_begun(view: JobView, facts: NodeFacts, now: float) -> bool:
    if view.job.finished or view.terminating or view.reboot is not None:
        return False
    if not view.pods:
        about = (t for t in facts.stage_warnings if t.code is Code.POD_NOT_CREATED and t.key == view.job.metadata.uid)
        return any(t.due <= now for t in about)
    return has_not_begun(view.pods[-1], interrupt=view.claim.stage.is_interrupt)


def after_reboot(scope: Scope, plan: NodePlan, facts: NodeFacts) -> NodePlan:
    """Amend the plan of a rebooted node: delete all its Jobs after node state is reset (RTR-5).

    If this NodeWright caused the reboot, only the Jobs that no longer match their entries are deleted. The interrupt's
    Job stays until the status has the new boot ID, because that Job shows other NodeWrights what caused the reboot
    (RTR-6).
    """
    events = plan.events
    if plan.patch is not None and scope.keys.state in plan.patch.annotations:
        events += reboot_events(scope.name, facts.name)
    if facts.own_reboot:
        boot_id = facts.node.status.node_info.boot_id
        deletes = (d for d in plan.job_deletes if d.job.metadata.annotations.get(keys.BOOT_ID, boot_id) == boot_id)
        return msgspec.structs.replace(plan, events=events, job_deletes=tuple(deletes))
    gone = tuple(JobDelete(view.job, "its node rebooted") for view in facts.jobs.own if not view.terminating)
    strays = tuple(delete for delete in plan.job_deletes if delete.job in facts.jobs.strays)
    return msgspec.structs.replace(
        plan, events=events, marks=(), suspends=(), verdicts=(), nudges=(), job_deletes=(*strays, *gone)
    )


def _hands_over(view: JobView, facts: NodeFacts) -> str | None:
    """Return a reason to delete a completed interrupt Job if the next interrupt needs the same Job name (JOB-8)."""
    if facts.group is None or view.name != facts.group.job_name or view.terminating or not view.claim.marked:
        return None
    return "the Job for the next interrupt needs the same name" if view.evidence.verdict is Verdict.COMPLETE else None


def verdicts(facts: NodeFacts) -> tuple[JobVerdict | JobLogs, ...]:
    """Return the writes that mark an interrupt Job as failed once it has reached its restart limit (INT-13b).

    Also return the writes that save the logs of interrupt Jobs that have reached their deadline (JOB-13).
    """
    found: list[JobVerdict | JobLogs] = []
    for view in facts.jobs.interrupts:
        annotations = view.job.metadata.annotations
        if view.terminating or view.reboot is not None:
            continue
        if view.evidence.exceeded:
            found.append(JobVerdict(view.job, view.evidence.restarts, view.evidence.newest))
        elif view.evidence.newest is not None and _is_failing(view) and keys.LAST_LOGS not in annotations:
            found.append(JobLogs(view.job, view.evidence.newest))
    return tuple(found)


def _is_failing(view: JobView) -> bool:
    """Whether the Job has failed and the Job controller is terminating its pods.

    This normally shows as `FailureTarget`, but Kubernetes 1.30 does not set that condition when a deadline is exceeded.
    """
    if view.job.condition("FailureTarget") is not None:
        return not view.job.finished
    failed = view.job.condition("Failed")
    return failed is not None and failed.reason == "DeadlineExceeded"


def nudges(context: Context, facts: NodeFacts, leaving: set[str], wakes: list[float]) -> tuple[JobNudge, ...]:
    """Return the timestamp annotations to write on Jobs now. Add the times of future annotations to `wakes`.

    A reboot Job is annotated when its deadline has passed (SAF-5). A Job without a pod is annotated so that the Job
    controller syncs it again (JOB-9b). `leaving` has the UIDs of Jobs that are about to be deleted, which are skipped.
    """
    found = []
    for view in facts.jobs.interrupts:
        deadline = reboot_deadline(context.scope.settings, facts.node, view, context.now)
        if deadline is None or view.terminating or view.job.metadata.uid in leaving:
            continue
        due, key = deadline
        if context.now < due:
            wakes.append(due)
        else:
            found.append(JobNudge(view.job, rfc3339(context.now), key))
    for warning in facts.stage_warnings:
        if warning.code is not Code.POD_NOT_CREATED or warning.key in leaving:
            continue
        for job in (view.job for view in facts.jobs.own if view.job.metadata.uid == warning.key):
            if context.now < (due := nudge_at(job, warning)):
                wakes.append(due)
            else:
                found.append(JobNudge(job, rfc3339(context.now)))
    return tuple(found)


def suspends(context: Context, facts: NodeFacts, gate: Gate, leaving: set[str]) -> tuple[JobSuspend, ...]:
    """Return the unfinished Jobs to suspend or resume (JOB-16).

    No Job is resumed during an interrupt (INT-11). `leaving` has the UIDs of Jobs that are about to be deleted, which
    are skipped.
    """
    wanted = context.suspend
    if not wanted and not may_resume(context, gate):
        return ()
    if not wanted and any(not view.job.finished for view in facts.jobs.confirmations):
        return ()  # its pod would stop the countdown that the resumed Job starts (RVT-3)
    return tuple(
        JobSuspend(v.job, wanted)
        for v in facts.jobs.own
        if not v.job.finished
        and not v.terminating
        and v.reboot is None
        and not v.unconfirmed
        and v.job.spec.suspend is not wanted
        and v.job.metadata.uid not in leaving
    )
