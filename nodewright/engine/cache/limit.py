"""Limits the work of one reconcile, because planning blocks the event loop that also serves leases and probes."""

import heapq
from collections.abc import Collection
from typing import Final

from nodewright.engine.cache.outcomes import Rank
from nodewright.model.node_plan import NodePlan, Urgency
from nodewright.model.snapshot import Snapshot
from nodewright.model.write_key import node_key

NODE_LIMIT: Final = 200
"""How many nodes one reconcile evaluates, and how many it plans.

If nodes remain, the next reconcile follows immediately.
"""


def most_urgent(backlog: Collection[Rank], snapshot: Snapshot, limit: int) -> list[str]:
    """Return the names of the nodes in `backlog` that this reconcile should plan.

    Queued writes take memory and go stale. Nodes that only need a new status therefore wait while this NodeWright has
    too many writes in flight. The threshold is `limit` divided by the number of NodeWrights, but at least an eighth of
    `limit`. One node is always planned, so that reconciles do not spin.
    """
    in_flight = len(snapshot.busy.keys() - snapshot.gate.others)
    room = max(1, limit // min(len(snapshot.crs) or 1, 8) - in_flight)
    ranks = heapq.nsmallest(limit, backlog)
    return [rank.name for place, rank in enumerate(ranks) if place < room or rank.urgency is not Urgency.REPORTS]


def portion(plans: Collection[NodePlan], snapshot: Snapshot, limit: int) -> tuple[tuple[NodePlan, ...], bool]:
    """Return at most `limit` node plans to apply now, and whether more plans are ready to follow immediately.

    Nodes whose last write was rejected come last (LIF-4).
    """
    accepted, rejected = list[NodePlan](), list[NodePlan]()
    for plan in plans:
        if (name := plan.node.metadata.name) not in snapshot.busy:
            (rejected if node_key(name) in snapshot.refused else accepted).append(plan)
    return (*accepted, *rejected)[:limit], len(accepted) > limit
