"""Keeps a compartment's limits for its nodes that still belong to another compartment's batch (ROL-12)."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from nodewright.engine.rollout.cohorts import Cohort
from nodewright.engine.rollout.compartments import Layout
from nodewright.engine.rollout.membership import Membership, membership_by
from nodewright.model.reason import Code, Reason


@dataclass(frozen=True, slots=True)
class MovedNodes:
    """The nodes whose labels name another compartment than their batch does."""

    counted: Counter[str] = field(default_factory=Counter)
    """How many of them are in progress or out of service, by the compartment of their labels."""
    waiting: dict[str, Reason] = field(default_factory=dict)
    """Those that could resume. They wait until their batch has finished, and their own compartment admits them."""


def moved_nodes(layout: Layout, homes: Mapping[str, Iterable[Cohort]]) -> MovedNodes:
    """Find the moved nodes. `homes` has the nodes that each compartment's batch is responsible for."""
    found = MovedNodes()
    for home, cohorts in homes.items():
        for cohort in cohorts:
            if (labelled := layout.named(cohort)) == home:
                continue
            traits = cohort.traits
            state = membership_by(traits.coming) if traits.busy else traits.membership
            if state.holds_slot or traits.out_of_service:
                found.counted[labelled] += len(cohort.nodes)
            if state is Membership.RESUMING:
                text = f"the node has moved to compartment {labelled}, and waits for its batch in {home} to finish"
                reason = Reason(Code.BATCH_FULL, text, "every node in the batch has finished", compartment=home)
                found.waiting.update(dict.fromkeys(cohort.nodes, reason))
    return found
