"""Caches the `NodeOutcome` that was last planned for each node.

An outcome is valid until the node's `NodeFacts`, `Decision` or `Gate` change, or until its deadline passes. `expire`
returns the nodes whose outcome may be out of date. The caller stores a new outcome for each with `put`.
"""

from collections.abc import Collection, Mapping
from collections.abc import Set as AbstractSet
from typing import Final, NamedTuple

import msgspec

from nodewright.api import keys
from nodewright.engine.disruption.gate import Gate
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.rollout.decision import Decision, Role
from nodewright.engine.rollout.decisions import Decisions
from nodewright.engine.rollout.predecessors import YIELDING
from nodewright.model.node_plan import Urgency
from nodewright.model.outcome import NodeOutcome, NodeOutcomes
from nodewright.model.reason import Code

_BETWEEN_BATCHES: Final = frozenset({Code.BATCH_FULL, Code.EVALUATION, Code.BUDGET_EXHAUSTED, Code.DOMAIN_BUSY})


class Rank(NamedTuple):
    """The sort key of a node that is waiting to be planned. The node with the lowest key is planned first."""

    refused: bool
    urgency: Urgency
    name: str


class Inputs(msgspec.Struct, frozen=True, gc=False):
    """The inputs of a node's plan. `facts` is the object from the node cache, and is compared by identity."""

    facts: NodeFacts
    rebooted: bool
    decision: Decision
    gate: Gate
    shared: object


class OutcomeCache:
    """The cached `NodeOutcome` of each node that one NodeWright selects."""

    def __init__(self) -> None:
        self.current = NodeOutcomes()
        self.planned: dict[str, tuple[Inputs, NodeOutcome]] = {}
        """The last full plan of each node. A node in the backlog has a provisional outcome in `current`."""
        self.backlog: dict[str, Rank] = {}
        self.deferred: set[str] = set()
        """The nodes whose planning was postponed. While there are any, the next reconcile follows immediately."""
        self.deadlines: dict[str, float] = {}
        self.drains: set[str] = set()
        self.renewed: set[str] = set()
        """The nodes that have new facts in the node cache, or whose outcome is valid for only one reconcile."""
        self._lasting: dict[str, NodeFacts] = {}
        self._decided: dict[str, Decision] = {}
        self._facts: Mapping[str, NodeFacts] = {}
        self._decisions = Decisions()
        self._gates: Mapping[str, Gate] = {}
        self._shared: object = None
        self._now = 0.0
        self._unwritable: AbstractSet[str] = frozenset()

    def expire(
        self,
        facts: Mapping[str, NodeFacts],
        decisions: Decisions,
        gates: Mapping[str, Gate],
        *,
        shared: object,
        now: float,
        unwritable: AbstractSet[str],
        refused: Collection[str],
    ) -> list[str]:
        """Return the sorted names of the nodes whose outcome may be out of date.

        Every outcome expires when `shared` changes or the clock goes back. A node's outcome also expires when the node
        is added to or removed from `unwritable`. The outcome of a node in `refused` expires every time, since it quotes
        the API server's last response.
        """
        names = facts.keys() & self.renewed if facts is self._facts else facts
        if now < self._now:
            self.planned = {name: each for name, each in self.planned.items() if name in unwritable}
        if shared != self._shared or now < self._now:
            names = facts
            self._lasting.clear()
        expired = {name for name in names if self._lasting.get(name) is not facts[name]}
        if len(self.current) + sum(name not in self.current for name in expired) > len(facts):
            for name in self.current.keys() - facts.keys():
                self._remove(name)
        expired.update(
            facts.keys() & {*refused, *(self._unwritable ^ unwritable), *(self._gates.keys() - gates.keys())}
        )
        expired.update([name for name, gate in gates.items() if self._gates.get(name) is not gate])
        expired.update([name for name, moment in self.deadlines.items() if moment <= now])
        expired.update(self._follow_decisions(decisions, expired))
        for name in expired:
            self.reset(name)
        self._facts, self._decisions, self._gates, self._shared = facts, decisions, gates, shared
        self._unwritable, self.renewed, self._now = unwritable, expired, now
        return sorted(expired)

    def put(self, facts: NodeFacts, decision: Decision, outcome: NodeOutcome, *, lasts: bool) -> None:
        """Store a node's new outcome in place of the expired one.

        If `lasts` is false, the outcome is valid only for this reconcile.
        """
        name = facts.name
        self.current.put(name, outcome)
        self._decided[name] = decision
        if lasts:
            self._lasting[name] = facts
            self.renewed.discard(name)
        if outcome.wake_at is not None:
            self.deadlines[name] = outcome.wake_at
        if outcome.watches_pods:
            self.drains.add(name)

    def reset(self, name: str) -> None:
        """Mark one node's outcome as out of date. The outcome stays in `current` until the next `put`."""
        self.renewed.add(name)
        self.backlog.pop(name, None)
        self._lasting.pop(name, None)
        self.deadlines.pop(name, None)
        self.drains.discard(name)
        self.deferred.discard(name)

    def _remove(self, name: str) -> None:
        self.reset(name)
        self.current.remove(name)
        self.planned.pop(name, None)
        del self._decided[name]

    def _follow_decisions(self, decisions: Decisions, expired: AbstractSet[str]) -> list[str]:
        """Return the nodes whose `Decision` changed, leaving out the nodes in `expired`.

        When a batch begins or ends, thousands of nodes keep waiting, but for a new reason. These nodes are not
        returned: their reason is updated in place.
        """
        changed, outcomes = list[str](), self.current
        old = new = None
        is_same = keeps_waiting = may_yield = False
        for name in decisions.since(self._decisions):
            if name not in self._lasting or name in expired:
                continue
            before, after = self._decided[name], decisions[name]
            if before is not old or after is not new:  # the nodes of a cohort share one decision
                old, new = before, after
                is_same, keeps_waiting = old == new, _waits_for_batch(old) and _waits_for_batch(new)
                may_yield = _is_yielding(old) != _is_yielding(new)
            if is_same:
                continue
            if (
                keeps_waiting
                and outcomes[name].reason == before.reason
                and not self._lasting[name].node.spec.unschedulable
                and not (may_yield and _has_cordon(self._lasting[name]))
            ):
                outcomes.put(name, msgspec.structs.replace(outcomes[name], reason=after.reason))
                self._decided[name] = after
            else:
                changed.append(name)
        return changed


def _is_yielding(decision: Decision) -> bool:
    return decision.reason is not None and decision.reason.code in YIELDING


def _has_cordon(facts: NodeFacts) -> bool:
    """A user may have uncordoned the node. It still tells the NodeWright that had cordoned it to go on (GUA-6)."""
    return any(key.startswith(keys.CORDON_PREFIX) for key in facts.node.metadata.annotations)


def _waits_for_batch(decision: Decision) -> bool:
    code = None if decision.reason is None else decision.reason.code
    return decision.role is Role.WAITING and decision.pick is None and code in _BETWEEN_BATCHES
