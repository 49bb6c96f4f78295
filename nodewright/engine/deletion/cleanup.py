"""Finds what must be removed from one node when a NodeWright is deleted (CHG-11)."""

from dataclasses import dataclass

from nodewright.engine.node.cr_scope import NodeKeys
from nodewright.engine.rollout.predecessors import has_to_uninstall
from nodewright.engine.writes.leaving import carries, leave
from nodewright.model.node_plan import NodePlan
from nodewright.model.objects import Job, Node, nodewright_uid
from nodewright.model.snapshot import CR


@dataclass(frozen=True, slots=True, eq=False)
class NodeCleanup:
    """What a NodeWright's deletion still has to do on one node.

    `pending` is True if the node has packages to uninstall. `plan` removes the NodeWright's Jobs and data from the
    node.
    """

    node: Node
    pending: bool
    unfinished: tuple[Job, ...]
    plan: NodePlan | None


def cleanup_of(cr: CR, jobs: tuple[Job, ...], node: Node, *, is_held: bool = False) -> NodeCleanup:
    """Return the cleanup of a node. `jobs` are the Jobs on the node that have the NodeWright's name label."""
    own, spec = NodeKeys.of(cr.name), cr.spec or cr.legible
    own_jobs = tuple(job for job in jobs if nodewright_uid(job) == cr.meta.uid)
    unfinished = tuple(job for job in own_jobs if not job.finished)
    pending = spec is not None and has_to_uninstall(cr.name, spec, node)
    plan = None
    if not pending and (unfinished or own.state in node.metadata.annotations or carries(own, node)):
        plan = leave(own, node, own_jobs, why="its NodeWright is being deleted", forget_state=True, is_held=is_held)
    return NodeCleanup(node, pending, unfinished, plan)
