"""Finds the Jobs of a node that no longer match node state or the spec and must be deleted (JOB-6, JOB-8, JOB-10)."""

from collections.abc import Mapping

from nodewright.engine.node.confirmations import revert_message
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.evidence import Verdict
from nodewright.engine.node.job_views import JobView, Reboot
from nodewright.engine.node.recording import failed_for_good, speaks_for
from nodewright.model.node_state import Entry, NodeState, Stage, State
from nodewright.workloads.claims import package_label


def backs_off(view: JobView, entries: NodeState) -> bool:
    """Whether the Job failed with no sign that the package caused it, so its stage is retried after a backoff (JOB-6).

    False if a user has restarted or changed the stage.
    """
    if not view.job.finished or view.evidence.verdict is not Verdict.UNPROVEN or not view.matches:
        return False
    return any(speaks_for(view, entry) for entry in entries.values())


def by_package_label(entries: NodeState) -> Mapping[str, Entry]:
    """Return the entries, keyed by the value of the package label that their Jobs have (CON-14)."""
    return {package_label(entry.name, entry.version): entry for entry in entries.values()}


def is_stale(scope: Scope, view: JobView, entries: NodeState, labelled: Mapping[str, Entry]) -> str | None:
    """Return why a Job must be deleted, or None.

    An unfinished Job is stale if it no longer matches the spec or node state (JOB-10). A finished Job is stale if a new
    run of its stage would need the Job's name (JOB-8). The backoff before a retry (JOB-6) is not checked here.
    `labelled` comes from `by_package_label`.
    """
    if view.terminating:
        return None
    entry = labelled.get(view.claim.package)
    if entry is not None and entry.is_reverted and (view.job.finished or revert_message(view)):
        return None  # its log has the cause (RVT-6)
    if not view.job.finished:  # a merged interrupt's Job belongs to the winner (INT-15)
        return _unfinished_is_stale(scope, view, entry)
    return _finished_is_stale(view, _spoken_for(view, entries, labelled)) if view.claim.marked else None


def _spoken_for(view: JobView, entries: NodeState, labelled: Mapping[str, Entry]) -> Entry | None:
    """Return the node state entry that a finished Job belongs to.

    A shared interrupt belongs to several entries. In that case, prefer the entry that is not `skipped` (INT-12).
    """
    if view.claim.stage.is_interrupt:
        members = [entry for entry in entries.values() if speaks_for(view, entry)]
        shown = next((entry for entry in members if entry.state is not State.SKIPPED), None)
        if members:
            return shown or members[0]
    return labelled.get(view.claim.package)


def _unfinished_is_stale(scope: Scope, view: JobView, entry: Entry | None) -> str | None:
    # The host is going down. Without its Job, the node would be uncordoned or start other stages meanwhile (SAF-5).
    if view.package is None and not view.claim.stage.is_uninstall and view.reboot is not Reboot.AWAITED:
        return "its package or version is no longer in the spec"
    if scope.deleting and view.package is not None and view.package not in scope.uninstalls:
        return "its NodeWright is being deleted"
    if entry is None or not speaks_for(view, entry):
        return "node state records a different stage, or a different run of this stage"
    # A reboot that only waits for its node has already run. Replacing its Job could reboot the host twice (SAF-5).
    if not view.matches and view.evidence.verdict is Verdict.RUNNING and view.reboot is None:
        return "the package's version, image, env, resources or agent image changed"
    return None


def _finished_is_stale(view: JobView, entry: Entry | None) -> str | None:
    stage = view.claim.stage
    if entry is None:
        uninstalled = stage.is_uninstall and view.evidence.verdict is Verdict.COMPLETE
        return None if uninstalled else "its entry is gone from node state"
    if entry.stage.is_uninstall != stage.is_uninstall or entry.stage.order > stage.order:
        return None
    if stage is Stage.APPLY and entry.stage is Stage.UPGRADE and view.evidence.verdict is Verdict.COMPLETE:
        return None  # it came before the upgrade (SAF-6)
    if entry.stage.order < stage.order:
        return "its package was reset to an earlier stage"
    if entry.state is State.COMPLETE:
        return None if entry.run == view.claim.run else "its stage was run again"
    if failed_for_good(entry, view):
        known = view.package is not None or stage.is_uninstall
        return None if known and view.matches else "it failed and no longer matches the spec"
    return "its stage has to run again"
