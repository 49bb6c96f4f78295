"""Computes the progress of all packages on a node, and which of them may start their next stage (LIF-7)."""

from collections.abc import Mapping

from nodewright.engine.node.confirmations import with_revert
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.install_lane import package_facts
from nodewright.engine.node.interrupt_group import Group
from nodewright.engine.node.job_views import NodeJobs
from nodewright.engine.node.progress import PackageFacts, Progress
from nodewright.engine.node.uninstall_lane import uninstall_facts
from nodewright.model.node_state import NodeState
from nodewright.model.objects import Node
from nodewright.model.reason import Code, Reason


def packages_of(
    scope: Scope, node: Node, entries: NodeState, views: NodeJobs, held: Mapping[str, Reason]
) -> tuple[PackageFacts, ...]:
    """Return the progress of each package, in dependency order."""
    done: dict[str, str] = {}
    facts: list[PackageFacts] = []
    leaving = scope.uninstalls
    if not scope.deleting:  # a deletion releases every package that it does not uninstall (CHG-12)
        leaving |= {entry.name for entry in entries.values() if entry.stage.is_uninstall}
    for name in scope.order:
        reason = scope.obstacles.of(name) or held.get(name)
        entry = uninstall_facts(scope, name, entries, views, node=node.name, held=reason) if name in leaving else None
        if entry is None and scope.deleting:
            entry = PackageFacts(name, Progress.AWAY)  # no install stage starts during a deletion (CHG-11)
        if entry is None:
            entry = package_facts(scope, name, entries, views, node=node.name, done=done, held=reason)
        if entry.progress is Progress.COMPLETE:
            done[name] = scope.spec.packages[name].version
        facts.append(with_revert(entry, views))
    return tuple(facts)


def startable_of(
    packages: tuple[PackageFacts, ...], group: Group | None, *, serial: bool, moving: bool
) -> tuple[PackageFacts, ...]:
    """Return the packages whose next stage may start now (LIF-7).

    Without `serial`, these are all packages that are ready to start. With `serial`, only one package runs at a time. A
    package that has started then blocks the others, unless it has failed permanently, waits for a dependency, or waits
    for a shared interrupt. `moving` means that some package is running or waiting for its old Job, even a package that
    has left the spec.

    While an interrupt is ready to start, no other stage starts, and the interrupt waits for running stages
    to end (INT-11).
    """
    due = tuple(package for package in packages if package.progress is Progress.DUE)
    if group is not None:
        return tuple(package for package in due if package.name == group.winner and package.stage is group.stage)
    if not serial:
        return due
    if moving:
        return ()
    begun = [package for package in packages if package.begun and _has_to_end_first(package)]
    if begun:
        return tuple(package for package in begun if package.progress is Progress.DUE)[:1]
    return due[:1]


def _has_to_end_first(package: PackageFacts) -> bool:
    waits_for_another = package.reason is not None and package.reason.code is Code.DEPENDENCY
    return package.progress is Progress.DUE or (package.progress is Progress.HELD and not waits_for_another)
