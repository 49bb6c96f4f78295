"""Describes which nodes each NodeWright wants to start, so that NodeWrights can share MaintenancePolicy budgets.

A `Want` is one request to start nodes, and a `Demand` is the list of all requests of one NodeWright (BUD-8, BUD-9).
"""

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from enum import IntEnum
from typing import NamedTuple

import msgspec

from nodewright.model.reason import Code


class Place(NamedTuple):
    """The name of a MaintenancePolicy that selects a node, and the node's domain (such as its rack) in that policy.

    The domain is "" if the policy has no topology.
    """

    policy: str
    domain: str


Site = tuple[Place, ...]
"""One `Place` for each MaintenancePolicy that selects a node, sorted by policy name."""


class Need(NamedTuple):
    """The nodes and domains that would newly count against one MaintenancePolicy if a `Group` of nodes started."""

    policy: str
    nodes: frozenset[str]
    domains: frozenset[str]


class Group(msgspec.Struct, frozen=True, eq=False):
    """Nodes that are waiting for their MaintenancePolicies to let them start, in order of preference.

    If `together` is true, the nodes must all start at the same time. Otherwise they may start separately, and they all
    have the same policies and domains (the same `Site`).
    """

    nodes: tuple[str, ...]
    needs: tuple[Need, ...] = ()
    together: bool = False


class Precedence(IntEnum):
    """Which requests to start nodes are served first from a MaintenancePolicy's budget.

    The NodeWright's priority and name break ties.
    """

    REST_OF_DOMAIN = 0
    GOES_ON = 1
    STARTS = 2


class Want(NamedTuple):
    """A NodeWright's request to start up to `most` nodes, which are taken from `groups` in order."""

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
    """The last time that work was in progress on a node that uses up the budget. None if work is in progress now."""
    is_permanent: bool = False
    """The shortage ends only when the MaintenancePolicy or the NodeWright is changed."""
