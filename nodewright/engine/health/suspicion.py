"""Compares an unproven node with its baseline, to tell whether the change may have caused its removal (OTH-1)."""

from collections.abc import Iterator
from typing import Final

from nodewright.api import keys
from nodewright.engine.health.checks import lacks_resources
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.unresponsive import is_ready
from nodewright.model.health import NodeHealth
from nodewright.model.neighbours import NOTICE_CONDITIONS
from nodewright.model.objects import KUBELET_CONDITIONS, Node

_OF_A_SHUTDOWN: Final = ("condition ", "taint node.kubernetes.io/", "taint node.cloudprovider.kubernetes.io/")
_PROBLEMS: Final = KUBELET_CONDITIONS | {
    "KernelDeadlock", "ReadonlyFilesystem", "CorruptDockerOverlay2", "FrequentUnregisterNetDevice",
    "FrequentKubeletRestart", "FrequentDockerRestart", "FrequentContainerdRestart",
}  # fmt: skip
"""The conditions of the kubelet and of node-problem-detector. On a new node, they appear after the baseline."""


def marks_of(scope: Scope, node: Node) -> tuple[str, ...]:
    """Return the node's taints, condition statuses and holds, without those that never make it suspect."""
    holds = (f"hold {each.name}" for each in scope.neighbours.holds(node))
    return tuple(sorted({*_taints(scope, node), *_conditions(scope, node), *holds}))


def new_marks(scope: Scope, node: Node, state: NodeHealth | None) -> list[str]:
    """Return the marks that the baseline lacks. A baseline of an earlier release has no marks, and lacks none."""
    if state is None or state.marks is None:
        return []
    return [each for each in marks_of(scope, node) if each not in state.marks]


def is_suspect(scope: Scope, node: Node, state: NodeHealth | None) -> bool:
    """Whether the node has failed if it is removed now."""
    if not is_ready(node) or not scope.spec.node_selector_matcher(node.metadata.labels):
        return True
    if state is None or scope.spec.health is None:
        return False
    fails = state.failure is not None and not state.failure.unknown
    lacks = state.is_checked and lacks_resources(scope.spec.health, node, state)
    return fails or lacks or bool(new_marks(scope, node, state))


def has_foreign_mark(scope: Scope, node: Node, state: NodeHealth | None) -> bool:
    """Whether the node has a new mark that its shutdown does not explain."""
    return any(not each.startswith(_OF_A_SHUTDOWN) for each in new_marks(scope, node, state))


def _taints(scope: Scope, node: Node) -> Iterator[str]:
    harmless = {*scope.neighbours.notice_taints(node), "node.kubernetes.io/unschedulable", scope.settings.taint_key}
    for each in node.spec.taints:
        if each.effect != "PreferNoSchedule" and each.key not in harmless:
            yield f"taint {each.key}={each.value}:{each.effect}"


def _conditions(scope: Scope, node: Node) -> Iterator[str]:
    checks = scope.spec.health.checks if scope.spec.health is not None else ()
    wanted = {(each.condition.type, each.condition.status) for each in checks if each.condition}
    for each in node.status.conditions:
        is_well = (
            each.status == "True" if each.type.endswith("Ready") else each.status == "False" and each.type in _PROBLEMS
        )
        is_apart = each.type in NOTICE_CONDITIONS or each.type.startswith(keys.PREFIX)
        if not (is_well or is_apart or (each.type, each.status) in wanted):
            yield f"condition {each.type}={each.status}"
