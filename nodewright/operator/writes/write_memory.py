"""What the executor remembers about a NodeWright between reconciles.

Losing this state only causes an extra attempt (LIF-2).
"""

from dataclasses import dataclass, field
from typing import Final, Protocol

import anyio

from nodewright.model.node_plan import Event, NodePatch, NodePlan
from nodewright.model.objects import Node
from nodewright.model.pick import Pick
from nodewright.model.write_key import WriteKey
from nodewright.operator.writes.refusals import Answers
from nodewright.operator.writes.unproven_failures import Unproven

EVICTED_SECONDS: Final = 30.0
"""How long an accepted eviction counts as in progress while the cached pod is not yet terminating."""


@dataclass(slots=True)
class Tally:
    """Counts the writes of one reconcile. The counts become attributes of the reconcile's trace span (OBS-4)."""

    nodes: int = 0
    writes: int = 0
    jobs: int = 0


@dataclass(frozen=True, slots=True)
class InDoubt:
    """A node patch whose response was lost, and the events to emit if it was stored."""

    uid: str
    patch: NodePatch
    events: tuple[Event, ...]

    def shown_by(self, node: Node) -> bool:
        """Whether the node has the values that the patch wrote."""
        said = node.metadata.annotations
        return node.metadata.uid == self.uid and all(
            said.get(key) == value for key, value in self.patch.annotations.items()
        )


@dataclass(slots=True)
class WriteMemory:
    """The rejected and in-flight writes of the NodeWright with this `uid`."""

    uid: str
    generation: int = 0
    answers: Answers = field(default_factory=Answers)
    unproven: Unproven = field(default_factory=Unproven)
    running: dict[WriteKey, Pick | None] = field(default_factory=dict)
    """The queued and in-flight writes, with the batch assignment (`Pick`) that each node will have afterwards."""
    given: dict[int, int] = field(default_factory=dict)
    """The next unused order number of the newest rollout, keyed by the rollout's number.

    A node gets an order number when it is selected for a batch.
    """
    stale: dict[WriteKey, int] = field(default_factory=dict)
    """How many times in a row each object's writes failed because of a stale cache."""
    in_doubt: dict[str, InDoubt] = field(default_factory=dict)
    """The patches whose response was lost, by node. Each is kept until another patch of that node succeeds."""
    told: set[str] = field(default_factory=set)
    """The UIDs of Jobs whose span was emitted (OBS-4) and that are not yet annotated as recorded."""

    def note(self, pick: Pick | None) -> None:
        """Record that a node's batch assignment (`Pick`) was written.

        The node's position in the rollout order is then never given to another node (ROL-14).
        """
        newest = max(self.given, default=0)
        if pick is not None and pick.rollout >= newest:
            self.given = {pick.rollout: max(self.given.get(pick.rollout, 0), pick.order + 1)}

    def doubt(self, plan: NodePlan) -> None:
        """Remember a patch whose response was lost, with its events.

        The events must be kept, because no later reconcile produces them again if the patch was in fact stored
        (JOB-17).
        """
        if plan.patch is not None and plan.patch.annotations and plan.events:
            self.in_doubt[plan.node.name] = InDoubt(plan.node.metadata.uid, plan.patch, plan.events)

    def proven(self, plan: NodePlan) -> tuple[Event, ...]:
        """Return the events of a patch whose response was lost, if the node now shows that the patch was stored.

        The events are returned only once. Events that `plan` already contains are omitted.
        """
        found = self.in_doubt.get(plan.node.name)
        if found is None or not found.shown_by(plan.node):
            return ()
        del self.in_doubt[plan.node.name]
        return tuple(event for event in found.events if event not in plan.events)


class Evicted:
    """The UIDs of the pods that any NodeWright has just evicted.

    The UIDs are kept until the watch shows the pods as terminating, so that no pod is evicted twice (INT-6).
    """

    def __init__(self) -> None:
        self._until: dict[str, float] = {}
        self.asked: set[str] = set()
        """The pods with an eviction request in flight. The watch may show an eviction before its response arrives."""

    def has_asked(self, uid: str) -> bool:
        """Whether the operator requested the pod's eviction."""
        return uid in self.asked or uid in self

    def note(self, uid: str) -> None:
        """Record that the pod's eviction was accepted, or that the pod was already gone."""
        now = anyio.current_time()
        self._until = {each: until for each, until in self._until.items() if until > now}
        self._until[uid] = now + EVICTED_SECONDS

    def __contains__(self, uid: object) -> bool:
        return self._until.get(uid, 0.0) > anyio.current_time() if isinstance(uid, str) else False

    def clear(self) -> None:
        """Forget all evictions when leadership ends.

        Another leader may act on the pods in the meantime, so these records would become unreliable.
        """
        self._until.clear()


class Enqueue(Protocol):
    """Enqueues a NodeWright for another reconcile."""

    def __call__(self, name: str, *, after: float = 0.0, trigger: str) -> None:
        """Enqueue the NodeWright after `after` seconds. `trigger` names the cause and must have few distinct values."""


@dataclass(slots=True)
class Applied:
    """The result of applying a plan: the seconds until a retry is due, and the numbers of writes made."""

    tally: Tally = field(default_factory=Tally)
    requeue_after: float | None = None

    def again_in(self, seconds: float | None) -> None:
        """Requeue the NodeWright after at most `seconds`."""
        if seconds is not None and (self.requeue_after is None or seconds < self.requeue_after):
            self.requeue_after = seconds
