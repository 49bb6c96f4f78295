"""Plans the writes for Jobs that are not stages, and merges them into the nodes' plans."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from nodewright.api import keys
from nodewright.engine.cache.nodes import NodeCache
from nodewright.engine.constraints.interface import Situation, is_at_work
from nodewright.engine.node.stage_warnings import StageWarning
from nodewright.model.node_plan import JobDelete, NodePlan
from nodewright.model.objects import Job


@dataclass(frozen=True, slots=True)
class AuxiliaryWrites:
    """The planned writes by node, with warnings and the times at which to reconcile again."""

    plans: Mapping[str, NodePlan] = field(default_factory=dict)
    warnings: Sequence[StageWarning] = ()
    deadlines: Sequence[float] = ()
    watched: frozenset[str] = frozenset()
    """The nodes whose pods the next reconcile needs."""

    def merged(self, plans: tuple[NodePlan, ...]) -> tuple[NodePlan, ...]:
        """Return `plans` with these writes merged in, because a node has only one plan per reconcile."""
        if not self.plans:
            return plans
        left = dict(self.plans)
        return (*[_merged(plan, left.pop(plan.node.name, None)) for plan in plans], *left.values())


def by_node(situation: Situation, plans: Iterable[NodePlan]) -> dict[str, NodePlan]:
    """Return one plan for each node that can be written now. It leaves the node's batch membership unchanged."""
    found: dict[str, NodePlan] = {}
    for plan in plans:
        name, facts = plan.node.name, situation.facts.get(plan.node.name)
        if name not in situation.snapshot.busy:
            kept = facts.valid_pick if facts else None
            begun = facts is not None and is_at_work(facts)
            found[name] = _merged(replace(plan, pick=kept, begun=begun), found.get(name))
    return found


def deletions(cache: NodeCache, jobs: Iterable[Job], why: str) -> list[NodePlan]:
    """Plan the deletion of these Jobs. Those of deleted nodes are left to `homeless_jobs`."""
    return [
        NodePlan(record.node, job_deletes=(JobDelete(job, why),))
        for job in jobs
        if job.metadata.deletion_timestamp is None
        for record in cache.labelled(job.metadata.labels.get(keys.LABEL_NODE, ""))
    ]


def _merged(plan: NodePlan, more: NodePlan | None) -> NodePlan:
    if more is None:
        return plan
    patch = plan.patch or more.patch
    if plan.patch is not None and more.patch is not None:
        patch = replace(plan.patch, annotations={**plan.patch.annotations, **more.patch.annotations})
    return replace(
        plan,
        patch=patch,
        creates=(*plan.creates, *more.creates),
        job_deletes=(*plan.job_deletes, *more.job_deletes),
        events=(*plan.events, *more.events),
    )
