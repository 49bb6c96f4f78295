"""The demand of NodeWrights that share the budget of a MaintenancePolicy (BUD-8, BUD-9)."""

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from enum import IntEnum
from typing import NamedTuple

import msgspec

from nodewright.model.reason import Code


class Place(NamedTuple):
    """A policy that selects a node, and the node's domain in it. The domain is empty without a topology."""

    policy: str
    domain: str


Site = tuple[Place, ...]
"""All places of a node, by policy name."""


class Need(NamedTuple):
    """The nodes and domains of a group that count against one policy."""

    policy: str
    nodes: frozenset[str]
    domains: frozenset[str]


class Group(msgspec.Struct, frozen=True, eq=False):
    """Nodes that wait for admission, by preference. Unless they start `together`, they have one site."""

    nodes: tuple[str, ...]
    needs: tuple[Need, ...] = ()
    together: bool = False


class Precedence(IntEnum):
    """The order in which free capacity is assigned. Ties are broken by priority and name."""

    REST_OF_DOMAIN = 0
    GOES_ON = 1
    STARTS = 2


class Want(NamedTuple):
    """Groups that a NodeWright would admit in this order, until it has `most` nodes."""

    precedence: Precedence
    groups: tuple[Group, ...]
    most: int
    after: frozenset[str] = frozenset()
    """The nodes of the batch in progress. The demand applies only after their claims have ended."""


Demand = tuple[Want, ...]


@dataclass(frozen=True, slots=True)
class Rivals:
    """The leader's in-memory data about claims and demands. A caller that plans only once does not need it."""

    pending: AbstractSet[str] = frozenset()
    """Nodes with a claim that is planned, is being written, or may have been stored without a response."""
    demands: Mapping[str, Demand] = field(default_factory=dict)
    """Each NodeWright's demand, as of its last plan."""
    unheard: AbstractSet[str] = frozenset()
    """The NodeWrights that this leader has not planned yet."""


class Shortage(NamedTuple):
    """Why a policy admits no more nodes of a NodeWright (BUD-12)."""

    code: Code
    message: str
    idle_since: float | None = None
    """When a node that uses the budget was last known to be in progress; None while one is."""
    is_permanent: bool = False
    """Only a change of the policy or the NodeWright ends it."""
