"""Describes which nodes each NodeWright wants to start, so that all can share a MaintenancePolicy's budget.

A NodeWright's list of such requests is its `Demand` (BUD-8, BUD-9).
"""

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from enum import IntEnum
from typing import NamedTuple

import msgspec

from nodewright.model.reason import Code


class Place(NamedTuple):
    """A MaintenancePolicy that selects a node, and the node's domain.

    The domain is "" if the policy has no topology.
    """

    policy: str
    domain: str


Site = tuple[Place, ...]
"""One `Place` for each MaintenancePolicy that selects a node, sorted by policy name."""


class Need(NamedTuple):
    """The nodes and domains that a `Group` would add to the usage of one MaintenancePolicy."""

    policy: str
    nodes: frozenset[str]
    domains: frozenset[str]


class Group(msgspec.Struct, frozen=True, eq=False):
    """Nodes that wait for their MaintenancePolicies to let them start, with the preferred node first.

    Unless the nodes must start `together`, they all have the same policies and domains (the same `Site`).
    """

    nodes: tuple[str, ...]
    needs: tuple[Need, ...] = ()
    together: bool = False


class Precedence(IntEnum):
    """The order in which requests get a policy's free budget. The NodeWright's priority and name break ties."""

    REST_OF_DOMAIN = 0
    GOES_ON = 1
    STARTS = 2


class Want(NamedTuple):
    """A NodeWright's request to start nodes: it would take them from `groups`, in order, up to `most` nodes."""

    precedence: Precedence
    groups: tuple[Group, ...]
    most: int
    after: frozenset[str] = frozenset()
    """The nodes of the batch in progress. The request applies only once these nodes no longer have a `Claim`."""


Demand = tuple[Want, ...]


@dataclass(frozen=True, slots=True)
class Rivals:
    """What the leader keeps in memory about the NodeWrights that compete for the budgets of MaintenancePolicies.

    A caller that plans only once does not need this data.
    """

    pending: AbstractSet[str] = frozenset()
    """Nodes whose `Claim` on a budget is planned, is being written, or may have been stored without a response."""
    demands: Mapping[str, Demand] = field(default_factory=dict)
    """The nodes that each NodeWright wanted to start in its last plan."""
    unheard: AbstractSet[str] = frozenset()
    """The NodeWrights that this process has not yet reconciled since it became the leader."""


class Shortage(NamedTuple):
    """Why a MaintenancePolicy does not let a NodeWright start any more nodes (BUD-12)."""

    code: Code
    message: str
    idle_since: float | None = None
    """When any of the nodes that use up the budget was last in progress. None if any of them is in progress now."""
    is_permanent: bool = False
    """The shortage ends only when the MaintenancePolicy or the NodeWright is changed."""
