"""Decides when a reboot has finished: the Node is Ready, and its boot ID has changed (SAF-5).

The success of the reboot Job is not enough, since the Job can succeed as soon as the host begins to shut down.
`follow_reboots` corrects the state of each reboot Job to match what the Node reports, without reading the clock. When a
deadline passes, the operator annotates the Job (`reboot_deadline`), so the outcome survives an operator restart.
"""

import math

import msgspec

from nodewright.api import keys
from nodewright.engine.node.evidence import Verdict, has_begun
from nodewright.engine.node.job_views import JobView, NodeJobs, Reboot
from nodewright.engine.node.progress import seconds
from nodewright.engine.node.recording import speaks_for
from nodewright.model.node_state import NodeState, State
from nodewright.model.objects import Condition, Job, Node
from nodewright.model.snapshot import PlanSettings


def follow_reboots(
    settings: PlanSettings, node: Node, entries: NodeState, jobs: NodeJobs, *, overdue: bool = False
) -> NodeJobs:
    """Return the Jobs, with each reboot Job's state adjusted to whether the node has really come back.

    `entries` is the node state that is stored on the Node. `overdue` says that the operator saw the node down
    after its Job had failed, which the node's own clock may not show.
    """
    if not settings.reboot_confirm_timeout or not jobs.interrupts:
        return jobs
    return jobs.replacing(_follow(node, entries, view, overdue=overdue) for view in jobs.interrupts)


def may_be_rebooting(job: Job) -> bool:
    """Whether this is a succeeded reboot Job whose result is not yet recorded in node state."""
    return bool(job.metadata.annotations.get(keys.BOOT_ID)) and not job.marked and job.condition("Complete") is not None


def is_rebooting(job: Job, node: Node, settings: PlanSettings) -> bool:
    """Whether this reboot Job has succeeded but the node has not come back yet. Any NodeWright may own the Job."""
    return bool(settings.reboot_confirm_timeout) and may_be_rebooting(job) and back_since(job, node) is None


def reboot_deadline(
    settings: PlanSettings, node: Node, view: JobView, now: float = math.inf
) -> tuple[float, str] | None:
    """Return when to stop waiting for a rebooting node, and the annotation to set on the Job at that time.

    Return None if there is no deadline.
    """
    if view.reboot not in (Reboot.AWAITED, Reboot.TIMED_OUT):
        return None
    job, deadlines = view.job, []
    if view.reboot is Reboot.AWAITED and job.spec.active_deadline_seconds is not None:
        started = seconds(job.status.start_time or job.metadata.creation_timestamp)
        deadlines.append((started + job.spec.active_deadline_seconds, keys.REBOOT_TIMED_OUT))
    if (ready := _ready_since(node)) is not None:
        since = max(ready if ready <= now else 0.0, seconds(job.status.completion_time))  # its clock may be ahead
        deadlines.append((since + settings.reboot_confirm_timeout, keys.REBOOT_NOT_CONFIRMED))
    return min(deadlines, default=None)


def _follow(node: Node, entries: NodeState, view: JobView, *, overdue: bool) -> JobView:
    job = view.job
    if not job.metadata.annotations.get(keys.BOOT_ID):
        return view
    back = back_since(job, node)
    failed = job.condition("Failed")
    if failed is not None and failed.reason == "DeadlineExceeded":
        # The host went down before its kubelet could report the Job's success, and stayed down past the deadline.
        deadline = seconds((job.condition("FailureTarget") or failed).last_transition_time)
        is_late = back is not None and (overdue or back >= deadline)
        return _shown_as(view, Verdict.COMPLETE, None, Condition("Complete", "True")) if is_late else view
    if view.evidence.verdict is Verdict.RUNNING and _is_going_down(node, view):
        is_kept = view.matches or view.same_agent  # a replacement would reboot the host again
        # The copy of the Job keeps `view_jobs` from reusing this view, which depends on the Node.
        return msgspec.structs.replace(view, job=msgspec.structs.replace(job), host_down=True, matches=is_kept)
    is_open = any(speaks_for(view, entry) and entry.state is not State.COMPLETE for entry in entries.values())
    if view.evidence.verdict is not Verdict.COMPLETE or back is not None or not is_open:
        return view
    if keys.REBOOT_NOT_CONFIRMED in job.metadata.annotations:
        return msgspec.structs.replace(view, reboot=Reboot.NOT_CONFIRMED)
    if keys.REBOOT_TIMED_OUT in job.metadata.annotations:
        return _shown_as(view, Verdict.FAILED, Reboot.TIMED_OUT, Condition("FailureTarget", "True", "DeadlineExceeded"))
    return _shown_as(view, Verdict.RUNNING, Reboot.AWAITED)


def _is_going_down(node: Node, view: JobView) -> bool:
    """Whether the host has been asked to reboot, or is down. A real host rarely lets the Job succeed before that."""
    is_asked = any(has_begun(pod, interrupt=True) for pod in view.pods) and not view.evidence.failing
    return not view.job.spec.suspend and (is_asked or _ready_since(node) is None)


def _shown_as(view: JobView, verdict: Verdict, reboot: Reboot | None, *conditions: Condition) -> JobView:
    replace = msgspec.structs.replace
    job = replace(view.job, status=replace(view.job.status, conditions=conditions))
    return replace(view, job=job, evidence=replace(view.evidence, verdict=verdict, failing=False), reboot=reboot)


def back_since(job: Job, node: Node) -> float | None:
    """Return when the node became Ready after the Job's reboot.

    Return None if the node is not Ready, or still has the boot ID that it had when the Job was created.
    """
    boot_id = node.status.node_info.boot_id
    return _ready_since(node) if boot_id and boot_id != job.metadata.annotations.get(keys.BOOT_ID) else None


def _ready_since(node: Node) -> float | None:
    ready = next((each for each in node.status.conditions if each.type == "Ready" and each.status == "True"), None)
    return None if ready is None else seconds(ready.last_transition_time)
