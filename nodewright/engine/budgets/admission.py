"""Fills the batches of one NodeWright with nodes that the MaintenancePolicies allow to start (BUD-1, BUD-4 to BUD-10).

A policy's free capacity is given out in three steps. First come the remaining nodes of a domain that has partly
started, then nodes that resume their work, then nodes that have not started. Within each step, the NodeWrights are
served in order of priority, then name.
"""

import heapq
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from msgspec import structs

from nodewright.engine.budgets.claims import counts_as_claimed, new_claim, rest_of_domains
from nodewright.engine.budgets.ledger import Ledger
from nodewright.engine.budgets.queue import Queue, Waiting
from nodewright.engine.budgets.room import Denial, Room, single
from nodewright.engine.budgets.waits import Waits
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.rollout.batch import Batch
from nodewright.engine.rollout.cohorts import PREFERENCE, Cohorts
from nodewright.engine.rollout.decisions import Decided
from nodewright.engine.rollout.membership import Membership
from nodewright.engine.rollout.predecessors import is_disabled, is_held, sort_key
from nodewright.engine.rollout.round import Round
from nodewright.model.demand import Group, Place, Precedence, Site, Want
from nodewright.model.pick import Claim, is_unfinished
from nodewright.model.reason import Code, Reason, until_next_pass
from nodewright.model.snapshot import Snapshot

_UNHEARD: Final = until_next_pass(
    Code.EVALUATION, "waiting for the operator to check which nodes the other NodeWrights need"
)
_UNSETTLED: Final = until_next_pass(
    Code.EVALUATION, "waiting for the operator to read or update a node that is ahead in the rollout order"
)
_HOLDS_DOMAIN: Final = ("Hook", "NodesBusy", "PullingImages")
"""The prefixes of the reason codes that make a whole domain wait.

With `topology.together`, all nodes of a domain wait if one of them waits for such a reason (HOK-3, WRK-2, WRK-6),
or for the running work of another NodeWright (GUA-2).
"""


@dataclass(frozen=True, slots=True)
class Budgets:
    """What `Admission` needs in one reconcile to decide which nodes the MaintenancePolicies allow to start.

    `shared` names the nodes that already have a `Claim` which this NodeWright may use too (BUD-10).
    """

    scope: Scope
    snapshot: Snapshot
    ledger: Ledger
    queue: Queue
    facts: Mapping[str, NodeFacts]
    cohorts: Cohorts
    shared: frozenset[str]


class Admission:
    """Selects nodes for a NodeWright's batches without exceeding the limits of the MaintenancePolicies.

    `turns` maps the name of each node that must wait to the reason. The reason comes from a constraint or from
    a policy's limit.
    """

    def __init__(self, budgets: Budgets, common: Round, turns: Mapping[str, Reason]) -> None:
        self._budgets, self._common = budgets, common
        self._ledger, self._facts, self._snapshot = budgets.ledger, budgets.facts, budgets.snapshot
        snapshot = budgets.snapshot
        in_flight = {name for name, pick in snapshot.busy.items() if pick is not None and pick.claim is not None}
        self._pending = (in_flight | snapshot.rivals.pending) - self._ledger.claimed
        self._room = Room(self._ledger, self._pending)
        self._waits = Waits(self._ledger, self._room)
        self._is_early = bool(snapshot.rivals.unheard - {snapshot.cr.name})
        self._rivals = _rivals(snapshot)
        self._claims: dict[str, Claim] = {}
        self._wants: list[Want] = []
        self._stopped: dict[str, Reason] = {}
        self._rank: dict[Waiting, int] = {}
        self._unsettled: Reason | None = None
        self.turns = turns
        self._rest = dict(self._reserve_rest(in_flight))
        self._serve_rivals(Precedence.GOES_ON)
        self._review()
        self.turns = {**self._stopped, **turns} if self._stopped else turns

    def admit(self, node: NodeFacts) -> Reason | None:
        """Let a node resume its work if its MaintenancePolicies allow it, or return why it must wait (ROL-10a)."""
        site = self._site(node)
        if not site or (node.pick is not None and node.pick.claim is not None):
            return None
        group = single(node.name, site)
        reason = None if node.name in self._budgets.shared else self._denied(group)
        if reason is None:
            self._claim([node.name])
        else:
            self._wants.append(Want(Precedence.GOES_ON, (group,), 1))
        return reason

    def fill(self, batches: Mapping[str, Batch]) -> None:
        """Select the nodes for the batches of all compartments, and record why the other candidates wait."""
        apart = self._sort(batches)
        for node, batch in apart:
            if node.name in self._rest:
                self._rejoin(node, batch)
        for node, batch in apart:
            if node.name in self._budgets.shared:
                self._pick_one(node, batch)
        self._serve_rivals(Precedence.STARTS)
        held = self._held_domains()
        ordered = self._ordered()
        oversized = self._waits.oversized(ordered, batches)
        self._pick_groups([each for each in ordered if each not in oversized], batches, held)
        for node, batch in (*self._without_need_of_room(batches), *apart):
            self._pick_one(node, batch)
        self._explain(ordered, oversized, apart, batches, held)

    def settle(self, decided: Decided) -> Decided:
        """Return `decided` with the results of the MaintenancePolicy checks added.

        Each node that may start gets a `Claim` in its `Pick`. The result also lists how many more nodes the NodeWright
        wants to start, and the policy limits that keep these nodes waiting.
        """
        decisions, changed = decided.decisions, {}
        for name, claim in self._claims.items():
            if is_unfinished(pick := decisions[name].pick or self._facts[name].pick):
                changed[name] = structs.replace(decisions[name], pick=structs.replace(pick, claim=claim))
        for name in self._stopped:
            # Release the slot. Otherwise a predecessor's batch could wait for room that only its next batch frees.
            node = self._facts[name]
            if (pick := decisions[name].pick or node.pick) and not (node.unfinished or self._common.frozen):
                changed[name] = structs.replace(decisions[name], pick=structs.replace(pick, outcome="blocked"))
        return replace(
            decided,
            decisions=replace(decisions, own={**decisions.own, **changed}),
            demand=tuple(self._wants),
            shortages=self._waits.shortages(self._pending | self._claims.keys()),
        )

    # --- before the batches -------------------------------------------------------------------------------------------

    def _reserve_rest(self, in_flight: set[str]) -> Iterator[tuple[str, Claim | None]]:
        """Reserve policy capacity for the rest of a domain that must start together but has only partly started.

        Yield each remaining node's name with its new `Claim`, or with None if a policy has no capacity for
        the node (BUD-7).
        """
        self._serve_rivals(Precedence.REST_OF_DOMAIN)
        if self._common.hold is not None:
            return
        for name, claim in dict(rest_of_domains(self._ledger, self._budgets.scope.name, in_flight)).items():
            node = self._facts.get(name)
            if node is None or name in self.turns or node.is_member or not (site := self._site(node)):
                continue
            traits = self._budgets.cohorts.by_node[name].traits
            if traits.may_start and not traits.busy:
                fits = self._room.denial(single(name, site)) is None
                self._room.take([name] if fits else ())
                yield name, new_claim(self._ledger, name, claim.time, claim.group) if fits else None

    def _review(self) -> None:
        """Apply the limits of the MaintenancePolicies to the nodes that are in progress without a `Claim`.

        A node lacks a claim if the policy was created after the node started, or if the node's work was not disruptive
        when it started.
        """
        cr, scope = self._snapshot.cr, self._budgets.scope
        for node in sorted(self._unclaimed_in_progress(), key=PREFERENCE):
            if counts_as_claimed(scope, self._ledger, node):
                self._claim([] if is_disabled(cr) else [node.name])
            elif node.name not in self.turns and not is_held(cr) and (reason := self.admit(node)) is not None:
                self._stopped[node.name] = reason

    def _unclaimed_in_progress(self) -> Iterator[NodeFacts]:
        for cohort in self._budgets.cohorts:
            state = cohort.traits.membership
            if state.holds_slot and state is not Membership.LEAVING and not cohort.traits.busy:
                unclaimed = (node for node in cohort.nodes.values() if node.pick is None or node.pick.claim is None)
                yield from (node for node in unclaimed if self._site(node) and not self._is_unread(node))

    def _serve_rivals(self, precedence: Precedence) -> None:
        """Reserve policy capacity for the other NodeWrights that are ahead of this one.

        A request is ahead if its precedence is higher than `precedence`, or if it is equal and the
        NodeWright runs first.
        """
        own = (precedence, sort_key(self._snapshot.cr))
        while self._rivals and self._rivals[0][0] < own:
            (_, (_, cr)), want = self._rivals.pop(0)
            self._room.serve(cr, want)

    # --- picking ------------------------------------------------------------------------------------------------------

    def _sort(self, batches: Mapping[str, Batch]) -> list[tuple[NodeFacts, Batch]]:
        """Put the ordinary candidates into the `Queue`, and return the special cases, each with its batch.

        The caller decides the special cases one by one. Among them, nodes whose last write failed come last.
        """
        budgets, facts = self._budgets, self._facts
        refused = frozenset().union(*(batch.refused for batch in batches.values()))
        late = {name for name in refused & facts.keys() if not budgets.queue.whole_domains(self._site(facts[name]))}
        maybe_new = (name for cohort in budgets.cohorts if cohort.traits.may_be_new for name in cohort.nodes)
        unusual = {name for name in maybe_new if name in self._common.new or self._is_unread(facts[name])}
        special = {facts[name] for name in (late | unusual | budgets.shared | self._rest.keys()) & facts.keys()}
        held = {facts[name] for name in self.turns.keys() & facts.keys()}
        queued, apart = {}, []
        for name, batch in batches.items():
            nodes = set[NodeFacts]().union(*(cohort.ranked for cohort in batch.members.candidates))
            nodes -= held
            apart += [(node, batch) for node in nodes & special]
            nodes -= special
            queued[name] = frozenset(nodes)
        budgets.queue.update(budgets.scope, self._ledger, dict(queued))
        return sorted(apart, key=lambda each: (each[0].name in late, each[0].preference))

    def _ordered(self) -> list[Waiting]:
        """Return the groups of waiting nodes in the order in which they may start (BUD-5).

        Domains that are being disrupted now come first, then domains that this rollout has started, then all others.
        Ties are ordered by domain name.
        """
        return sorted(self._budgets.queue.groups, key=self._ranks().__getitem__)

    def _ranks(self) -> dict[Waiting, int]:
        accounts, own = self._ledger.accounts, (self._budgets.scope.name, self._common.rollout)
        opened = {Place(name, domain) for name, account in accounts.items() for domain in account.open}
        begun = {(name, key[2]) for name, account in accounts.items() for key in account.begun if key[:2] == own}
        self._rank = {
            each: 0 if each.domains and opened.issuperset(each.domains) else 2 - (not begun.isdisjoint(each.domains))
            for each in self._budgets.queue.groups
        }
        return self._rank

    def _pick_groups(
        self, groups: Sequence[Waiting], batches: Mapping[str, Batch], held: Mapping[Place, Reason]
    ) -> None:
        """Add the nodes of `groups` to the batches, in order, as far as the batches and the policies allow.

        If two groups rank equally, the `preference` of their next nodes decides.
        """
        if all(batch.shut is not None for batch in batches.values()):
            return
        heap = [(self._key(each, 0, batches), number, 0) for number, each in enumerate(groups)]
        heapq.heapify(heap)
        while heap:
            _, number, place = heapq.heappop(heap)
            each = groups[number]
            if each.group.together:
                if not self._pick_domain(each, batches, held):
                    self._unsettled = _UNSETTLED
                    return
                continue
            ((compartment, nodes),) = each.parts.items()
            if self._pick_one(nodes[place], batches[compartment], each.group) and place + 1 < len(nodes):
                heapq.heappush(heap, (self._key(each, place + 1, batches), number, place + 1))

    def _key(self, each: Waiting, place: int, batches: Mapping[str, Batch]) -> tuple[object, ...]:
        first = self._facts[each.group.nodes[place]]
        refused = next(iter(batches.values())).refused
        is_late = first.name in refused and all(name in refused for name in each.group.nodes)
        return is_late, self._rank[each], first.preference[0][:2], each.names, first.preference

    def _pick_domain(self, each: Waiting, batches: Mapping[str, Batch], held: Mapping[Place, Reason]) -> bool:
        """Select all nodes of a domain that must start together, or none of them (BUD-6).

        Return False if the groups behind this domain in the queue must wait too.
        """
        reason = _first(held, each.domains)
        if reason is not None and reason is not _UNSETTLED:
            return True
        if self._is_early or self._room.denial(each.group) is not None:
            if not _rejected(each, batches):
                self._room.keep_for(each.group)
            return True
        if _rejected(each, batches):
            return True
        if reason is _UNSETTLED:
            return False
        for name, part in each.parts.items():
            for node in part:
                batches[name].join(node)
        self._claim(each.group.nodes, together=True)
        return True

    def _pick_one(self, node: NodeFacts, batch: Batch, lane: Group | None = None) -> bool:
        """Add the node to `batch` if the batch and the MaintenancePolicies allow it. Return whether it was added."""
        if node.name in batch.picks or node.name in self._rest or batch.rejects([node]) is not None:
            return False
        site = self._site(node)
        if site and node.name not in self._budgets.shared:
            group = lane or single(node.name, site)
            if self._is_unread(node) or self._is_too_early(group) or self._room.denial(group, one=node.name):
                return False
        batch.join(node)
        self._claim([node.name] if site else ())
        return True

    def _rejoin(self, node: NodeFacts, batch: Batch) -> None:
        claim = self._rest[node.name]
        if batch.takes_rest_of_domain():
            if claim is None:
                self._wants.append(Want(Precedence.REST_OF_DOMAIN, (single(node.name, self._site(node)),), 1))
            else:
                batch.join(node)
                self._claims[node.name] = claim

    def _without_need_of_room(self, batches: Mapping[str, Batch]) -> list[tuple[NodeFacts, Batch]]:
        """Return the queued nodes that are already unavailable.

        Starting them makes no additional node unavailable, so they may skip the queue (BUD-4).
        """
        down = set[str]().union(*(each.unavailable for each in self._ledger.accounts.values()))
        found = []
        for batch in batches.values():
            names = down | batch.out_of_service.keys()
            for node in batch.among(batch.members.candidates, names) if batch.shut is None else ():
                if not self._budgets.queue.whole_domains(self._site(node)):
                    found.append((node, batch))
        return sorted(found, key=lambda each: each[0].preference)

    def _held_domains(self) -> dict[Place, Reason]:
        """Return the domains that must start together but have a node that must wait, each with that node's reason."""
        if not any(each.topology and each.topology.together for each in self._ledger.accounts.values()):
            return {}
        holds = {
            name: reason
            for name, reason in self.turns.items()
            if reason.code.startswith(_HOLDS_DOMAIN) or reason.holds_domain or reason.nodewright
        }
        for cohort in self._budgets.cohorts:
            traits = cohort.traits
            if traits.busy and traits.may_start and not is_unfinished(traits.coming):
                holds |= {name: _UNSETTLED for name in cohort.nodes if name not in self.turns}
            elif traits.may_be_new:
                holds |= {name: _UNSETTLED for name, node in cohort.nodes.items() if self._is_unread(node)}
        sites = ((self._site(self._facts[name]), holds[name]) for name in sorted(holds.keys() & self._facts.keys()))
        return {place: reason for site, reason in sites for place in self._budgets.queue.whole_domains(site)}

    # --- after picking ------------------------------------------------------------------------------------------------

    def _explain(
        self,
        ordered: Sequence[Waiting],
        oversized: Mapping[Waiting, Reason],
        apart: Iterable[tuple[NodeFacts, Batch]],
        batches: Mapping[str, Batch],
        held: Mapping[Place, Reason],
    ) -> None:
        """Record in each batch why its unselected candidates wait, and note the policy capacity that they need."""
        wanted: dict[str, list[Group]] = {name: [] for name in batches}
        asking = {name for name, batch in batches.items() if batch.waits_only_for_its_nodes}
        for each in ordered:
            group = each.group
            if not (group.needs or self._unsettled) or asking.isdisjoint(each.parts):
                continue
            reason = oversized.get(each) or (_first(held, each.domains) if held else None)
            if reason is None or reason is _UNSETTLED:
                if group.nodes[0] in self._claims and all(name in self._claims for name in group.nodes):
                    continue
                if group.needs and asking.issuperset(each.parts):
                    wanted[next(iter(each.parts))].append(group)
                reason = self._denied(group, one=None if group.together else self._first_available(group)) or reason
            reason = reason or (_rejected(each, batches) if group.together else None) or self._unsettled
            for name, part in each.parts.items():
                if reason is not None and name in asking:
                    batches[name].denied.append((part, reason))
        for node, batch in apart:
            site = self._site(node)
            if site and batch.waits_only_for_its_nodes and node.name not in self._budgets.shared | self._claims.keys():
                reason = _UNSETTLED if self._is_unread(node) else self._denied(single(node.name, site))
                batch.denied += [((node,), reason)] if reason is not None else []
        for name, groups in wanted.items():
            if groups and (want := self._want(batches[name], groups)) is not None:
                self._wants.append(want)

    def _want(self, batch: Batch, groups: Sequence[Group]) -> Want | None:
        """Return the batch's request for policy capacity: for nodes to start now, or after the running nodes finish."""
        if batch.places is None:
            return Want(Precedence.STARTS, tuple(groups), sys.maxsize)
        is_rolling = batch.shut is None and not batch.was_empty and batch.slots < batch.places
        if not batch.slots or (is_rolling and not groups[0].together):
            largest = 0 if batch.slots else batch.largest_domain - batch.down
            fitting = (each for each in groups if not each.together or len(each.nodes) <= largest)
            return Want(Precedence.STARTS, tuple(fitting), batch.places - batch.slots)
        working = (*batch.picked, *(node.name for node in batch.members.busy))
        working += tuple(name for cohort in batch.members.under_way for name in cohort.nodes)
        after = frozenset(name for name in working if name in self._room.taken or name in self._ledger.claimed)
        return Want(Precedence.STARTS, tuple(groups), batch.places, after) if after else None

    # --- helpers ------------------------------------------------------------------------------------------------------

    def _site(self, node: NodeFacts) -> Site:
        """Return each policy that must allow the node to start, with the node's domain in that policy.

        The result is empty for a new node, which has never served workloads (WIN-5).
        """
        if node.may_be_new and (node.name in self._common.new or node.joined_as_new):
            return ()
        return self._budgets.queue.site_of(self._budgets.scope, self._ledger, node)

    def _first_available(self, group: Group) -> str:
        """Return the node that represents the group when the group's reason to wait is computed.

        This is the group's first available node, or its first node if all are unavailable.
        """
        down = self._room.unavailable[group.needs[0].policy] if group.needs else ()
        return next((name for name in group.nodes if name not in down), group.nodes[0])

    def _is_unread(self, node: NodeFacts) -> bool:
        """Whether the operator must still list the node's pods to find out if the node is new."""
        is_unsure = node.may_be_new and not self._budgets.scope.deleting
        return is_unsure and self._snapshot.objects.workload_pods(node.name) is None

    def _is_too_early(self, group: Group) -> bool:
        """Whether the group must wait because another NodeWright has not yet reported the policy capacity it needs.

        That NodeWright might be ahead of this one (BUD-8).
        """
        accounts = (self._ledger.accounts[need.policy] for need in group.needs)
        return self._is_early and any(each.topology is not None or each.limit is not None for each in accounts)

    def _denied(self, group: Group, *, one: str | None = None) -> Reason | None:
        denial: Denial | None = self._room.denial(group, one=one)
        if denial is not None:
            return self._waits.reason(denial)
        return _UNHEARD if self._is_too_early(group) else None

    def _claim(self, names: Sequence[str], *, together: bool = False) -> None:
        self._room.take(names)
        for name in names:
            self._claims[name] = new_claim(self._ledger, name, self._common.time, len(names) * together)


def _rivals(snapshot: Snapshot) -> list[tuple[tuple[Precedence, tuple[int, str]], Want]]:
    """Return what the other NodeWrights request from the MaintenancePolicies, highest precedence first."""
    others = (cr for cr in snapshot.crs if cr.name != snapshot.cr.name and not is_held(cr))
    wants = [
        ((want.precedence, sort_key(cr)), want) for cr in others for want in snapshot.rivals.demands.get(cr.name, ())
    ]
    return sorted(wants, key=lambda each: each[0])


def _rejected(each: Waiting, batches: Mapping[str, Batch]) -> Reason | None:
    """Return why the batches cannot accept a domain whose nodes must start together, or None if they can."""
    return next(filter(None, (batches[name].rejects(part, whole=True) for name, part in each.parts.items())), None)


def _first(held: Mapping[Place, Reason], places: Iterable[Place]) -> Reason | None:
    return next((held[place] for place in places if place in held), None)
