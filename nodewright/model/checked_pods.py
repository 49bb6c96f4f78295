"""The pods that health checks read (HLT-3)."""

from collections.abc import Callable, Sequence

import msgspec

from nodewright.model.objects import Condition, ContainerStatus, ObjectMeta, PodSpec

PodQuery = tuple[str, str]
"""A namespace and a label selector."""


class CheckedPodStatus(msgspec.Struct, frozen=True, rename="camel", gc=False):
    """Whether the pod is Ready, since when, and what its containers wait for."""

    phase: str = ""
    conditions: tuple[Condition, ...] = ()
    container_statuses: tuple[ContainerStatus, ...] = ()


class CheckedPod(msgspec.Struct, frozen=True, rename="camel", gc=False):
    """A pod that a `pod` check selects."""

    metadata: ObjectMeta
    spec: PodSpec = PodSpec()
    status: CheckedPodStatus = CheckedPodStatus()


CheckedPods = Callable[[PodQuery, str], Sequence[CheckedPod] | None]
"""A function that returns the pods on a node that match a query, or None if they have not been listed yet."""


def no_checked_pods(_query: PodQuery, _node: str) -> None:
    """A `CheckedPods` function for callers that do not list pods. `pod` checks then keep their stored result."""
