"""Orders the nodes that could join a batch, and groups the decisions for those that must wait (ROL-13, ROL-13a)."""

import heapq
from collections.abc import Collection, Container, Iterable, Iterator, Sequence
from collections.abc import Set as AbstractSet

from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.rollout.cohorts import PREFERENCE, Cohort
from nodewright.engine.rollout.decision import Decision, Role
from nodewright.model.reason import Reason


def in_starting_order(cohorts: Sequence[Cohort], *, held: Container[str], last: Collection[str]) -> Iterator[NodeFacts]:
    """Lazily yield the nodes that are not `held`. Nodes named in `last` come last."""
    late: list[NodeFacts] = []
    for node in heapq.merge(*(each.ranked for each in cohorts), key=PREFERENCE):
        if node.name in held:
            continue
        if node.name in last:
            late.append(node)
        else:
            yield node
    yield from late


def named(cohorts: Sequence[Cohort], names: AbstractSet[str], *, held: Container[str]) -> list[NodeFacts]:
    """Return the nodes that are in `names` and not `held`, in starting order."""
    found = (each.nodes[name] for each in cohorts for name in each.nodes.keys() & names if name not in held)
    return sorted(found, key=PREFERENCE)


def waiting(
    candidates: Sequence[Cohort], denied: Iterable[tuple[Sequence[NodeFacts], Reason]], default: Decision
) -> tuple[Decision, dict[str, Decision]]:
    """Return the decision that most candidates share, and the decision of each other one.

    `default` applies to a candidate that has no reason of its own in `denied`. Sharing the most frequent decision
    saves storing it for each node.
    """
    groups: dict[Reason, list[Sequence[NodeFacts]]] = {}
    for nodes, reason in denied:
        groups.setdefault(reason, []).append(nodes)
    if not groups:
        return default, {}
    decided = {Decision(Role.WAITING, None, each): set[NodeFacts]().union(*groups[each]) for each in groups}
    others = set[NodeFacts]().union(*(each.ranked for each in candidates))
    decided.setdefault(default, set()).update(others.difference(*decided.values()))
    most = max(decided, key=lambda each: len(decided[each]))
    return most, {node.name: each for each, nodes in decided.items() if each != most for node in nodes}
