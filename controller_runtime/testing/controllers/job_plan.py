"""The Job controller's decisions, as pure functions. `jobs` applies them. Indexed Jobs are not supported.

A sync classifies the pods (`survey`), checks whether the Job must end (`verdict`), and decides which pods to create or
delete (`staffing`). It then records the ended pods (`count`), adds them to the counters (`settle`), and finishes the
Job (`conclude`). Ended pods are recorded in the status before their finalizers are removed, so each pod is counted
exactly once.
"""

from collections.abc import Collection, Sequence
from datetime import datetime

import msgspec
from msgspec.structs import replace

from controller_runtime.testing.controllers.failure_policy import meaning_of
from controller_runtime.testing.controllers.times import seconds_since, stamp
from controller_runtime.testing.controllers.views import (
    Condition,
    ContainerStatus,
    Job,
    JobStatus,
    Pod,
    Uncounted,
    find,
)


class Survey(msgspec.Struct, frozen=True, kw_only=True):
    """A Job's pods by state. `succeeded` and `failed` include the pods that the status does not count yet."""

    active: tuple[Pod, ...]
    ready: int
    terminating: int
    newly_succeeded: tuple[Pod, ...]
    newly_failed: tuple[Pod, ...]
    succeeded: int
    failed: int


class Staffing(msgspec.Struct, frozen=True, kw_only=True):
    """What the Job controller does next: delete these pods, create this many pods, or wait this many seconds.

    The deleted pods do not count as failures.
    """

    delete: tuple[Pod, ...] = ()
    create: int = 0
    wait: float | None = None


class Counted(msgspec.Struct, frozen=True, kw_only=True):
    """The changes that `count` asks the Job controller to make.

    The controller first writes `status`. It then removes the tracking finalizer from the pods in `release`. Finally it
    adds the terminal condition `end` to the Job.
    """

    status: JobStatus
    release: tuple[Pod, ...]
    end: Condition | None


def survey(job: Job, pods: Sequence[Pod]) -> Survey:
    """Group a Job's pods by state. A pod without the tracking finalizer is already counted in the Job's status."""
    uncounted = job.status.uncounted_terminated_pods or Uncounted()
    tracked = [pod for pod in pods if pod.tracked]
    known_good, known_bad = frozenset(uncounted.succeeded), frozenset(uncounted.failed)
    good = tuple(pod for pod in tracked if pod.status.phase == "Succeeded" and pod.metadata.uid not in known_good)
    bad = tuple(pod for pod in tracked if has_failed(job, pod) and pod.metadata.uid not in known_bad)
    counting = sum(meaning_of(pod, job.spec.pod_failure_policy).counts for pod in bad)
    active = tuple(pod for pod in pods if pod.active)
    return Survey(
        active=active,
        ready=sum(pod.ready for pod in active),
        terminating=sum(pod.terminating for pod in pods),
        newly_succeeded=good,
        newly_failed=bad,
        succeeded=job.status.succeeded + len(good) + len(known_good),
        failed=job.status.failed + counting + len(known_bad),
    )


def has_failed(job: Job, pod: Pod) -> bool:
    """Whether the Job counts the pod as failed.

    A pod that is being deleted also counts as failed, unless the Job has `podReplacementPolicy: Failed` (B128).
    """
    if pod.status.phase == "Failed" or job.replaces_only_failed:
        return pod.status.phase == "Failed"
    return pod.metadata.deletion_timestamp is not None and pod.status.phase != "Succeeded"


def verdict(job: Job, pods: Sequence[Pod], seen: Survey, now: datetime) -> Condition | None:
    """Return the Job's next ending condition, or None if the Job keeps running.

    A Job first gets `SuccessCriteriaMet` or `FailureTarget`. After `FailureTarget`, the next condition is `Failed`.
    """
    met = _true(job, "SuccessCriteriaMet")
    if met is not None:
        return met
    target = _true(job, "FailureTarget")
    if target is not None:
        return condition("Failed", target.reason, target.message, now)
    for pod in pods:
        message = meaning_of(pod, job.spec.pod_failure_policy).fails_job if has_failed(job, pod) else None
        if message is not None:
            return condition("FailureTarget", "PodFailurePolicy", message, now)
    if seen.failed > job.spec.backoff_limit or _restarted_too_often(job, pods):
        return condition("FailureTarget", "BackoffLimitExceeded", "Job has reached the specified backoff limit", now)
    left = seconds_to_deadline(job, now)
    if left is not None and left <= 0:
        return condition("FailureTarget", "DeadlineExceeded", "Job was active longer than specified deadline", now)
    return None


def seconds_to_deadline(job: Job, now: datetime) -> float | None:
    """Return the seconds until the Job reaches its `activeDeadlineSeconds`.

    Return None if the Job has no deadline, has not started, or is suspended.
    """
    deadline = job.spec.active_deadline_seconds
    if deadline is None or job.status.start_time is None or job.spec.suspend:
        return None
    return deadline - seconds_since(job.status.start_time, now)


def staffing(job: Job, seen: Survey, wait: float) -> Staffing:
    """Decide whether the Job must delete pods or create pods. It never does both in one sync.

    `wait` is the remaining backoff in seconds.
    """
    active = len(seen.active)
    if job.spec.suspend:
        return Staffing(delete=seen.active)
    if job.spec.completions is None:
        wanted = active if seen.succeeded else job.spec.parallelism
    else:
        wanted = max(0, min(job.spec.parallelism, job.spec.completions - seen.succeeded))
    if active > wanted:
        dispensable = sorted(seen.active, key=_importance)
        return Staffing(delete=tuple(dispensable[: active - wanted]))
    missing = wanted - active - (seen.terminating if job.replaces_only_failed else 0)
    if missing <= 0:
        return Staffing()
    return Staffing(wait=max(wait, 1.0)) if wait > 0 else Staffing(create=missing)


def is_complete(job: Job, seen: Survey, active: int) -> bool:
    """Whether enough pods succeeded and none is still active."""
    if active:
        return False
    return seen.succeeded > 0 if job.spec.completions is None else seen.succeeded >= job.spec.completions


def success(now: datetime) -> Condition:
    """Return the `SuccessCriteriaMet` condition."""
    return condition("SuccessCriteriaMet", "CompletionsReached", "Reached expected number of succeeded pods", now)


def with_suspension(status: JobStatus, *, suspended: bool, now: datetime) -> JobStatus:
    """Return the status with its `Suspended` condition updated.

    Suspending a Job clears its start time, and resuming sets a new start time. So `activeDeadlineSeconds` counts from
    zero again after a resume (JOB-16, B140).
    """
    old = find(status.conditions, "Suspended")
    if suspended:
        if old is not None and old.status == "True":
            return status
        new = condition("Suspended", "JobSuspended", "Job suspended", now)
        return replace(status, conditions=_with(status.conditions, new), start_time=None)
    if old is None or old.status == "False":
        return status
    new = replace(condition("Suspended", "JobResumed", "Job resumed", now), status="False")
    return replace(status, conditions=_with(status.conditions, new), start_time=stamp(now))


def count(job: Job, pods: Sequence[Pod], status: JobStatus, end: Condition | None, now: datetime) -> Counted:
    """Record the UIDs of ended pods in the Job's status.

    If the Job is about to end, also add the condition `FailureTarget` or `SuccessCriteriaMet`. A failing Job counts its
    unfinished pods as failed. A deleted or suspended Job does not count its unfinished pods, and only removes their
    finalizers.
    """
    tracked = [pod for pod in pods if pod.tracked]
    status = settle(status, {pod.metadata.uid for pod in tracked})
    uncounted = status.uncounted_terminated_pods or Uncounted()
    good, bad = list(uncounted.succeeded), list(uncounted.failed)
    fails = end is not None and end.type in ("Failed", "FailureTarget")
    release = []
    for pod in tracked:
        uid, failed = pod.metadata.uid, has_failed(job, pod)
        if not (job.metadata.deletion_timestamp or end is not None or pod.status.phase == "Succeeded" or failed):
            continue
        release.append(pod)
        if pod.status.phase == "Succeeded" and uid not in bad:
            good += [] if uid in good else [uid]
        elif (failed or fails) and uid not in bad and meaning_of(pod, job.spec.pod_failure_policy).counts:
            bad.append(uid)
    status = replace(status, uncounted_terminated_pods=Uncounted(tuple(good), tuple(bad)))
    if end is not None and end.type in ("FailureTarget", "SuccessCriteriaMet"):
        if find(status.conditions, end.type) is None:
            status = replace(status, conditions=(*status.conditions, end))
        final = "Failed" if end.type == "FailureTarget" else "Complete"
        end = condition(final, end.reason, end.message, now)
    return Counted(status=status, release=tuple(release), end=end)


def only_runs(job: Job, counted: Counted) -> bool:
    """Whether the new status only reports that the Job is running, so that writing it can be skipped.

    That is the case if only the start time and the number of active pods changed, and the Job has no deadline.
    """
    old, new = job.status, counted.status
    news = old.succeeded != new.succeeded or old.failed != new.failed or old.conditions != new.conditions
    return not (news or counted.release or old.terminating or new.terminating or job.spec.active_deadline_seconds)


def settle(status: JobStatus, held: Collection[str]) -> JobStatus:
    """Move pods from `uncountedTerminatedPods` to the Job's `succeeded` and `failed` counters.

    A pod is moved only after its tracking finalizer has been removed.
    """
    uncounted = status.uncounted_terminated_pods or Uncounted()
    good = tuple(uid for uid in uncounted.succeeded if uid in held)
    bad = tuple(uid for uid in uncounted.failed if uid in held)
    return replace(
        status,
        succeeded=status.succeeded + len(uncounted.succeeded) - len(good),
        failed=status.failed + len(uncounted.failed) - len(bad),
        uncounted_terminated_pods=Uncounted(good, bad),
    )


def conclude(status: JobStatus, end: Condition | None) -> JobStatus:
    """Add the Job's terminal condition to the status, if every pod is counted and no pod is still terminating."""
    if end is None or status.terminating or status.uncounted_terminated_pods != Uncounted():
        return status
    status = replace(status, conditions=_with(status.conditions, end))
    return replace(status, completion_time=end.last_transition_time) if end.type == "Complete" else status


def condition(type_: str, reason: str, message: str, now: datetime) -> Condition:
    """Return a Job condition whose status changed to True at `now`."""
    time = stamp(now)
    return Condition(
        type=type_, status="True", reason=reason, message=message, last_transition_time=time, last_probe_time=time
    )


def _true(job: Job, type_: str) -> Condition | None:
    found = find(job.status.conditions, type_)
    return found if found is not None and found.status == "True" else None


def _with(conditions: tuple[Condition, ...], new: Condition) -> tuple[Condition, ...]:
    if find(conditions, new.type) is None:
        return (*conditions, new)
    return tuple(new if each.type == new.type else each for each in conditions)


def _restarted_too_often(job: Job, pods: Sequence[Pod]) -> bool:
    """Whether container restarts reached the backoff limit. This applies only to `OnFailure` (B137)."""
    if job.spec.restart_policy != "OnFailure":
        return False
    live = [pod.status for pod in pods if pod.status.phase in ("Pending", "Running")]
    statuses: list[ContainerStatus] = []
    for each in live:
        statuses += [*each.init_container_statuses, *each.container_statuses]
    restarts = sum(each.restart_count for each in statuses)
    return restarts > 0 if job.spec.backoff_limit == 0 else restarts >= job.spec.backoff_limit


def _importance(pod: Pod) -> tuple[bool, bool, bool, str]:
    return bool(pod.spec.node_name), pod.status.phase == "Running", pod.ready, pod.metadata.name
