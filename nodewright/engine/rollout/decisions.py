"""Combines the decisions of all compartments of a CR, and assigns the order numbers (ROL-14).

If the DeploymentPolicy is missing or invalid, nothing new starts and nothing is evaluated (ROL-16). The batch state and
its packageList then stay as published, so changes are detected when the policy is back.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

import msgspec

from nodewright.engine.node.facts import NodeFacts, Outcome
from nodewright.engine.rollout.batch import Result, Round, begin
from nodewright.engine.rollout.batch_size import read_batch_state
from nodewright.engine.rollout.cohorts import Cohort, Cohorts
from nodewright.engine.rollout.compartments import Layout, corrected, counted, homes
from nodewright.engine.rollout.decision import Decision, Role, busy_decision, definite_decision
from nodewright.engine.rollout.rollout_state import Rollout
from nodewright.model.demand import Demand, Shortage
from nodewright.model.pick import Pick, after
from nodewright.model.reason import Reason


@dataclass(frozen=True, slots=True)
class Decisions:
    """Each selected node's decision: its `own`, else the one `shared` by its cohort. Valid until cohorts change."""

    own: Mapping[str, Decision] = field(default_factory=dict)
    shared: Mapping[Cohort, Decision] = field(default_factory=dict)
    cohort_of: Mapping[str, Cohort] = field(default_factory=dict)

    def __getitem__(self, name: str) -> Decision:
        return self.own.get(name) or self.shared[self.cohort_of[name]]

    def since(self, before: "Decisions") -> Iterator[str]:
        """Yield the nodes whose decision may differ from `before`, apart from cohort changes. Names may repeat."""
        yield from self.own
        yield from before.own
        for cohort, decision in self.shared.items():
            if before.shared.get(cohort) != decision:
                yield from cohort.nodes


@dataclass(frozen=True, slots=True)
class Decided:
    """What every selected node may do, and the batches of each compartment.

    `before` is the rollout at the start of the reconcile. `obstacle` is why there is no usable policy (ROL-16), in
    which case there are no compartments. `labelled` has each compartment's nodes by label.
    """

    before: Rollout
    layout: Layout
    labelled: Mapping[str, Sequence[NodeFacts]]
    decisions: Decisions
    results: Mapping[str, Result]
    obstacle: Reason | None = None
    demand: Demand = ()
    shortages: tuple[Shortage, ...] = ()
    """With `demand`, what the NodeWright waits for under MaintenancePolicies (BUD-9, BUD-12)."""

    @property
    def urgent(self) -> bool:
        """Whether a batch was evaluated. That must be stored before the next pick."""
        return any(result.urgent for result in self.results.values())

    @property
    def starting(self) -> bool:
        """Whether the batch state must be reset first (ROL-15). Nodes are then selected in the next reconcile."""
        return self.before.pending and self.obstacle is None

    @property
    def rises(self) -> bool:
        """Whether a batch begins in this reconcile. That is published with its picks (ROL-11, CON-6)."""
        for name, result in self.results.items():
            shown = self.before.batch_states.get(name)
            current = shown.get("currentBatch") if isinstance(shown, Mapping) else None
            if isinstance(current, int) and current < result.state.current_batch:
                return True
        return False

    @property
    def at_start(self) -> bool:
        """Whether the batch state of every compartment is as when a rollout begins (ROL-15)."""
        return all(result.state.at_start for result in self.results.values())


def decide_all(
    layout: Layout,
    cohorts: Cohorts,
    before: Rollout,
    common: Round,
    *,
    turns: Mapping[str, Reason],
    busy: Mapping[str, Pick | None],
    refused: Collection[str] = (),
) -> Decided:
    """Decide all compartments. New picks get order numbers across compartments, sorted by node name."""
    population = sum(len(cohort.nodes) for cohort in cohorts)
    states = {
        name: corrected(
            name, read_batch_state(before.batch_states.get(name), population=population), cohorts, common.rollout
        )
        for name in layout.compartments
    }
    members = homes(layout, cohorts, states, common.rollout)
    batches = {
        name: begin(
            compartment,
            members[name],
            counted(states[name], members[name], common.rollout),
            common,
            turns=turns,
            busy=busy,
            refused=refused,
        )
        for name, compartment in layout.compartments.items()
    }
    if common.admission is not None:
        common.admission.fill(batches)
    else:
        for batch in batches.values():
            batch.pick()
    results = {name: batch.finish() for name, batch in batches.items()}
    decisions: dict[str, Decision] = {}
    shared: dict[Cohort, Decision] = {}
    for result in results.values():
        decisions |= result.decisions
        shared |= result.shared
    _number(decisions, (name for result in results.values() for name in result.picked), before.next_order)
    return Decided(before, layout, layout.members(cohorts), Decisions(decisions, shared, cohorts.by_node), results)


def _number(decisions: dict[str, Decision], picked: Iterable[str], order: int) -> None:
    """Assign SKYHOOK_NODE_ORDER to the new picks by name, regardless of compartment and pick order (ROL-14)."""
    for name in sorted(picked):
        decision = decisions[name]
        if decision.pick is not None:
            decisions[name] = msgspec.structs.replace(
                decision, pick=msgspec.structs.replace(decision.pick, order=order)
            )
            order = after(order)


def hold_all(
    facts: Mapping[str, NodeFacts], before: Rollout, reason: Reason, *, busy: Mapping[str, Pick | None]
) -> Decided:
    """Decide without a usable policy: running stages continue, and nothing starts or is evaluated (ROL-16)."""
    decisions: dict[str, Decision] = {}
    for value in facts.values():
        if value.name in busy:
            decisions[value.name] = busy_decision(busy[value.name])
        elif value.outcome is Outcome.COMPLETE and (value.pick is None or value.pick.over):
            decisions[value.name] = Decision(Role.DONE)
        elif value.outcome is not None and value.pick is not None and not value.pick.over and value.involved:
            decisions[value.name] = definite_decision(value, value.pick)
        else:
            decisions[value.name] = Decision(Role.FINISHING if value.unfinished else Role.WAITING, None, reason)
    return Decided(before, Layout({}, {}), {}, Decisions(decisions), {}, reason)
