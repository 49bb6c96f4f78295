"""Keeps a compartment's limits for its nodes that still belong to another compartment's batch (ROL-12)."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.rollout.cohorts import Cohort
from nodewright.engine.rollout.compartments import Layout
from nodewright.engine.rollout.membership import Membership, membership_by
from nodewright.model.reason import Code, Reason


@dataclass(slots=True)
class Elsewhere:
    """A compartment's nodes that use its budget from another compartment's batch. Soaking nodes serve, and use none."""

    in_progress: int = 0
    out_of_service: dict[str, NodeFacts] = field(default_factory=dict)


def elsewhere_in(layout: Layout, homes: Mapping[str, Iterable[Cohort]]) -> dict[str, Elsewhere]:
    """Return `Elsewhere` for each compartment. `homes` has the nodes that each batch is responsible for."""
    found = {name: Elsewhere() for name in layout.compartments}
    for home, cohorts in homes.items():
        for cohort in (each for each in cohorts if layout.named(each) != home):
            traits, own = cohort.traits, found[layout.named(cohort)]
            state = membership_by(traits.coming) if traits.busy else traits.membership
            if state.holds_slot:
                own.in_progress += len(cohort.nodes) * (traits.membership is not Membership.SOAKING)
            elif traits.out_of_service:
                own.out_of_service |= cohort.nodes
    return found


def held_retries(layout: Layout, homes: Mapping[str, Iterable[Cohort]]) -> dict[str, Reason]:
    """Return the moved nodes that serve and could resume, each with its reason to wait.

    Only their own compartment may admit them, and their failure must first count in their batch. A node that is out of
    service resumes in its batch, because that disrupts nothing more (SAF-3).
    """
    found: dict[str, Reason] = {}
    for home, cohorts in homes.items():
        for cohort in cohorts:
            traits, labelled = cohort.traits, layout.named(cohort)
            if labelled != home and traits.membership is Membership.RESUMING and not traits.out_of_service:
                text = f"the node has moved to compartment {labelled}, and waits for its batch in {home} to finish"
                reason = Reason(Code.BATCH_FULL, text, "every node in the batch has finished", compartment=home)
                found |= dict.fromkeys(cohort.nodes, reason)
    return found
