"""Finds the pods that are protected by an annotation, and how long a node has waited for its pods (WRK-3, WRK-4)."""

from collections.abc import Iterable

from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.workloads import BusyNodes
from nodewright.engine.node.cr_scope import NodeKeys
from nodewright.engine.node.progress import seconds
from nodewright.model.objects import Node, WorkloadPod


def annotated(pods: Iterable[WorkloadPod]) -> tuple[WorkloadPod, ...]:
    """Return the pending or running pods that ask not to be interrupted."""
    found = (pod for pod in pods if pod.metadata.annotations.get(keys.NON_INTERRUPTIBLE) == "true")
    return tuple(sorted((pod for pod in found if not pod.finished), key=lambda pod: pod.key))


def defers(spec: NodeWrightSpec) -> bool:
    """Whether the NodeWright protects pods and has `busyNodes: Defer`."""
    protects = spec.workloads.honor_pod_annotation or not spec.pod_non_interrupt_labels.empty
    return protects and spec.workloads.busy_nodes is BusyNodes.DEFER


def hold_start(own: NodeKeys, node: Node, now: float) -> float | None:
    """Return when the node was first deferred because of its protected pods.

    Return None if the annotation is absent, unreadable or in the future.
    """
    text = node.metadata.annotations.get(own.hold_start)
    since = seconds(text) if text else 0.0
    return since if 0 < since <= now else None
