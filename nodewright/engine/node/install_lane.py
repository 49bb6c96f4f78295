"""Computes the next stage and the progress of one package on one node (LIF-5, LIF-7, LIF-9).

This module reads no clock: for a package that must wait, it returns the time at which the wait ends. `facts` calls
`package_facts` for each package in dependency order.
"""

from collections.abc import Mapping

from nodewright.api.nodewright import Package
from nodewright.engine.node.config_changes import is_of_other_config
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.evidence import Verdict, failure_message, is_refusal, last_failure
from nodewright.engine.node.interrupt_record import too_many_interrupts
from nodewright.engine.node.job_views import JobView, NodeJobs, Reboot
from nodewright.engine.node.owed import is_through, next_stage, owed_interrupts
from nodewright.engine.node.package_order import unmet_dependency
from nodewright.engine.node.progress import PackageFacts, Progress, name_taken, retry_at, waits_for_old
from nodewright.engine.node.recording import failed_for_good, speaks_for
from nodewright.engine.node.unresponsive import WAY_OUT
from nodewright.engine.node.version_changes import first_entry, only_due
from nodewright.model.node_state import Entry, NodeState, Stage, State
from nodewright.model.reason import Code, Reason
from nodewright.words import printable
from nodewright.workloads.configmaps import config_digest


def package_facts(
    scope: Scope,
    name: str,
    entries: NodeState,
    jobs: NodeJobs,
    *,
    node: str,
    done: Mapping[str, str],
    held: Reason | None,
) -> PackageFacts:
    """Return the progress of a package.

    `done` maps complete packages to their versions. `held`, if set, is the reason why the package may not start a
    stage.
    """
    package = scope.spec.packages[name]
    entry = entries.get(f"{name}|{package.version}")
    if entry is None:
        # The entry gets its generation when its first stage starts.
        entry, begun, stage = only_due(first_entry(scope, name)), False, Stage.APPLY
    else:
        begun = entry.begun
        if (repeated := too_many_interrupts(entry, package)) is not None:
            return PackageFacts(name, Progress.FAILED, entry, entry.stage, reason=repeated, begun=True)
        if entry.stage is Stage.INTERRUPT and entry.state is not State.COMPLETE:
            at_interrupt = _at_interrupt(name, package, entry, jobs, held)
            if at_interrupt is not None:
                return at_interrupt
        following = next_stage(entry)
        if following is None and owed_interrupts(entry, package):
            return _parked(name, entry, held)
        if following is None and _lacks_config(entry, package):
            reason = Reason(
                Code.CONFIG_HELD,
                f"package {name} has not applied its changed configMap yet",
                "the node can start new work",
            )
            return PackageFacts(name, Progress.HELD, entry, Stage.CONFIG, reason=reason, begun=True)
        if following is None:
            return PackageFacts(name, Progress.COMPLETE, entry, entry.stage, begun=True)
        stage = following
    # A configuration change holds only entries at config or later; apply continues (CHG-2).
    if held is not None and held.stage == Stage.CONFIG and stage in (Stage.APPLY, Stage.UPGRADE):
        held = None
    if held is not None and held.code is Code.CONFIG_HELD and stage is Stage.POST_INTERRUPT and scope.withdraws_config:
        held = None  # the host has been interrupted, and the next configuration may not lead to this stage (GUA-3)
    job_name = scope.job_name(package, name, stage, node)
    view = jobs.named(job_name)
    if view is not None:
        found = with_job(name, entry, stage, view, begun=begun)
        # If only a finished Job is in the way, report the hold, so that the node is not selected or cordoned yet.
        if held is None or found.progress is not Progress.WAITING or not view.job.finished:
            return found
    if name in jobs.working or jobs.leaving(job_name):
        # Never run two pods of a package on a host concurrently (B128): wait for those of another stage, version or
        # run.
        reason = waits_for_old(name, pod=jobs.abandoned_pod(name))
        return PackageFacts(name, Progress.WAITING, entry, stage, reason=reason, begun=begun)
    if job_name in jobs.taken:
        reason = name_taken(job_name, stage)
        return PackageFacts(name, Progress.HELD, entry, stage, reason=reason, begun=begun)
    if held is not None:
        progress = Progress.WAITING if held.code in (Code.CONFIG_LEAVING, Code.CONFIG_HELD) else Progress.HELD
        return PackageFacts(name, progress, entry, stage, reason=held, begun=begun)
    if stage in (Stage.APPLY, Stage.UPGRADE):
        unmet = unmet_dependency(package, done)
        if unmet is not None:
            gone = unmet.partition(":")[0] in scope.uninstalls
            code = Code.DEPENDENCY_UNINSTALLED if gone else Code.DEPENDENCY
            what = f"{unmet}, which is uninstalled" if gone else unmet
            reason = Reason(code, f"package {name} is waiting for {what}", f"{unmet} completes on the node")
            return PackageFacts(name, Progress.HELD, entry, stage, reason=reason, begun=begun)
    run = entry.run if entry.at(stage, State.IN_PROGRESS) else ""
    return PackageFacts(name, Progress.DUE, entry, stage, run=run, begun=begun, job_name=job_name)


def _parked(name: str, entry: Entry, held: Reason | None) -> PackageFacts:
    """Return the progress of a package that has completed `config` and is waiting for its interrupt (INT-11)."""
    if held is not None:
        progress = Progress.WAITING if held.code is Code.CONFIG_HELD else Progress.HELD
        return PackageFacts(name, progress, entry, Stage.INTERRUPT, reason=held, begun=True)
    return PackageFacts(name, Progress.PARKED, entry, Stage.INTERRUPT, begun=True)


def _at_interrupt(
    name: str, package: Package, entry: Entry, jobs: NodeJobs, held: Reason | None
) -> PackageFacts | None:
    """Return the progress of a package whose `interrupt` stage is unfinished, or None if it needs no interrupt now.

    If no interrupt Job exists for the entry, the package waits for a new interrupt. This happens if the entry is
    `skipped` (INT-12) or its Job is gone (INT-15). If the interrupt was removed from the spec, the package continues
    without it (LIF-8).
    """
    view = jobs.interrupt_of(entry)
    if view is not None:
        return with_interrupt(name, entry, view)
    return _parked(name, entry, held) if owed_interrupts(entry, package) else None


def with_interrupt(name: str, entry: Entry, view: JobView) -> PackageFacts:
    """Return the progress of a package that has an interrupt Job, possibly shared with others (INT-12, INT-12a)."""
    stage = entry.stage
    if entry.state is not State.SKIPPED:
        return with_job(name, entry, stage, view, begun=True)
    if view.evidence.verdict is Verdict.RUNNING and not view.terminating and view.matches:
        reason = Reason(Code.MERGED_INTERRUPT, f"package {name} shares interrupt Job {view.name}", "that Job completes")
        return PackageFacts(name, Progress.WAITING, entry, stage, reason=reason, begun=True, view=view)
    if view.evidence.verdict is Verdict.FAILED and not view.terminating and view.matches:
        text = f"the shared interrupt of package {name} failed permanently"
        release = f"you rerun the package that owns Job {view.name}, or delete that Job"
        if stage.is_uninstall:
            release = f"you delete Job {view.name} to retry the interrupt"
        reason = Reason(Code.STAGE_FAILED, text, release, stage=stage.value, job=view.name)
        return PackageFacts(name, Progress.FAILED, entry, stage, reason=reason, begun=True, view=view)
    reason = waits_for_old(f"the interrupt of package {name}")
    return PackageFacts(name, Progress.WAITING, entry, stage, reason=reason, begun=True)


def is_complete(entry: Entry, package: Package) -> bool:
    """Whether the package has nothing left to do on the node (LIF-9)."""
    return is_through(entry, package) and not _lacks_config(entry, package)


def _lacks_config(entry: Entry, package: Package) -> bool:
    """Whether the entry missed a configuration change because the node was ignored at the time (CHG-2)."""
    return bool(entry.config_keys) and is_of_other_config(entry, config_digest(package.config_map))


def with_job(name: str, entry: Entry, stage: Stage, view: JobView, *, begun: bool) -> PackageFacts:
    """Return the progress of a package whose stage has a Job."""

    def facts(progress: Progress, reason: Reason | None, not_before: float | None = None) -> PackageFacts:
        return PackageFacts(
            name,
            progress,
            entry,
            stage,
            run=entry.run,
            reason=reason,
            begun=begun or progress is Progress.RUNNING,
            not_before=not_before,
            view=view,
        )

    speaks = entry.stage is stage and speaks_for(view, entry)
    if view.terminating or not speaks or not view.matches:
        return facts(Progress.WAITING, waits_for_old(f"{stage} of package {name}"))
    if view.reboot is Reboot.AWAITED or view.host_down:
        text = f"the reboot of package {name} has begun; waiting for the node to come back"
        return facts(Progress.RUNNING, Reason(Code.AWAITING_REBOOT, text, "the node is Ready with a new boot ID"))
    if view.reboot is Reboot.TIMED_OUT:
        text = f"the node did not come back from the reboot of package {name} within the stage timeout"
        release = f"the node is Ready with a new boot ID. If the node stays down, {WAY_OUT}"
        return facts(Progress.FAILED, Reason(Code.STAGE_FAILED, text, release, stage=stage.value))
    if failed_for_good(entry, view):
        how = last_failure(view.pods)
        text = f"package {name} failed permanently at {stage}{f': {how}' if how else ''}"
        release = f"you rerun the package, change it, or delete Job {view.name}"
        if stage is Stage.UNINSTALL:
            release = f"you rerun the package or delete Job {view.name} to retry the uninstall"
        elif stage.is_uninstall:  # without its entry the package would count as uninstalled (INT-15a)
            release = f"you delete Job {view.name} to retry the uninstall. A rerun would abandon the uninstall"
        reason = Reason(
            Code.STAGE_FAILED,
            text,
            release,
            stage=stage.value,
            job=view.name,
            rerun=not stage.is_uninstall,
        )
        return facts(Progress.FAILED, reason)
    if view.evidence.verdict is Verdict.RUNNING:
        running = Reason(Code.RUNNING, f"package {name} is running {stage}{_again(view)}")
        return facts(Progress.RUNNING, _if_rejected(running, view, f"{stage} of package {name}"))
    if view.evidence.verdict is Verdict.UNPROVEN:
        text = f"{stage} of package {name} failed, with no sign that the package caused it"
        retried = Reason(Code.RETRY_BACKOFF, text, "the stage is retried after a backoff")
        return facts(Progress.WAITING, _if_rejected(retried, view, f"{stage} of package {name}"), retry_at(view))
    return facts(Progress.WAITING, None)


def _if_rejected(usual: Reason, view: JobView, what: str) -> Reason:
    """Return the kubelet's reason if it rejected the Job's newest pod, and otherwise the usual one (JOB-15b)."""
    if not view.pods or not is_refusal(view.pods[-1]):
        return usual
    status = view.pods[-1].status
    why = printable(": ".join(filter(None, (status.reason, status.message))))
    if not why:
        return usual
    release = "the kubelet accepts a retry"
    if status.reason in ("OutOfcpu", "OutOfmemory"):
        release += "; make room on the node, or lower the requests in the package's resources or the LimitRange"
    return Reason(usual.code, f"the kubelet rejected the pod for {what}: {why}", release)


def _again(view: JobView) -> str:
    """Return a message suffix such as " again after 2 failed attempts", or "" if no attempt has failed."""
    failures = view.evidence.restarts
    if not failures:
        return ""
    message = failure_message(view.pods)
    return f" again after {failures} failed {'attempt' if failures == 1 else 'attempts'}{message and f': {message}'}"
