"""Decides whether the remaining stages of a package need the node to be cordoned (INT-1, INT-16)."""

from nodewright.api.nodewright import InterruptType
from nodewright.api.status import Stage, State
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.owed import needs_cordon, owed_interrupts, runs_drained
from nodewright.engine.node.progress import PackageFacts, Progress
from nodewright.model.node_state import Entry, NodeState


def behind_drain(scope: Scope, package: PackageFacts) -> bool:
    """Whether the package's next stage needs a cordoned and drained node (INT-1)."""
    return (
        package.entry is not None
        and package.stage is not None
        and runs_drained(package.entry, package.stage, scope.spec.packages[package.name])
    )


def keeps_cordoned(scope: Scope, package: PackageFacts) -> bool:
    """Whether a cordoned node must stay cordoned for this package."""
    if package.entry is None or package.stage is None:
        return False
    return package.progress is Progress.FAILED or needs_cordon(
        package.entry, package.stage, scope.spec.packages[package.name]
    )


def runs_under_cordon(scope: Scope, package: PackageFacts) -> bool:
    """Whether a remaining stage of the package needs the cordon (INT-1). A failed package does not count."""
    if package.progress is Progress.FAILED or package.entry is None or package.stage is None:
        return False
    if package.stage is Stage.UNINSTALL:
        return scope.spec.packages[package.name].interrupt is not None
    return needs_cordon(package.entry, package.stage, scope.spec.packages[package.name])


def comes_to_interrupt(scope: Scope, package: PackageFacts) -> bool:
    """Whether the package has a pending interrupt that is not running yet."""
    if package.entry is None or package.progress is Progress.FAILED:
        return False
    if package.progress is Progress.RUNNING and package.stage in (Stage.INTERRUPT, Stage.UNINSTALL_INTERRUPT):
        return False
    waits = package.stage in (Stage.UNINSTALL, Stage.UNINSTALL_INTERRUPT) and runs_under_cordon(scope, package)
    return waits or bool(owed_interrupts(package.entry, scope.spec.packages[package.name]))


def has_rebooted(scope: Scope, package: PackageFacts, entries: NodeState) -> bool:
    """Whether the package, in any of its versions, has rebooted the node and has not completed `post-interrupt`."""
    interrupt = scope.spec.packages[package.name].interrupt
    if interrupt is None or interrupt.type is not InterruptType.REBOOT:
        return False
    return any(entry.name == package.name and _awaits_post_interrupt(entry) for entry in entries.values())


def _awaits_post_interrupt(entry: Entry) -> bool:
    if entry.stage is Stage.POST_INTERRUPT:
        return entry.state in (State.IN_PROGRESS, State.ERRORING)
    return entry.at(Stage.INTERRUPT, State.COMPLETE)
