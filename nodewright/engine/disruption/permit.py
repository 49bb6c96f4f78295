"""The one gate before every stage, cordon, eviction and interrupt (GUA-2).

`plan_starts` plans these, `suspends` resumes Jobs, and `RuntimeRequired` replaces a taint with a cordon. All ask here.
"""

from collections.abc import Collection
from typing import Protocol

from nodewright.engine.disruption.gate import Gate
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.job_views import JobView
from nodewright.engine.rollout.decision import Decision, Role
from nodewright.model.objects import Node, Taint
from nodewright.model.outcome import Mode
from nodewright.model.snapshot import Snapshot


class Context(Protocol):
    """What the gate reads of a reconcile."""

    @property
    def mode(self) -> Mode:
        """Whether the NodeWright runs, is paused or is disabled."""

    @property
    def snapshot(self) -> Snapshot:
        """The cluster."""


def is_permitted(context: Context, facts: NodeFacts, decision: Decision) -> bool:
    """Whether the node has a current admission.

    A schedulable node is cordoned only by the reconcile that admits it. Evictions and interrupts need the cordon, so
    the admission ends when the node is back in service, whatever its pick and its Jobs say.
    """
    if decision.role is not Role.ACTIVE or context.mode is not Mode.RUN:
        return False
    if facts.ignored or facts.is_blocked or facts.malformed is not None:
        return False
    return not facts.asks_to_cordon or (decision.admitted and _has_claim(context, facts, decision))


def may_cordon_instead(node: Node, removed: Collection[Taint]) -> bool:
    """Whether a cordon needs no admission, because its patch removes a taint that kept the node closed (RTR-4)."""
    return any(each in node.spec.taints for each in removed)


def may_resume(context: Context, gate: Gate) -> bool:
    """Whether the node's suspended Jobs may continue, apart from those that are `is_undrained` (JOB-16, INT-11)."""
    return context.mode is not Mode.DISABLED and gate.resuming is None


def is_undrained(view: JobView, facts: NodeFacts) -> bool:
    """Whether resuming this Job would interrupt a node that is back in service. Such a Job is deleted instead."""
    is_suspended = view.job.spec.suspend and not (view.job.finished or view.terminating)
    return is_suspended and view.claim.stage.is_interrupt and not facts.node.spec.unschedulable


def _has_claim(context: Context, facts: NodeFacts, decision: Decision) -> bool:
    pick, labels = decision.pick or facts.pick, facts.node.metadata.labels
    if pick is not None and (pick.claim is not None or (pick.new and facts.may_be_new)):
        return True
    return not any(policy.selects(labels) for policy in context.snapshot.maintenance)
