"""Decides which nodes need a `Claim`, which already have one, and when a claim ends (BUD-2, BUD-7, BUD-10).

A claim records on a node that its MaintenancePolicies have allowed disruptive work there.
"""

from collections.abc import Container, Iterator

from msgspec import structs

from nodewright.engine.budgets.ledger import Ledger
from nodewright.engine.disruption.cordon import is_kept
from nodewright.engine.disruption.disruptive import has_begun_disruption, is_disruptive
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.if_needed import changes_undrained
from nodewright.engine.node.progress import seconds
from nodewright.engine.rollout.decision import Decision
from nodewright.engine.rollout.predecessors import sort_key
from nodewright.model.outcome import Mode
from nodewright.model.pick import Claim, is_unfinished
from nodewright.model.snapshot import Snapshot


def needs_claim(scope: Scope, node: NodeFacts) -> bool:
    """Whether the node's remaining work needs a cordon, and therefore a `Claim` (BUD-1).

    This includes a node that was uncordoned before its `post-interrupt` stage finished.
    """
    return node.cordon_begun or is_disruptive(scope, node) or _skips_interrupt(node)


def _skips_interrupt(node: NodeFacts) -> bool:
    """A change whose interrupt is skipped can still break the node, so it counts until the node is proven (INS-7)."""
    if is_unfinished(node.pick) and node.pick.claim is not None and node.pick.interrupted is False:
        return not (node.complete or node.ignored)
    return node.inspected is not None and changes_undrained(node.packages, node.inspected.findings)


def new_claim(ledger: Ledger, name: str, time: str, group: int = 0) -> Claim:
    """Return the `Claim` for a node that its MaintenancePolicies have just allowed to start."""
    entry = ledger.entries[name]
    topologies = (ledger.accounts[place.policy].topology for place in entry.site)
    keys = sorted({each.key for each in topologies if each is not None} & entry.labels.keys())
    return Claim({key: entry.labels[key] for key in keys}, time, group)


def counts_as_claimed(scope: Scope, ledger: Ledger, node: NodeFacts) -> bool:
    """Whether a node without a `Claim` may continue regardless of the limits of its MaintenancePolicies.

    This is so if the node is already disrupted, or if none of its policies existed when it was selected for a batch.
    """
    if node.asks_to_cordon:
        return False
    if node.own_cordon or has_begun_disruption(scope, node):
        return True
    created = (ledger.accounts[place.policy].policy.created for place in ledger.entries[node.name].site)
    return is_unfinished(node.pick) and all(seconds(node.pick.time) < seconds(c) for c in created)


def claimed_from_here_on(ledger: Ledger, snapshot: Snapshot) -> frozenset[str]:
    """Return the nodes that have a `Claim` from this NodeWright, or from a NodeWright that runs after this one.

    These nodes already count as unavailable, so they must not wait for a policy's capacity a second time.
    """
    own = sort_key(snapshot.cr)
    later = {cr.name for cr in snapshot.crs if sort_key(cr) >= own}
    return frozenset(name for name in ledger.claimed if not later.isdisjoint(ledger.entries[name].claimants))


def rest_of_domains(ledger: Ledger, cr: str, in_flight: Container[str]) -> Iterator[tuple[str, Claim]]:
    """Yield the nodes that have no `Claim` yet although other nodes of their domain have one.

    This applies only to policies with `topology.together`. Each node's name comes with the claim of a node in the same
    domain that has already started.
    """
    for account in ledger.accounts.values():
        if account.topology is None or not account.topology.together:
            continue
        for domain, claimed in account.open.items():
            picks = (ledger.entries[name].picks.get(cr) for name in sorted(claimed))
            claim = next(
                (each.claim for each in picks if each and each.claim and each.claim.group and not each.outcome), None
            )
            if claim is None:
                continue
            own = {name: ledger.entries[name].picks.get(cr) for name in sorted(account.domains[domain])}
            rest = [
                name for name, each in own.items() if name not in in_flight and (not each or each.time < claim.time)
            ]
            if len(own) - len(rest) < claim.group:
                yield from ((name, claim) for name in rest)


def without_ended_claim(scope: Scope, mode: Mode, node: NodeFacts, decision: Decision) -> Decision:
    """Return the decision with the node's `Claim` removed, if the claim has ended.

    A claim ends when this reconcile releases the node's cordon, or when the node no longer needs a cordon.
    """
    pick = decision.pick or node.pick
    if pick is None or pick.claim is None or not node.involved or decision.gives_back:
        return decision
    if node.own_cordon:
        ends = not is_kept(node, mode)
    else:
        is_left_alone = node.complete or node.ignored or node.malformed is not None or node.node.spec.unschedulable
        is_left_alone &= not (node.ignored and pick.interrupted is False)
        ends = not is_left_alone and not needs_claim(scope, node)
    return (
        structs.replace(decision, pick=structs.replace(pick, claim=None))
        if ends or (pick.new and node.may_be_new)
        else decision
    )
