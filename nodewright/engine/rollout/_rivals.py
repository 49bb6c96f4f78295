"""The NodeWrights that priorities alone do not keep apart from this one on a node (CHG-12, DAY-3)."""

from nodewright.api import keys
from nodewright.engine.rollout.predecessors import is_deleting, sort_key
from nodewright.model._routine import has_rounds
from nodewright.model.objects import Node
from nodewright.model.snapshot import CR, Snapshot


def rivals_of(snapshot: Snapshot) -> list[CR]:
    """Return them by name. Of each such pair, one is being deleted, or the later one has recurring work."""
    own, found = snapshot.cr, []
    for cr in snapshot.crs:
        later = max(cr, own, key=sort_key)
        if cr.name != own.name and (is_deleting(cr) or is_deleting(own) or (later.spec and has_rounds(later.spec))):
            found.append(cr)
    return sorted(found, key=lambda each: each.name)


def rival_statuses(snapshot: Snapshot, node: Node) -> dict[str, str | None]:
    """Return their status annotations as they are. A patch that has them fails if a rival has started meanwhile."""
    names = (keys.status_key(cr.name) for cr in rivals_of(snapshot))
    return {key: node.metadata.annotations.get(key) for key in names}
