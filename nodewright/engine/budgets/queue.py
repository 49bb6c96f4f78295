"""Groups and orders the nodes that wait until their MaintenancePolicies allow them to start (BUD-5, BUD-6).

The groups are kept between reconciles. A group is rebuilt only if its nodes changed.
"""

from bisect import insort
from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet
from typing import NamedTuple

import msgspec

from nodewright.engine.budgets.claims import needs_claim
from nodewright.engine.budgets.ledger import Account, Ledger
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.rollout.cohorts import PREFERENCE
from nodewright.model.demand import Group, Need, Place, Site


class Lane(NamedTuple):
    """The key by which waiting nodes are grouped: their compartment, MaintenancePolicies and domains.

    `site` is empty for nodes that may start without the permission of any policy.
    """

    compartment: str
    site: Site


class Waiting(msgspec.Struct, frozen=True, eq=False):
    """A group of nodes in the `Queue`, with the data needed to sort the group and to add its nodes to batches."""

    group: Group
    parts: Mapping[str, tuple[NodeFacts, ...]]
    """The group's nodes by compartment, in the order in which they should start."""
    domains: tuple[Place, ...]
    """The group's domains, each with its policy. Policies without a topology are left out."""
    names: tuple[str, ...]
    """The domain names from `domains`."""


class Queue:
    """The waiting nodes of one NodeWright. `groups` are ordered by the names of their domains."""

    def __init__(self) -> None:
        self._accounts: Mapping[str, Account] = {}
        self._clear()

    def _clear(self) -> None:
        self.groups: list[Waiting] = []
        self._sites: dict[str, tuple[NodeFacts, Site]] = {}
        self._nodes: dict[str, AbstractSet[NodeFacts]] = {}
        self._lanes: dict[Lane, list[NodeFacts]] = {}
        self._lane_of: dict[NodeFacts, Lane] = {}
        self._built: dict[tuple[Lane, ...], Waiting] = {}
        self._joined: list[tuple[Lane, ...]] = []

    def follow(self, ledger: Ledger) -> None:
        """Empty the queue and its caches if the policies changed, or if many nodes were deleted."""
        if ledger.accounts is not self._accounts or len(self._sites) > 2 * len(ledger.entries):
            self._accounts = ledger.accounts
            self._clear()

    def site_of(self, scope: Scope, ledger: Ledger, node: NodeFacts) -> Site:
        """Return each policy that must allow the node to start, with the node's domain in that policy.

        The result is empty if the node has no disruptive work left (BUD-1).
        """
        kept = self._sites.get(node.name)
        if kept is None or kept[0] is not node:
            site = ledger.entries[node.name].site
            kept = self._sites[node.name] = (node, site if site and needs_claim(scope, node) else ())
        return kept[1]

    def whole_domains(self, site: Site) -> list[Place]:
        """Return the (policy, domain) pairs of `site` whose policy sets `topology.together`."""
        return [place for place in site if (topology := self._accounts[place.policy].topology) and topology.together]

    def update(self, scope: Scope, ledger: Ledger, nodes: dict[str, AbstractSet[NodeFacts]]) -> None:
        """Replace the queued nodes with `nodes`, which is keyed by compartment."""
        changed, lanes = set[Lane](), set(self._lanes)
        for compartment, before in self._nodes.items():
            gone = before - nodes.get(compartment, frozenset())
            for lane in {self._lane_of.pop(node) for node in gone}:
                changed.add(lane)
                self._lanes[lane] = [node for node in self._lanes[lane] if node not in gone]
        for compartment, after in nodes.items():
            for node in after - self._nodes.get(compartment, frozenset()):
                lane = self._lane_of[node] = Lane(compartment, self.site_of(scope, ledger, node))
                changed.add(lane)
                insort(self._lanes.setdefault(lane, []), node, key=PREFERENCE)
        self._nodes = nodes
        if not changed:
            return
        for lane in [lane for lane in changed if not self._lanes[lane]]:
            del self._lanes[lane]
        if lanes != self._lanes.keys():
            self._joined = self._join(sorted(self._lanes))
        kept = self._built
        self._built = {
            key: kept[key] if key in kept and changed.isdisjoint(key) else self._build(key) for key in self._joined
        }
        self.groups = sorted(self._built.values(), key=lambda each: each.names)

    def _join(self, lanes: Iterable[Lane]) -> list[tuple[Lane, ...]]:
        """Merge the `Lane`s whose nodes must start at the same time.

        Two lanes are merged if they share a domain of a policy with `topology.together`, directly or
        through other lanes.
        """
        sets: list[list[Lane]] = []
        set_of: dict[Place, list[Lane]] = {}
        for lane in lanes:
            joined = [lane]
            for place in self.whole_domains(lane.site):
                other = set_of.get(place, [])
                joined += other
                other.clear()
            set_of |= {place: joined for each in joined for place in self.whole_domains(each.site)}
            sets.append(joined)
        return [tuple(sorted(each)) for each in sets if each]

    def _build(self, lanes: tuple[Lane, ...]) -> Waiting:
        nodes = sorted((node for lane in lanes for node in self._lanes[lane]), key=PREFERENCE)
        places = sorted({place for lane in lanes for place in lane.site})
        needs = []
        for policy in sorted({place.policy for place in places}):
            bound = (lane for lane in lanes if any(place.policy == policy for place in lane.site))
            names = frozenset([node.name for lane in bound for node in self._lanes[lane]])
            needs.append(Need(policy, names, frozenset(place.domain for place in places if place.policy == policy)))
        parts = {
            name: tuple([node for node in nodes if self._lane_of[node].compartment == name])
            for name in dict.fromkeys(lane.compartment for lane in lanes)
        }
        group = Group(tuple([node.name for node in nodes]), tuple(needs), bool(self.whole_domains(lanes[0].site)))
        domains = tuple(place for place in places if self._accounts[place.policy].topology is not None)
        return Waiting(group, parts, domains, tuple(place.domain for place in domains))
