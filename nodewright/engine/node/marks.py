"""Lists the marks of a node, which its baseline records: taints, condition statuses and holds (OTH-1)."""

from collections.abc import Iterator
from typing import Final

from nodewright.api import keys
from nodewright.engine.node.cr_scope import Scope
from nodewright.model.neighbours import NOTICE_CONDITIONS
from nodewright.model.objects import KUBELET_CONDITIONS, Node

_PROBLEMS: Final = KUBELET_CONDITIONS | {
    "KernelDeadlock", "ReadonlyFilesystem", "CorruptDockerOverlay2", "FrequentUnregisterNetDevice",
    "FrequentKubeletRestart", "FrequentDockerRestart", "FrequentContainerdRestart",
}  # fmt: skip
"""The conditions of the kubelet and of node-problem-detector. On a new node, they appear after the baseline."""


def marks_of(scope: Scope, node: Node) -> tuple[str, ...]:
    """Return the node's taints, condition statuses and holds, without those that never make it suspect."""
    holds = (f"hold {each.name}" for each in scope.neighbours.holds(node))
    return tuple(sorted({*_taints(scope, node), *_conditions(scope, node), *holds}))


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
