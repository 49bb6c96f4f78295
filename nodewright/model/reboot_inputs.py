"""What a drain reads before a reboot: PodDisruptionBudgets, nodes that are rebooting, and volumes (SAF-12, SAF-14)."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final, Protocol

import msgspec

from nodewright.api.selectors import LabelSelector, Requirement
from nodewright.model.objects import ObjectMeta, WorkloadPod


class BudgetRequirement(msgspec.Struct, frozen=True, gc=False):
    """A match expression of a budget's selector."""

    key: str = ""
    operator: str = ""
    values: tuple[str, ...] = ()


class BudgetSelector(msgspec.Struct, frozen=True, rename="camel", gc=False):
    """The selector of a budget. An empty one selects every pod of the namespace."""

    match_labels: dict[str, str] = {}
    match_expressions: tuple[BudgetRequirement, ...] = ()

    def parsed(self) -> LabelSelector:
        """The same selector as the API's model, which matches labels and builds queries."""
        requirements = (Requirement(key=e.key, operator=e.operator, values=e.values) for e in self.match_expressions)
        return LabelSelector.model_construct(match_labels=self.match_labels, match_expressions=tuple(requirements))


class BudgetSpec(msgspec.Struct, frozen=True, rename="camel", gc=False):
    """Which pods a budget covers. Without a selector it covers none."""

    selector: BudgetSelector | None = None
    unhealthy_pod_eviction_policy: str = ""


class BudgetStatus(msgspec.Struct, frozen=True, rename="camel", gc=False):
    """What the disruption controller last calculated."""

    observed_generation: int = 0
    disruptions_allowed: int = 0
    current_healthy: int = 0
    desired_healthy: int = 0


class DisruptionBudget(msgspec.Struct, frozen=True, gc=False):
    """A PodDisruptionBudget."""

    metadata: ObjectMeta
    spec: BudgetSpec = BudgetSpec()
    status: BudgetStatus = BudgetStatus()


@dataclass(frozen=True, slots=True)
class BudgetView:
    """A budget with its compiled selector, and the number of its healthy pods on each node."""

    budget: DisruptionBudget
    selector: LabelSelector
    healthy: Mapping[str, int]
    is_unreadable: bool = False
    """It stands for all budgets of a namespace that cannot be listed, and allows nothing."""

    @staticmethod
    def unreadable(namespace: str) -> "BudgetView":
        """The stand-in for the budgets of a namespace that cannot be listed."""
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
    """Looks up data for a node that is being drained. The first call may only start the lookup."""

    def budgets(self, node: str, pods: Collection[WorkloadPod]) -> Collection[BudgetView] | None:
        """The budgets that cover any of these pods of the node; None until they are known."""

    def rebooting(self) -> Collection[str]:
        """The nodes whose reboot has begun and is not over, for any NodeWright."""

    def volumes(self, node: str, claims: Collection[str]) -> Mapping[str, str] | None:
        """By claim, its name in `status.volumesInUse`; None until known. Claims that attach nothing are left out."""


@dataclass(frozen=True, slots=True)
class ListedReboots:
    """`RebootInputs` that were read once, for a plan that is made without watches."""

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
"""A cluster without budgets and volumes."""
