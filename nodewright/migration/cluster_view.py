"""What the migration needs from the operator: its stores, and a way to write nodes.

The operator's `wiring` provides them, so this package does not import the operator.
"""

from dataclasses import dataclass
from typing import Protocol

from controller_runtime.cache import Store
from nodewright.model.node_plan import NodePlan
from nodewright.model.objects import DeploymentPolicyObject, Node, NodeWrightObject


class WriteNode(Protocol):
    """Writes a node's labels, annotations and conditions, unless they changed after the plan read them (CON-11)."""

    async def __call__(self, plan: NodePlan) -> bool:
        """Apply the plan. Return False if the cache was stale.

        The cache is refreshed in that case, and the caller should make a new plan.

        Raises:
            ApiError, TransportError: the write failed for another reason.
        """


class PlanAgain(Protocol):
    """Requests a reconcile of a NodeWright."""

    def __call__(self, name: str, *, after: float = 0.0, trigger: str) -> None:
        """Enqueue the NodeWright after `after` seconds. `trigger` names the cause and must have few distinct values."""


@dataclass(frozen=True, slots=True)
class ClusterView:
    """The parts of the operator that the migration uses."""

    namespace: str
    nodewrights: Store[NodeWrightObject]
    policies: Store[DeploymentPolicyObject]
    nodes: Store[Node]
    write_node: WriteNode
    plan_again: PlanAgain
