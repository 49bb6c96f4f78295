"""Decides when a package's uninstall starts, how far it is, and what happens if it is cancelled (CHG-7 to CHG-10).

`follow_uninstalls` updates node state, and `uninstall_facts` reports a package's progress.
"""

import msgspec

from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.evidence import Verdict
from nodewright.engine.node.install_lane import with_interrupt, with_job
from nodewright.engine.node.job_views import NodeJobs
from nodewright.engine.node.owed import keep_interrupt, kept_interrupt
from nodewright.engine.node.progress import PackageFacts, Progress, name_taken, waits_for_old
from nodewright.engine.node.version_changes import first_entry, most_recent
from nodewright.model.node_state import Entry, NodeState, Stage, State, keep_progress, with_kept_progress
from nodewright.model.reason import Code, Reason


def follow_uninstalls(scope: Scope, entries: NodeState, jobs: NodeJobs) -> NodeState:
    """Return the node state with the requested uninstalls started or advanced (CHG-7).

    An uninstall is requested in the spec, or by deleting the NodeWright. A package is uninstalled only after the
    packages that depend on it.
    """
    concerned = scope.uninstalls | {entry.name for entry in entries.values() if entry.stage.is_uninstall}
    for name in reversed(scope.order) if concerned else ():
        if name not in concerned:
            continue
        present = [entry for entry in entries.values() if entry.name == name and entry.state is not State.UNKNOWN]
        if not present:
            continue
        inside = next((entry for entry in present if entry.stage.is_uninstall), None)
        if inside is not None:
            entries = _inside(scope, name, entries, inside)
        elif name in scope.uninstalls and not waiting_dependents(scope, name, entries):
            entries = _entered(scope, name, entries, present, jobs)
    return entries


def follow_cancels(scope: Scope, entries: NodeState) -> NodeState:
    """Restore the entries whose uninstall was cancelled before it started (CHG-9).

    `follow_uninstalls` handles an uninstall that is cancelled after it started.
    """
    back = {
        key: before
        for key, entry in entries.items()
        if entry.at(Stage.UNINSTALL, State.IN_PROGRESS) and not entry.run and not scope.deleting
        if entry.name in scope.spec.packages and entry.name not in scope.uninstalls
        if (before := with_kept_progress(entry)) is not None
    }
    return {**entries, **back} if back else entries


def waiting_dependents(scope: Scope, name: str, entries: NodeState) -> list[str]:
    """Return the installed dependents that must be uninstalled before this package.

    Packages in a cycle do not wait for each other, so that an invalid spec cannot block a deletion forever.
    """
    there = {entry.name for entry in entries.values() if entry.state is not State.UNKNOWN}
    return [
        other
        for other, package in sorted(scope.spec.packages.items())
        if other in there and other in scope.uninstalls and name in package.depends_on
        if not scope.obstacles.in_one_cycle(name, other)
    ]


def _inside(scope: Scope, name: str, entries: NodeState, entry: Entry) -> NodeState:
    """Return the node state after the next step of an uninstall that has started (CHG-8, CHG-9).

    After the `uninstall` stage, the entry moves to `uninstall-interrupt`, or is removed if the package has no
    interrupt. If the uninstall was cancelled, the entry returns to `apply`.
    """
    package = scope.spec.packages[name]
    rest = {key: other for key, other in entries.items() if other.name != name}
    if entry.stage is Stage.UNINSTALL_INTERRUPT:
        return entries if kept_interrupt(entry) is not None else rest
    if entry.state is State.COMPLETE:
        if package.interrupt is None:
            return rest
        kept = keep_interrupt(package.interrupt)
        return {**rest, entry.key: _due(entry, Stage.UNINSTALL_INTERRUPT, entry.generation, kept)}
    if name in scope.uninstalls or scope.deleting:
        return entries
    if scope.obstacles.of(name) is None:
        again = first_entry(scope, name)
    else:  # the spec's version may be invalid for an entry (LIF-4)
        again = _due(entry, Stage.APPLY, scope.generation, None)
        again = msgspec.structs.replace(again, interrupt_pending=package.interrupt is not None)
    return {**rest, again.key: again}


def _entered(scope: Scope, name: str, entries: NodeState, present: list[Entry], jobs: NodeJobs) -> NodeState:
    """Move the package to `uninstall`, once its running stage has ended (CHG-7)."""
    if name in jobs.working or any(_is_interrupted(entry, jobs) for entry in present):
        return entries
    begun = [entry for entry in present if entry.begun] or [entry for entry in present if entry.may_be_installed]
    rest = {key: entry for key, entry in entries.items() if entry.name != name or entry in begun}
    if not begun:
        return {key: entry for key, entry in rest.items() if entry.name != name}
    current = most_recent(scope, begun)
    due = _due(current, Stage.UNINSTALL, scope.generation, None)
    return {**rest, current.key: msgspec.structs.replace(due, before_uninstall=keep_progress(current))}


def _is_interrupted(entry: Entry, jobs: NodeJobs) -> bool:
    view = jobs.interrupt_of(entry) if entry.stage is Stage.INTERRUPT else None
    return view is not None and not view.job.finished and view.evidence.verdict is Verdict.RUNNING


def _due(entry: Entry, stage: Stage, generation: int, kept: msgspec.Raw | None) -> Entry:
    return msgspec.structs.replace(
        entry,
        stage=stage,
        state=State.IN_PROGRESS,
        run="",
        restarts=0,
        interrupt_pending=False,
        upgrade_pending=False,
        config_keys=(),
        generation=generation,
        uninstall_interrupt=kept,
        before_uninstall=None,
        undo_interrupt=None,
    )


def uninstall_facts(
    scope: Scope, name: str, entries: NodeState, jobs: NodeJobs, *, node: str, held: Reason | None
) -> PackageFacts | None:
    """Return the progress of a package's uninstall, or None if the package is not being uninstalled."""
    present = [entry for entry in entries.values() if entry.name == name and entry.state is not State.UNKNOWN]
    entry = next((each for each in present if each.stage.is_uninstall), None)
    if entry is None:
        if name in scope.uninstalls and not present:
            return PackageFacts(name, Progress.AWAY)
        return _not_yet(scope, name, entries, present, jobs) if name in scope.uninstalls else None
    if entry.stage is Stage.UNINSTALL_INTERRUPT:
        view = jobs.interrupt_of(entry)
        if view is None:
            return PackageFacts(name, Progress.PARKED, entry, entry.stage, begun=True)
        return with_interrupt(name, entry, view)
    job_name = scope.versioned_job_name(name, entry.version, entry.stage.value, node)
    view = jobs.named(job_name)
    if view is not None:
        return with_job(name, entry, entry.stage, view, begun=True)
    if name in jobs.working or jobs.leaving(job_name):
        reason = waits_for_old(name, pod=jobs.abandoned_pod(name))
        return PackageFacts(name, Progress.WAITING, entry, entry.stage, reason=reason, begun=True)
    if job_name in jobs.taken:
        reason = name_taken(job_name, entry.stage)
        return PackageFacts(name, Progress.HELD, entry, entry.stage, reason=reason, begun=True)
    if held is not None and held.code in (Code.CONFIG_REFUSED, Code.CONFIG_TAKEN, Code.CONFIG_LEAVING):
        return PackageFacts(name, Progress.HELD, entry, entry.stage, reason=held, begun=True)
    run = entry.run if entry.state is State.IN_PROGRESS else ""
    return PackageFacts(name, Progress.DUE, entry, entry.stage, run=run, begun=True, job_name=job_name)


def _not_yet(scope: Scope, name: str, entries: NodeState, present: list[Entry], jobs: NodeJobs) -> PackageFacts:
    """Return the progress of an uninstall that waits for a running stage or for dependents."""
    entry = most_recent(scope, present)
    first = waiting_dependents(scope, name, entries)
    if first:
        text = f"the uninstall of package {name} is waiting for the uninstall of {', '.join(first)}"
        progress = Progress.WAITING if name in jobs.working else Progress.HELD
        return PackageFacts(
            name,
            progress,
            entry,
            entry.stage,
            reason=Reason(Code.DEPENDENCY, text, "its dependents are uninstalled"),
            begun=True,
        )
    text = f"the uninstall of package {name} is waiting for its {entry.stage} stage to end"
    return PackageFacts(
        name, Progress.RUNNING, entry, entry.stage, reason=Reason(Code.RUNNING, text, "that stage ends"), begun=True
    )
