"""The input and output types of a constraint."""

from collections.abc import Callable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from typing import NamedTuple

from nodewright.api.status import Status
from nodewright.engine.disruption.gate import Gate
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.pulls.state import Pulls
from nodewright.engine.rollout.decisions import Decided
from nodewright.engine.rollout.predecessors import Turn
from nodewright.engine.rollout.review import Review
from nodewright.model.deferrals import Deferrals
from nodewright.model.hooks import HookCall
from nodewright.model.reason import Reason
from nodewright.model.snapshot import Snapshot


class HoldCondition(NamedTuple):
    """A condition of the NodeWright that is True while a hold lasts. Use the type `Waiting` for a new one.

    The reason of a `Waiting` condition is a `Code`. Only the condition whose code the most nodes report is published,
    and none if no node reports one. For other types, such as `Stalled`, the first constraint's condition is published.
    """

    type: str
    reason: str
    message: str
    when_idle: bool = False
    """For `Stalled`: publish it only while no node is in progress and every waiting node reports this reason."""


@dataclass(frozen=True, slots=True)
class Hold:
    """The nodes that one constraint keeps from starting: all of them (`everywhere`), or those in `nodes`."""

    everywhere: Reason | None = None
    nodes: Mapping[str, Reason] = field(default_factory=dict)
    stops_work: bool = False
    """If set, held nodes in progress finish their running Jobs but start no new stage. By default they continue."""
    condition: HoldCondition | None = None
    ask_again_at: float | None = None
    """When to evaluate the constraint again even if the cluster has not changed, in seconds since the epoch."""
    conditions: tuple[HoldCondition, ...] = ()
    """Further conditions, such as a `Waiting` for each code in use and a `Stalled`."""
    give_back: Mapping[str, Reason] = field(default_factory=dict)
    """Nodes in progress that lose their pick, claim and cordon (WIN-4). Hold them in `nodes` too, with `stops_work`."""
    parked: AbstractSet[str] = frozenset()
    """Held nodes in progress whose pick gets the mark `parked` until they continue."""
    pulls: Pulls | None = None
    calls: frozenset[HookCall] = frozenset()
    deferrals: Deferrals = field(default_factory=Deferrals)


@dataclass(frozen=True, slots=True)
class Holds:
    """The holds of several constraints, combined."""

    everywhere: Reason | None = None
    """Why no node starts."""
    stopped: bool = False
    """Nodes in progress are stopped too."""
    nodes: Mapping[str, Reason] = field(default_factory=dict)
    """The nodes that neither start nor continue."""
    conditions: tuple[HoldCondition, ...] = ()
    deadlines: tuple[float, ...] = ()
    give_back: Mapping[str, Reason] = field(default_factory=dict)
    parked: AbstractSet[str] = frozenset()
    pulls: Pulls | None = None
    calls: frozenset[HookCall] = frozenset()
    deferrals: Deferrals = field(default_factory=Deferrals)

    def plus(self, hold: Hold, facts: Mapping[str, NodeFacts]) -> "Holds":
        """Return these holds combined with a later one. Earlier reasons take precedence."""
        stops_all = hold.stops_work and hold.everywhere is not None
        nodes = hold.nodes
        if not hold.stops_work and self.everywhere is not None:
            nodes = {}
        elif not hold.stops_work:
            nodes = {name: reason for name, reason in nodes.items() if name in facts and not is_at_work(facts[name])}
        elif hold.everywhere is not None:
            nodes = dict.fromkeys(facts, hold.everywhere)
        conditions = (*self.conditions, *filter(None, [hold.condition]), *hold.conditions)
        return Holds(
            self.everywhere or hold.everywhere,
            self.stopped or stops_all,
            {**nodes, **self.nodes},
            conditions,
            self.deadlines if hold.ask_again_at is None else (*self.deadlines, hold.ask_again_at),
            give_back={**hold.give_back, **self.give_back},
            parked=self.parked | hold.parked,
            pulls=self.pulls or hold.pulls,
            calls=self.calls | hold.calls,
            deferrals=self.deferrals | hold.deferrals,
        )


@dataclass(frozen=True, slots=True)
class Situation:
    """The input of a constraint. `facts` has the selected nodes; `scope.deleting` is set during uninstalls."""

    scope: Scope
    snapshot: Snapshot
    now: float
    facts: Mapping[str, NodeFacts]
    gates: Mapping[str, Gate]
    select: Callable[[Holds], Sequence[NodeFacts]]
    turn: Turn | None = None
    """The order among NodeWrights; None during a deletion, which ignores that order."""
    holds: Holds = field(default_factory=Holds)
    """The holds of the earlier constraints."""
    new: AbstractSet[str] = frozenset()
    """The nodes that have never served workloads (SAF-3a), except those whose pick already records that."""
    claimed: AbstractSet[str] = frozenset()
    """The nodes that this NodeWright or a later one has claimed (BUD-10)."""
    revision: str = ""
    health: Review | None = None
    """None without `spec.health`, and during a deletion."""
    form: Callable[[Holds], Decided] | None = None
    """Forms the batches under given holds, for constraints that need more than `candidates`. None in a deletion."""

    def candidates(self) -> Sequence[NodeFacts]:
        """Return the nodes that start now unless this constraint or a later one holds them, by preference.

        The batches replace a held candidate with another node. To admit only some, hold all other nodes.
        """
        return self.select(self.holds)


Constraint = Callable[[Situation], Hold | None]


def is_at_work(node: NodeFacts) -> bool:
    """Whether the node is in progress already, as opposed to starting or resuming after a failure (ROL-10a)."""
    if node.pick is not None and node.is_member:
        return not (node.pick.outcome or node.set_aside)
    return node.unfinished or node.own_cordon


def is_status_in_flight(situation: Situation) -> bool:
    """Whether a node is being marked `waiting`, as happens during a short hold. It would miss the batch."""
    written = (situation.facts.get(name) for name, pick in situation.snapshot.busy.items() if not pick or pick.over)
    return any(
        node is not None and node.startable and node.outcome is None and node.last_status != Status.WAITING
        for node in written
        if node is not None and not is_at_work(node)
    )
