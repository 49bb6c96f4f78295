"""Classifies a compartment's nodes by their role in its batch (ROL-10, ROL-13).

A node's role follows from its `Pick` annotation. The module `batch` makes its decisions from the result.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from operator import attrgetter

from nodewright.engine.node.facts import NodeFacts, Outcome
from nodewright.engine.rollout.cohorts import Cohort, Traits
from nodewright.model.pick import Pick


@dataclass(frozen=True, slots=True)
class CurrentBatch:
    """Identifies a compartment's current batch by compartment, rollout number and batch number (ROL-12)."""

    compartment: str
    rollout: int
    number: int

    def has(self, pick: Pick) -> bool:
        """Whether the node with this `Pick` was selected for this batch."""
        return pick.batch == self.number and pick.rollout == self.rollout and pick.compartment == self.compartment


@dataclass(slots=True)
class Members:
    """A compartment's nodes, listed by their role in the current batch, and the counts for that batch.

    Each node is in exactly one list. Lists whose nodes all get the same decision contain whole `Cohort`s. Only
    `adopted` and `resuming` are sorted, by name. In `resuming`, the nodes that are out of service come first.

    `slots` counts the nodes in progress. `succeeded`, `failed` and `undecided` count the nodes of the current batch by
    their stored outcome. `ending` counts the nodes that have finished but whose outcome is not stored yet, so they may
    still be cordoned. `complete` and `erroring` count nodes in the whole compartment.
    """

    under_way: list[Cohort] = field(default_factory=list)
    adopted: list[NodeFacts] = field(default_factory=list)
    definite: list[NodeFacts] = field(default_factory=list)
    resuming: list[NodeFacts] = field(default_factory=list)
    candidates: list[Cohort] = field(default_factory=list)
    idle: list[NodeFacts] = field(default_factory=list)
    done: list[Cohort] = field(default_factory=list)
    busy: list[NodeFacts] = field(default_factory=list)
    out_of_service: dict[str, NodeFacts] = field(default_factory=dict)
    """The nodes that are not in progress but still count against the budget (SAF-1). Each is also in a list above."""
    slots: int = 0
    succeeded: int = 0
    failed: int = 0
    erroring: int = 0
    complete: int = 0
    undecided: int = 0
    ending: int = 0
    releasing: int = 0
    """The number of nodes whose final write is in progress. Until it is stored, they may still be cordoned."""


def sort_members(cohorts: Iterable[Cohort], batch: CurrentBatch) -> Members:
    """Classify the nodes into the lists of `Members`.

    Count a node with writes in progress by the `Pick` that those writes will store.
    """
    members = Members()
    for cohort in cohorts:
        traits, pick, count = cohort.traits, cohort.traits.pick, len(cohort.nodes)
        members.complete += count * (traits.outcome is Outcome.COMPLETE)
        members.erroring += count * (traits.outcome is Outcome.ERRORING)
        working = members.slots + len(members.under_way) + len(members.adopted)
        if traits.busy:
            _sort_busy(members, cohort, batch)
        elif pick is None or pick.over:
            members.succeeded += count * (pick is not None and batch.has(pick))
            _sort_unpicked(members, cohort)
        elif not traits.involved:
            _sort_unpicked(members, cohort)  # the pick is void (ROL-13)
        else:
            _sort_picked(members, cohort, pick, batch)
        if traits.out_of_service and working == members.slots + len(members.under_way) + len(members.adopted):
            members.out_of_service |= cohort.nodes
    members.resuming.sort(key=lambda node: (node.name not in members.out_of_service, node.name))
    members.adopted.sort(key=attrgetter("name"))
    members.slots += sum(len(cohort.nodes) for cohort in members.under_way) + len(members.adopted)
    return members


def _sort_busy(members: Members, cohort: Cohort, batch: CurrentBatch) -> None:
    """Add nodes that have writes in progress to `members`. Their outcome counts only once the writes are stored."""
    pick, nodes = cohort.traits.coming, cohort.nodes.values()
    members.busy += nodes
    if pick is not None and not pick.over and not pick.outcome:
        members.slots += len(nodes)
    elif not cohort.traits.out_of_service and _holds_place(cohort.traits):
        members.releasing += len(nodes)
    if pick is None:
        return
    if batch.has(pick) or (pick.compartment == batch.compartment and pick.batch > batch.number):
        members.undecided += len(nodes)


def _holds_place(traits: Traits) -> bool:
    """Whether the node's stored `Pick` shows that the node is in progress."""
    pick = traits.pick
    return pick is not None and not (pick.over or pick.outcome) and traits.involved


def _sort_picked(members: Members, cohort: Cohort, pick: Pick, batch: CurrentBatch) -> None:
    traits, nodes = cohort.traits, cohort.nodes.values()
    is_open = pick.outcome == "" and not traits.set_aside  # do not wait for a node that cannot be written
    if batch.has(pick):
        members.failed += len(nodes) * (pick.outcome == "erroring")
        members.undecided += len(nodes) * is_open
    if traits.outcome is not None:
        members.definite += nodes
        members.ending += len(nodes) * (is_open and not traits.out_of_service)
    elif pick.outcome or traits.set_aside:
        members.resuming += nodes
    elif pick.rollout != batch.rollout or pick.compartment != batch.compartment:
        members.adopted += nodes  # from an earlier rollout or a removed compartment
    else:
        members.under_way.append(cohort)


def _sort_unpicked(members: Members, cohort: Cohort) -> None:
    traits, nodes = cohort.traits, cohort.nodes.values()
    if traits.outcome is Outcome.COMPLETE:
        members.done.append(cohort)
    elif traits.outcome is None and traits.at_work:
        members.adopted += nodes
    elif traits.may_start:
        members.candidates.append(cohort)
    else:
        members.idle += nodes
