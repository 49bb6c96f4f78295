"""Decides whether a package with `interruptPolicy: IfNeeded` runs without its interrupt (INS-7, INS-8).

The decision follows the node's finding until a stage starts. From then on, the entry records it.
"""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from nodewright.api.nodewright import Package
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.evidence import Verdict
from nodewright.engine.node.job_views import JobView
from nodewright.engine.node.progress import PackageFacts, Progress
from nodewright.engine.node.recording import Recorded, record, speaks_for
from nodewright.model.inspection import NEEDS_INTERRUPT, Finding, Findings, Report, Result
from nodewright.model.node_state import Entry, NodeState, Stage, State

_FIRST: Final = (Stage.APPLY, Stage.UPGRADE, Stage.CONFIG)


def is_unstarted(entry: Entry) -> bool:
    """Whether the entry waits for the first stage of an install, an edit or a rerun."""
    return entry.stage in _FIRST and entry.state is State.IN_PROGRESS and not entry.run


def is_undecided(entry: Entry, package: Package) -> bool:
    """Whether an inspection can still spare the node the package's interrupt."""
    is_pending = entry.interrupt_pending or bool(entry.config_keys)
    return package.interrupts_if_needed and is_pending and is_unstarted(entry) and not entry.interrupt_needed


def with_decision(scope: Scope, facts: PackageFacts, findings: Findings) -> PackageFacts:
    """Return the package with the entry that its first stage would store."""
    entry, finding = facts.entry, findings.get(facts.name)
    if entry is None or (finding is None and entry.interrupt_needed is None):
        return facts
    if entry.interrupt_needed or not is_unstarted(entry):
        return facts
    skips = finding is not None and is_undecided(entry, scope.spec.packages[facts.name]) and _is_live(finding, entry)
    return replace(facts, entry=replace(entry, interrupt_needed=False if skips else None))


def changes_nothing(packages: Sequence[PackageFacts], findings: Findings, *, so_far: bool) -> bool:
    """Whether the host was found to have everything that is left to run. `so_far` is the answer before a stage."""
    same = {name for name, each in findings.items() if each.report and _runs_as_declared(each.report)}
    left = (each.entry for each in packages if each.entry is not None and each.progress is not Progress.COMPLETE)
    return (so_far or bool(same)) and all(each.skips_interrupt and (so_far or each.name in same) for each in left)


def changes_undrained(packages: Sequence[PackageFacts], findings: Findings) -> bool:
    """Whether a package is about to change the host without the interrupt that it declares."""
    due = (each.name for each in packages if each.entry and each.entry.skips_interrupt and is_unstarted(each.entry))
    reports = (findings[name].report if name in findings else None for name in due)
    return any(report is None or not _runs_as_declared(report) for report in reports)


def record_results(state: NodeState, views: Sequence[JobView]) -> Recorded:
    """Apply the Jobs' results. A stage that asks for the interrupt has not failed: it waits for an admission."""
    decided = {entry.name for entry in state.values() if entry.interrupt_needed is not None}
    if not decided:
        return record(state, views)
    declined = [view for view in views if view.package in decided and _has_declined(view)]
    entries = dict(state)
    for key, entry in state.items():
        if entry.skips_interrupt and any(speaks_for(view, entry) for view in declined):
            again = replace(entry, state=State.IN_PROGRESS, run="", restarts=0)
            entries[key] = replace(again, interrupt_needed=True, rerun_id=entry.run)
    runs = {view.claim.run for view in declined} - {entry.run for entry in entries.values()}
    return record(entries, [view for view in views if view.claim.run not in runs])


def _is_live(finding: Finding, entry: Entry) -> bool:
    if finding.report is None or finding.report.result is Result.UNKNOWN:
        return False
    return not any(each.interrupt for each in finding.changes if not entry.is_repair or each.item in finding.repairable)


def _runs_as_declared(report: Report) -> bool:
    return report.result is not Result.UNKNOWN and all(each.live for each in report.changes)


def _has_declined(view: JobView) -> bool:
    if view.claim.stage is not Stage.CONFIG or view.evidence.verdict is Verdict.COMPLETE:
        return False
    ends = (each.state.terminated for pod in view.pods for each in pod.status.init_container_statuses)
    return any(end is not None and end.exit_code == NEEDS_INTERRUPT for end in ends)
