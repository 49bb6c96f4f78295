"""What a drain reads before a reboot: PodDisruptionBudgets, nodes that are rebooting, and volumes (SAF-12, SAF-14)."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final, Protocol

import msgspec

from nodewright.api.selectors import LabelSelector, Requirement
from nodewright.model.objects import Condition, ObjectMeta, WorkloadPod


class BudgetRequirement(msgspec.Struct, frozen=True, gc=False):
    """A match expression in the selector of a PodDisruptionBudget."""

    key: str = ""
    operator: str = ""
    values: tuple[str, ...] = ()


class BudgetSelector(msgspec.Struct, frozen=True, rename="camel", gc=False):
    """The selector of a PodDisruptionBudget. An empty selector selects every pod of the namespace."""

    match_labels: dict[str, str] = {}
    match_expressions: tuple[BudgetRequirement, ...] = ()

    def parsed(self) -> LabelSelector:
        """Convert the selector to a `LabelSelector`, which can match labels and build queries."""
        requirements = (Requirement(key=e.key, operator=e.operator, values=e.values) for e in self.match_expressions)
        return LabelSelector.model_construct(match_labels=self.match_labels, match_expressions=tuple(requirements))


class BudgetSpec(msgspec.Struct, frozen=True, rename="camel", gc=False):
    """Which pods a PodDisruptionBudget covers. Without a selector, it covers no pods."""

    selector: BudgetSelector | None = None
    unhealthy_pod_eviction_policy: str = ""


class BudgetStatus(msgspec.Struct, frozen=True, rename="camel", gc=False):
    """The status of a PodDisruptionBudget, as the disruption controller last calculated it."""

    observed_generation: int = 0
    disruptions_allowed: int = 0
    current_healthy: int = 0
    desired_healthy: int = 0
    expected_pods: int = 0
    conditions: tuple[Condition, ...] = ()


class DisruptionBudget(msgspec.Struct, frozen=True, gc=False):
    """A PodDisruptionBudget."""

    metadata: ObjectMeta
    spec: BudgetSpec = BudgetSpec()
    status: BudgetStatus = BudgetStatus()


@dataclass(frozen=True, slots=True)
class BudgetView:
    """A PodDisruptionBudget with its compiled selector, and the number of its healthy pods on each node."""

    budget: DisruptionBudget
    selector: LabelSelector
    healthy: Mapping[str, int]
    is_unreadable: bool = False
    """True if this is a placeholder for a namespace whose PodDisruptionBudgets cannot be listed.

    The placeholder allows no disruption.
    """
    pods: Collection[WorkloadPod] = ()
    """All pods that the budget covers."""

    @staticmethod
    def unreadable(namespace: str) -> "BudgetView":
        """Return the placeholder for a namespace whose PodDisruptionBudgets cannot be listed."""
        return BudgetView(DisruptionBudget(ObjectMeta(namespace=namespace)), LabelSelector(), {}, is_unreadable=True)

    def covers(self, pod: WorkloadPod) -> bool:
        """Whether the budget selects the pod."""
        return pod.metadata.namespace == self.budget.metadata.namespace and self.selector.matches(pod.metadata.labels)


def healthy_by_node(pods: Iterable[WorkloadPod]) -> Mapping[str, int]:
    """Count the pods that the disruption controller regards as healthy: Ready and not terminating."""
    return Counter(pod.spec.node_name for pod in pods if pod.ready and pod.metadata.deletion_timestamp is None)


UNNAMED_VOLUME: Final = "?"
"""Stands for a volume that may be attached, but whose name in `status.volumesInUse` is not known."""


class RebootInputs(Protocol):
    """Looks up data for a node that is being drained. A first call may just start the lookup and return None."""

    def budgets(self, node: str, pods: Collection[WorkloadPod]) -> Collection[BudgetView] | None:
        """Return the PodDisruptionBudgets that cover any of these pods, or None if they are not known yet."""

    def rebooting(self) -> Collection[str]:
        """Return the nodes that any NodeWright is currently rebooting."""

    def volumes(self, node: str, claims: Collection[str]) -> Mapping[str, str] | None:
        """Map each PersistentVolumeClaim to its volume's name in the Node's `status.volumesInUse`.

        Claims without an attached volume are left out. Return None if the names are not known yet.
        """


@dataclass(frozen=True, slots=True)
class ListedReboots:
    """Implements `RebootInputs` with data that was listed once, for callers that plan without running watches."""

    views: Collection[BudgetView] = ()
    nodes: Collection[str] = ()
    names: Mapping[str, str] = field(default_factory=dict)

    def budgets(self, node: str, pods: Collection[WorkloadPod]) -> Collection[BudgetView]:
        """See `RebootInputs`."""
        del node
        return [view for view in self.views if any(map(view.covers, pods))]

    def rebooting(self) -> Collection[str]:
        """See `RebootInputs`."""
        return self.nodes

    def volumes(self, node: str, claims: Collection[str]) -> Mapping[str, str]:
        """See `RebootInputs`."""
        del node
        return {claim: self.names[claim] for claim in claims if claim in self.names}


NO_REBOOT_INPUTS: Final[RebootInputs] = ListedReboots()
"""The inputs for a cluster that has no PodDisruptionBudgets and no volumes."""
