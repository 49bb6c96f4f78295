"""Decides which nodes continue in a compartment's batch, which nodes join it, and whether it succeeded.

Each node's `Pick` annotation records its batch. These annotations are the source of truth, and override `batchState` in
the status. Each reconcile recomputes the batch, so a crash between two writes leads to the same decision. The module
`decisions` calls `begin` and `finish` once per compartment. See ROL-5 and ROL-10 to ROL-14.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import replace
from itertools import takewhile

import msgspec

from nodewright.engine.node.facts import NodeFacts, Outcome
from nodewright.engine.rollout.batch_result import evaluated, size_of
from nodewright.engine.rollout.batch_size import BatchState
from nodewright.engine.rollout.candidates import in_starting_order, named, waiting
from nodewright.engine.rollout.cohorts import Cohort
from nodewright.engine.rollout.compartments import Compartment
from nodewright.engine.rollout.decision import Decision, Role, busy_decision, definite_decision
from nodewright.engine.rollout.members import CurrentBatch, Members, sort_members
from nodewright.engine.rollout.membership import Membership, membership_by, membership_of
from nodewright.engine.rollout.moved_nodes import Elsewhere
from nodewright.engine.rollout.round import Result, Round
from nodewright.engine.rollout.slots import Slots, can_stop
from nodewright.model.pick import Pick, after, is_unfinished
from nodewright.model.reason import Code, Reason, until_next_pass


def decide(
    compartment: Compartment,
    cohorts: Sequence[Cohort],
    state: BatchState,
    common: Round,
    *,
    turns: Mapping[str, Reason],
    busy: Mapping[str, Pick | None],
    refused: Collection[str] = (),
) -> Result:
    """Plan the batch of one compartment, without MaintenancePolicies. The arguments are the same as for `begin`."""
    batch = begin(compartment, cohorts, state, common, turns=turns, busy=busy, refused=refused)
    batch.pick()
    return batch.finish()


def begin(
    compartment: Compartment,
    cohorts: Sequence[Cohort],
    state: BatchState,
    common: Round,
    *,
    turns: Mapping[str, Reason],
    busy: Mapping[str, Pick | None],
    refused: Collection[str] = (),
    elsewhere: Elsewhere | None = None,
) -> "Batch":
    """Return the `Batch` of one compartment, with a decision for each node that is already part of it.

    The candidates, which could join the batch, are decided afterwards. `state` is the batch state from the status,
    corrected by each node's `Pick`. `turns` maps the nodes that must wait to their reasons. `busy` has the nodes with
    writes in progress. `refused` has the nodes whose last write failed. Such nodes are selected last, so that they do
    not block the other nodes in every reconcile (LIF-4).
    """
    population = sum(len(cohort.nodes) for cohort in cohorts)
    if state.should_stop and not can_stop(compartment):
        state = replace(state, should_stop=False)  # not set by the operator; it would stop forever (LIF-1)
    current = CurrentBatch(compartment.name, common.rollout, state.current_batch)
    members = sort_members(
        cohorts, current, grows=compartment.strategy is not None, new_apart=common.new_limit is not None
    )
    size = size_of(compartment, state, cohorts, current, population)
    is_open = common.frozen or (
        common.rolls(compartment) and bool(members.candidates or members.resuming or members.busy)
    )
    fresh = None if is_open else evaluated(compartment, state, members, size=size, population=population)
    batch = Batch(
        compartment, common, members, fresh or state, size, turns=turns, refused=refused, evaluated=fresh is not None
    )
    in_progress = (each for each in cohorts if each.traits.membership.holds_slot and not each.traits.works_as_new)
    batch.passable = members.soaking + sum(len(each.nodes.keys() & common.draining) for each in in_progress)
    if elsewhere is not None:
        batch.count(elsewhere)
    for node in members.busy:
        batch.decisions[node.name] = busy_decision(busy[node.name])
    for node in members.adopted:
        batch.take_in(node)
    batch.work_on(members.under_way)
    for node in members.definite:
        batch.decisions[node.name] = _definite(node, common, compartment.name, batch.state.current_batch)
    for node in members.resuming:
        if node.name not in refused:
            batch.go_on(node, members.ending)
    batch.shut = batch.closed(waits_for_outcomes=members.undecided + members.ending > 0)
    batch.was_empty = not batch.slots
    return batch


_DONE = Decision(Role.DONE)
_ACTIVE = Decision(Role.ACTIVE)
_LATER = Decision(
    Role.DEFERRED,
    None,
    until_next_pass(Code.EVALUATION, "waiting for the operator to start the nodes that it has just selected"),
)
_NO_NUMBER = 0
_RECORDING = until_next_pass(Code.EVALUATION, "the operator is recording the results of the batch")


class Batch(Slots):
    """One compartment's batch, while a reconcile decides which nodes are in it.

    Nodes in progress are added first, then nodes that resume after a failure or a block, then new candidates.
    """

    def __init__(
        self,
        compartment: Compartment,
        common: Round,
        members: Members,
        state: BatchState,
        size: int,
        *,
        turns: Mapping[str, Reason],
        refused: Collection[str],
        evaluated: bool,
    ) -> None:
        self.decisions: dict[str, Decision] = {}
        self.shared = dict.fromkeys(members.done, _DONE)
        self.picked: list[str] = []
        self.members, self.refused, self.state = members, refused, state
        self._left = common.left.get(compartment.name, 0)
        members.ending += members.releasing  # a place is free once the write that frees it is stored
        if common.rolls(compartment):
            self._left, members.ending = self._left + members.ending, 0
        super().__init__(compartment, common, size, taken=members.slots + self._left, down=members.out_of_service)
        self.shut: Reason | None = None
        """Why the batch accepts no new nodes, as determined before this reconcile selects any."""
        self.was_empty = True
        self.passable = members.soaking
        """The number of slots that new nodes may use too: those of soaking and draining nodes (GUA-6, DRN-1)."""
        self.denied: list[tuple[Sequence[NodeFacts], Reason]] = []
        """Candidates that have their own reason to wait, instead of the batch's."""
        self.picks: dict[str, Decision] = {}
        self._turns = turns
        self._evaluated = evaluated
        self._aside = () if compartment.unlimited else members.set_aside
        self._gate = common.hold or (_RECORDING if evaluated or common.frozen else None)

    def work_on(self, cohorts: Sequence[Cohort]) -> None:
        """Let the nodes in progress continue, except those that a constraint now blocks.

        For example, a node may have to wait for another NodeWright (ROL-17).
        """
        self._decide(cohorts, _ACTIVE, out_of_turn=Role.FINISHING)
        # A pick does not wait for the list of the node's pods, so it may learn later that the node is new.
        for node in self.among(cohorts, self._common.new):
            if node.pick is not None and not self._common.frozen:
                self.decisions[node.name] = Decision(Role.ACTIVE, msgspec.structs.replace(node.pick, new=True))
        for cohort in cohorts:
            for name, node in cohort.nodes.items() if cohort.traits.membership is Membership.READMITTING else ():
                self._continue(node, self.decisions.get(name, _ACTIVE).pick or node.pick)

    def _continue(self, node: NodeFacts, pick: Pick | None) -> None:
        """Decide about a node that holds a slot. One that is in service is admitted again before its cordon (GUA-2)."""
        reason = self._turns.get(node.name) or (self._gate if node.asks_to_cordon else None)
        must_fit = reason is None and membership_of(node) is Membership.READMITTING and not node.joined_as_new
        if must_fit and self._is_overfull(new=self.members.new):
            self.decisions[node.name] = Decision(Role.FINISHING, pick, self._too_full(), gives_back=True)
            return
        role = Role.ACTIVE if reason is None else Role.FINISHING
        self.decisions[node.name] = Decision(role, pick, reason, admitted=reason is None and node.asks_to_cordon)

    def take_in(self, node: NodeFacts) -> None:
        """Add a node that is already in progress, but was not selected for a batch of this rollout.

        Such a node takes precedence over all others (ROL-13, ROL-15).
        """
        if self._common.frozen:
            # A new order number must wait until its rollout is stored. A node that has one continues with it.
            if not is_unfinished(node.pick):
                self.decisions[node.name] = Decision(Role.FINISHING, None, _RECORDING)
            else:
                self._continue(node, None)
            return
        pick = self._moved(node.pick) if is_unfinished(node.pick) else self._new_pick(node)
        self._continue(node, pick)

    def go_on(self, node: NodeFacts, ending: int) -> None:
        """Resume a node that had failed or was blocked and can now continue, even in a stopped compartment (ROL-10a).

        The node waits while the batch is full. `ending` is the number of nodes that have just finished but still count
        against the batch size.
        """
        is_new = node.may_be_new and node.pick is not None and node.pick.new
        reason = self._gate or self._turns.get(node.name) or self._full(ending - self.passable * is_new)
        if not is_new and node.name not in self.out_of_service:  # such a node already uses the budget (SAF-3)
            reason = reason or self._used_up(ending)
        if reason is None and node.pick is not None and self._common.admission is not None:
            reason = self._common.admission.admit(node)
        if self._resume(node, reason):
            self.out_of_service.pop(node.name, None)
            self.slots += 1

    def start_apart(self, node: NodeFacts, reason: Reason | None) -> bool:
        """Start or resume a new node without a slot, unless it has a reason to wait. Return whether it does (DRN-2)."""
        reason = self._gate or self._turns.get(node.name) or reason
        if node.joined_as_new:
            starts = self._resume(node, reason)
        else:
            reason = (self.shut if self.state.should_stop else None) or reason
            starts = reason is None
            pick = self._new_pick(node) if starts else None
            self.picks[node.name] = Decision(Role.ACTIVE if starts else Role.WAITING, pick, reason, admitted=starts)
        self.members.apart += starts
        return starts

    def _resume(self, node: NodeFacts, reason: Reason | None) -> bool:
        if reason is not None or node.pick is None:
            # Store the outcome of a node that was set aside, or it would resume as soon as it is writable (ROL-20a).
            pick = msgspec.structs.replace(node.pick, outcome="blocked") if node.pick and node.set_aside else None
            self.decisions[node.name] = Decision(Role.FINISHING if node.unfinished else Role.WAITING, pick, reason)
            return False
        others = tuple(each for each in self._aside if each != node.aside_as)
        moved = msgspec.structs.replace(self._moved(node.pick), overtook=others)
        if node.pick.has_failed and node.unproven and node.pick.rollout == moved.rollout:
            moved = msgspec.structs.replace(moved, retry=self._repeats(node))
        self.decisions[node.name] = Decision(Role.ACTIVE, moved, admitted=True)
        return True

    def closed(self, *, waits_for_outcomes: bool) -> Reason | None:
        """Return why the compartment selects no new node, or None (ROL-10, ROL-11)."""
        if self._gate is not None or self._compartment.unlimited:
            return self._gate
        if self.state.should_stop:
            text = f"compartment {self._compartment.name} stopped after failed batches"
            return Reason(Code.ROLLOUT_STOPPED, text, "you reset the compartment's batch state")
        if self._common.rolls(self._compartment):
            return self._full()
        if self.slots or not self._size:
            return self._too_full()
        return _RECORDING if waits_for_outcomes else None

    def pick(self) -> None:
        """Add candidates in starting order until the batch is full (ROL-13a).

        If MaintenancePolicies apply, `Admitting.fill` selects the nodes instead.
        """
        for node in self._admitted(self.members.candidates, self.refused) if self.shut is None else ():
            if self._full() or self._has_picked_enough():
                break
            if node.name not in self.picks:
                self.join(node)

    def join(self, node: NodeFacts) -> None:
        """Add one candidate to the batch."""
        self.picks[node.name] = Decision(Role.ACTIVE, self._new_pick(node), admitted=True)
        self.out_of_service.pop(node.name, None)
        self.slots += 1

    def finish(self) -> Result:
        """Record why each remaining node waits, and return the `Result`. Call this after the batch has been filled."""
        self._let_new_nodes_pass()
        members, turns = self.members, self._turns
        closed = self.shut or self._full() or self._used_up()
        waits = _LATER if closed is None else Decision(Role.WAITING, None, closed)
        shared, own = waiting(members.candidates, (each for each in self.denied if each[1] is not _LATER.reason), waits)
        self.decisions |= own
        self._decide(members.candidates, shared, out_of_turn=Role.WAITING)
        self.decisions |= self.picks
        for node in members.resuming:
            if node.name in self.refused:
                self.go_on(node, members.ending)
        for node in members.idle:
            self.decisions[node.name] = Decision(Role.WAITING, None, turns.get(node.name) or _not_now(node) or closed)
        admitted = [name for name, each in self.decisions.items() if each.admitted]
        under_way = self.slots - self._left - self._elsewhere + members.apart
        return Result(
            self.decisions, self.shared, self.picked, self.state, under_way, self._evaluated, admitted, self._starves()
        )

    def _starves(self) -> Reason | None:
        reason = self._used_up()
        if reason is None or reason.code is not Code.BUDGET_USED_UP:
            return None
        exempt = {*self.out_of_service, *self.picks, *self._common.new}
        return None if all(each.nodes.keys() <= exempt for each in self.members.candidates) else reason

    def _let_new_nodes_pass(self) -> None:
        """Let new nodes use the slots of soaking and draining nodes, so that the cluster can grow."""
        if not self.passable or self._gate is not None or self.state.should_stop or self._compartment.unlimited:
            return
        for node in self.among(self.members.candidates, self._common.new - self.picks.keys()):
            if self._full(-self.passable) is None:
                self.join(node)

    @property
    def waits_only_for_its_nodes(self) -> bool:
        """Whether the batch accepts new nodes now, or will once its nodes finish and their results are stored."""
        reason = self.shut or self._used_up()
        return self._common.hold is None and (reason is None or reason.code in (Code.BATCH_FULL, Code.EVALUATION))

    def rejects(self, nodes: Sequence[NodeFacts], *, whole: bool = False) -> Reason | None:
        """Return why the batch cannot accept the candidate `nodes[0]` now, or None if it can.

        With `whole`, `nodes` must start together because they share a domain, and the batch must accept all of them.
        """
        if reason := self.shut or self._full() or (_LATER.reason if self._has_picked_enough() else None):
            return reason
        if not whole:
            is_exempt = nodes[0].name in self.out_of_service or nodes[0].name in self._common.new
            return None if is_exempt else self._used_up()
        if self._compartment.unlimited:
            return None
        if can_stop(self._compartment) and (reason := self._used_up()):
            return reason
        down = len(self.out_of_service.keys() - {node.name for node in nodes}) if self.down else 0
        if self.was_empty and self.slots + len(nodes) + down <= self.largest_domain:
            return None
        if self.slots or not down:
            return self._too_full()
        return self._filled(self.largest_domain, self.out_of_service.values())

    def takes_rest_of_domain(self) -> bool:
        """Whether the running batch can accept another node of a domain that has only partly started (BUD-7).

        This applies to domains whose nodes must start together (`topology.together`).
        """
        return self._gate is None and not self.state.should_stop and self.slots + self.down < self.largest_domain

    def _admitted(self, candidates: Sequence[Cohort], last: Collection[str]) -> Iterator[NodeFacts]:
        """Yield candidates until the budget is used up, then those that are out of service or new.

        Nodes of these two kinds may start even when the budget is used up (SAF-3, SAF-3a).
        """
        yield from takewhile(
            lambda _: self._used_up() is None, in_starting_order(candidates, held=self._turns, last=last)
        )
        yield from self.among(candidates, self._common.new | self.out_of_service.keys())

    def among(self, cohorts: Sequence[Cohort], names: AbstractSet[str]) -> list[NodeFacts]:
        """Return the nodes of `cohorts` that are in `names` and that nothing blocks, in starting order."""
        return named(cohorts, names, held=self._turns)

    def _has_picked_enough(self) -> bool:
        """Whether this reconcile has already selected `most_picks` nodes.

        The limit applies only without batches, because a batch must be filled in one reconcile (ROL-10).
        """
        return self._compartment.unlimited and len(self.picked) >= self._common.most_picks

    def _decide(self, cohorts: Sequence[Cohort], decision: Decision, *, out_of_turn: Role) -> None:
        """Give `decision` to every node of `cohorts`. A node that must wait gets the role `out_of_turn` instead."""
        self.shared |= dict.fromkeys(cohorts, decision)
        if turns := self._turns:
            held = (name for cohort in cohorts for name in turns.keys() & cohort.nodes.keys())
            self.decisions |= {name: Decision(out_of_turn, None, turns[name]) for name in held}

    def _new_pick(self, node: NodeFacts) -> Pick:
        self.picked.append(node.name)
        common, name = self._common, self._compartment.name
        is_rerun = node.pick is not None and node.pick.rollout == common.rollout and self._repeats(node)
        is_new = node.name in common.new
        pick = Pick(common.rollout, self._raised(is_new=is_new), name, _NO_NUMBER, common.time, new=is_new)
        return msgspec.structs.replace(pick, retry=is_rerun, overtook=self._aside)

    def _repeats(self, node: NodeFacts) -> bool:
        """Whether the node has already run the current revision."""
        return node.health is not None and node.health.revision == self._common.revision

    def _moved(self, pick: Pick) -> Pick:
        return msgspec.structs.replace(
            pick,
            rollout=self._common.rollout,
            batch=self._raised(is_new=pick.new),
            compartment=self._compartment.name,
            outcome="",
            completed=False,
            retry=pick.retry and pick.rollout == self._common.rollout,
        )

    def _raised(self, *, is_new: bool) -> int:
        """Return the batch number for a node that joins or resumes.

        If the result of the current batch has already been recorded, this begins the next batch (ROL-11).
        """
        if self.state.evaluated and not (is_new and self._common.new_limit is not None):
            raised = after(self.state.current_batch)
            self.state = replace(self.state, current_batch=raised, evaluated=False)
        return self.state.current_batch


def _definite(node: NodeFacts, common: Round, compartment: str, batch: int) -> Decision:
    """Return the decision for a node that has completed, has failed or is blocked.

    A node that started in a previous rollout and ends now counts in the current batch. A node that had already failed
    before this rollout does not count (ROL-15).
    """
    if node.pick is None:
        return Decision(Role.DEFINITE)
    pick = node.pick
    is_news = membership_by(pick) is not Membership.STOPPED or node.outcome is Outcome.COMPLETE
    if is_news and pick.rollout != common.rollout and not common.frozen:
        pick = msgspec.structs.replace(pick, rollout=common.rollout, batch=batch, compartment=compartment)
    return definite_decision(node, pick)


def _not_now(node: NodeFacts) -> Reason | None:
    return next((p.reason for p in node.packages if p.reason is not None), None)
