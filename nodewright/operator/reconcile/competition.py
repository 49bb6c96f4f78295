"""The leader's in-memory state for sharing MaintenancePolicy budgets among all NodeWrights (BUD-8, BUD-9).

A *claim* is a record on a Node. It says that a NodeWright may disrupt the node, so the node counts against the budget.
A claim is *pending* from the moment it is planned until the cache shows it or its write is known to have failed. A
*demand* lists the nodes that a NodeWright would start if the budget allowed it.

This state need not survive a change of leader. A new leader lists the Nodes and reconciles every NodeWright before it
starts work on any more nodes.
"""

from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

import anyio

from controller_runtime.cache import Change
from controller_runtime.transport import ApiError, TransportError
from nodewright.api import keys
from nodewright.model import pick
from nodewright.model.demand import Demand, Rivals
from nodewright.model.maintenance import Maintenance
from nodewright.model.node_plan import NodePlan
from nodewright.model.objects import Node, NodeWrightObject
from nodewright.model.plan import FinalizerChange, Plan
from nodewright.model.reason import Code
from nodewright.model.snapshot import CR
from nodewright.operator.caches.informers import Stores
from nodewright.operator.reconcile.node_changes import node_matters
from nodewright.operator.reconcile.triggers import is_status_only
from nodewright.operator.writes.node_sequence import Admit
from nodewright.operator.writes.observed_writes import is_refusal
from nodewright.operator.writes.write_memory import Enqueue

IN_DOUBT_SECONDS: Final = 60.0
"""How long a node counts against the budget after its patch got no response. The request has timed out by then."""
_WAITS: Final = (Code.BUDGET_EXHAUSTED, Code.DOMAIN_BUSY, Code.DOMAIN_TOO_LARGE, Code.EVALUATION)


@dataclass(slots=True)
class _Competitor:
    """How much of the MaintenancePolicy budgets one NodeWright uses and waits for, according to its last plan."""

    demand: Demand | None = None
    """The nodes that the NodeWright wants to start.

    A change to the NodeWright or to a policy resets this to None until the NodeWright's next complete plan.
    """
    waits: bool = False
    claiming: set[str] = field(default_factory=set)
    """The nodes that the NodeWright's plans added to a budget's usage.

    A node is removed from this set once the cache shows the write, or the write is known to have failed.
    """
    is_applying: bool = False
    is_writing: Callable[[], Container[str]] = tuple
    in_doubt: dict[str, float] = field(default_factory=dict)


class Competition:
    """Shares MaintenancePolicy budgets among NodeWrights.

    It tells each reconcile how much budget the other NodeWrights use and wait for (see `Rivals`). It also requeues
    waiting NodeWrights when budget may have become available.
    """

    def __init__(self, stores: Stores, enqueue: Enqueue) -> None:
        self._stores = stores
        self._enqueue = enqueue
        self._competitors: dict[str, _Competitor] = {}
        self._policies: list[tuple[Maintenance, bool]] = []
        stores.nodes.subscribe(self._node_changed)
        stores.nodewrights.subscribe(self._cr_changed)

    def rivals(self, policies: Iterable[Maintenance], now: float) -> Rivals:
        """Return what a reconcile must know about the other NodeWrights to share the budgets with them.

        The result has the nodes that each NodeWright wants to start. It also has the nodes that already count against a
        budget, although the cache does not show that yet.

        When a policy changes or a maintenance window opens, all NodeWrights are planned again before budget is given
        out. Otherwise the first NodeWright to reconcile would take the budget, regardless of priority.
        """
        before, self._policies = self._policies, [(each, each.calendar.admits(now)) for each in policies]
        if not self._policies:
            return Rivals()
        for cr, own in self._competitors.items() if before != self._policies else ():
            own.demand = None
            self._enqueue(cr, trigger="MaintenancePolicy")
        pending = set[str]().union(*map(self._pending, list(self._competitors)))
        demands = {name: each.demand for name, each in self._competitors.items() if each.demand is not None}
        return Rivals(pending, demands, self._stores.nodewrights.keys() - demands.keys())

    @contextmanager
    def applying(self, cr: str, plan: Plan, is_writing: Callable[[], Container[str]]) -> Iterator[None]:
        """Track the plan's use of budget while the plan is applied.

        Enter this context right after planning, with no await in between. `is_writing` returns the nodes with writes in
        flight.
        """
        own = self._competitors.setdefault(cr, _Competitor())
        own.is_writing, before = is_writing, set(own.claiming)
        if not plan.is_partial:
            own.waits = bool(plan.demand) or any(plan.outcomes.reasons.get(code) for code in _WAITS)
        if not plan.is_partial and plan.finalizer is not FinalizerChange.ADD:
            self._note_demand(cr, plan.demand)
        own.claiming |= {each.node.name for each in plan.nodes if _adds_claim(cr, each)}
        own.is_applying, before = True, before | own.claiming
        try:
            yield
        finally:
            own.is_applying = False
            source = self._stores.nodewrights.get(cr)
            if plan.finalizer is FinalizerChange.ADD and source and keys.FINALIZER not in source.metadata.finalizers:
                self.failed(cr)
            if before - self._pending(cr):
                self._wake(but=cr)

    def failed(self, cr: str) -> None:
        """Record that this NodeWright could not be reconciled.

        No budget is reserved for it then, so that it does not block other NodeWrights.
        """
        self._note_demand(cr, ())

    def forget(self, cr: str) -> None:
        """Drop a deleted NodeWright's state, and requeue the NodeWrights that wait for budget."""
        self._competitors.pop(cr, None)
        self._wake()

    def watching(self, admit: Admit) -> Admit:
        """Wrap `admit` to detect failures of the writes that add a node to a budget's usage.

        If such a write gets no response, it may still have been stored. The node then counts against the budget for
        `IN_DOUBT_SECONDS`.
        """

        @contextmanager
        def watched(cr: CR, plan: NodePlan) -> Iterator[bool]:
            own, node = self._competitors.get(cr.name), plan.node.name
            try:
                with admit(cr, plan) as is_admitted:
                    yield is_admitted
            except (ApiError, TransportError) as error:
                may_be_stored = not is_refusal(error) and getattr(error, "sent", None) is not False
                if own is not None and node in own.claiming and may_be_stored:
                    own.in_doubt[node] = anyio.current_time() + IN_DOUBT_SECONDS
                raise
            finally:
                if own is not None and node in own.claiming:
                    self._wake(but=cr.name)

        return watched

    def retry_after(self) -> float | None:
        """Return the seconds until the next `IN_DOUBT_SECONDS` timer expires, or None if there is no such timer.

        A timer starts when the write that adds a node to a budget's usage gets no response. When it expires, the node
        stops counting against the budget.
        """
        ends = [until for each in self._competitors.values() for until in each.in_doubt.values()]
        return min(ends) - anyio.current_time() if ends and self._stores.maintenance else None

    def _pending(self, cr: str) -> set[str]:
        own = self._competitors.get(cr) or _Competitor()
        if own.claiming:
            now, writing = anyio.current_time(), own.is_writing()
            own.claiming = {
                node for node in own.claiming if own.is_applying or node in writing or own.in_doubt.get(node, 0.0) > now
            }
        own.in_doubt = {node: until for node, until in own.in_doubt.items() if node in own.claiming}
        return own.claiming

    def _note_demand(self, cr: str, demand: Demand) -> None:
        own = self._competitors.setdefault(cr, _Competitor())
        if own.demand != demand:
            own.demand = demand
            self._wake(but=cr)

    def _cr_changed(self, change: Change[NodeWrightObject]) -> None:
        own = self._competitors.get(change.new.metadata.name) if change.new is not None else None
        if own is not None and not is_status_only(change):
            own.demand = None

    def _node_changed(self, change: Change[Node]) -> None:
        node = change.new or change.old
        for cr, own in self._competitors.items():
            if node is not None and node.name in own.claiming and (change.new is None or _has_claim(cr, node)):
                own.claiming.discard(node.name)
        if self._stores.maintenance and node_matters(change):
            self._wake()

    def _wake(self, *, but: str = "") -> None:
        for cr, each in self._competitors.items() if self._stores.maintenance else ():
            if each.waits and cr != but:
                self._enqueue(cr, trigger="MaintenancePolicy")


def _adds_claim(cr: str, plan: NodePlan) -> bool:
    return plan.pick is not None and plan.pick.claim is not None and not _has_claim(cr, plan.node)


def _has_claim(cr: str, node: Node) -> bool:
    found = pick.pick_of(cr, node)
    return found is not None and found.claim is not None
