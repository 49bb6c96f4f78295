"""Applies Job results and changes of the spec to node state, and derives the progress of each package."""

from collections.abc import Mapping
from typing import NamedTuple

from nodewright.engine.node.config_changes import ConfigTarget, follow_config, with_fixed_config
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.findings import Inspected, read_findings
from nodewright.engine.node.if_needed import record_results, with_decision
from nodewright.engine.node.interrupt_group import Group, form_groups
from nodewright.engine.node.job_views import NodeJobs
from nodewright.engine.node.owed import follow_interrupts
from nodewright.engine.node.progress import PackageFacts
from nodewright.engine.node.recording import Ended, Recorded
from nodewright.engine.node.reruns import follow_reruns
from nodewright.engine.node.startable import packages_of
from nodewright.engine.node.undoing import follow_undos
from nodewright.engine.node.uninstall_lane import follow_cancels, follow_uninstalls
from nodewright.engine.node.version_changes import follow_versions, forget_unbegun
from nodewright.model.node_state import NodeState
from nodewright.model.objects import Node
from nodewright.model.reason import Reason
from nodewright.workloads.claims import package_label


class Work(NamedTuple):
    """The packages of one node. The fields are those of `NodeFacts`."""

    entries: NodeState
    unsent: NodeState
    jobs: NodeJobs
    ended: tuple[Ended, ...] = ()
    packages: tuple[PackageFacts, ...] = ()
    group: Group | None = None
    inspected: Inspected | None = None


def work_of(
    scope: Scope,
    node: Node,
    before: NodeState,
    views: NodeJobs,
    held: Mapping[str, Reason],
    configs: Mapping[str, ConfigTarget],
    *,
    reruns: NodeState | None,
    ignored: bool,
) -> Work:
    """Return the work on a node whose state is readable. The arguments are those of `evaluate`."""
    recorded = record_results(before, views.own) if views.own else Recorded(before, ())
    entries = unsent = _followed(scope, recorded.entries, views)
    if configs and entries:
        entries = follow_config(scope, entries, configs, ignored=ignored)
        views = with_fixed_config(entries, views, configs) if scope.withdraws_config else views
    entries = follow_undos(scope, entries)
    entries = {**entries, **reruns} if reruns else entries
    packages = packages_of(scope.with_downgrades(entries), node, entries, views, held)
    inspected = read_findings(scope, node, packages, configs) if scope.inspects else None
    packages = tuple([with_decision(scope, each, inspected.findings if inspected else {}) for each in packages])
    packages, group = form_groups(scope, packages, views, node.metadata.name)
    return Work(entries, unsent, views, recorded.ended, packages, group, inspected)


def _followed(scope: Scope, entries: NodeState, views: NodeJobs) -> NodeState:
    entries = follow_cancels(scope.with_downgrades(entries), entries)
    label_of = {key: package_label(e.name, e.version) for key, e in entries.items()}
    entries = forget_unbegun(scope, entries, label_of, views.own)
    scope = scope.with_downgrades(entries)
    entries = follow_versions(scope, entries, {v.claim.package for v in views.own}, label_of)
    entries = follow_interrupts(scope.spec.packages, entries)
    entries = follow_reruns(scope.spec.packages, entries)
    return follow_uninstalls(scope, entries, views) if entries else entries
