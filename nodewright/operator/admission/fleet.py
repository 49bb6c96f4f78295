"""The parts of a cluster that admission warnings read."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from nodewright.api import keys
from nodewright.api.deployment_policy import DeploymentPolicySpec
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.model.maintenance import Maintenance
from nodewright.model.objects import Node


@dataclass(frozen=True, slots=True)
class Fleet:
    """The nodes and policies of a real or simulated cluster."""

    nodes: Collection[Node]
    policies: Mapping[str, DeploymentPolicySpec] = field(default_factory=dict)
    maintenance: Collection[Maintenance] = ()

    def selected(self, spec: NodeWrightSpec) -> list[Node]:
        """Return the nodes that the spec selects, except ignored nodes."""
        matched = (node for node in self.nodes if spec.node_selector_matcher(node.metadata.labels))
        return [node for node in matched if node.metadata.labels.get(keys.IGNORE_LABEL) != "true"]
