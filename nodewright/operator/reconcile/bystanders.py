"""Finds the NodeWrights that another NodeWright's cordon, reboot or completion does not concern (LIF-3).

Without this, each of these changes reconciles every NodeWright on the node, and the work grows quadratically.
"""

from collections.abc import Collection, Hashable
from typing import Final

from nodewright.api import keys
from nodewright.api.status import Status
from nodewright.engine.node.unresponsive import is_ready
from nodewright.engine.rollout.predecessors import complete_by_state, is_deleting, is_held, selects, sort_key
from nodewright.model.membership import has_completed
from nodewright.model.objects import Node
from nodewright.model.pick import pick_of
from nodewright.model.snapshot import CR
from nodewright.model.wait import wait_of

_OF_AN_INTERRUPT: Final = frozenset(
    f"node.kubernetes.io/{each}" for each in ("unschedulable", "not-ready", "unreachable")
)


def bystanders(old: Node, new: Node, crs: Collection[CR]) -> set[str]:
    """Return the NodeWrights that are complete on the node, or wait behind one that is in progress there.

    The result is empty unless only the cordon, readiness, boot ID or the records of NodeWrights changed.
    """
    if len(crs) < 2 or _lasting(old) != _lasting(new):
        return set()
    if not (old.spec.unschedulable or new.spec.unschedulable) and is_ready(old) != is_ready(new):
        return set()  # any of their changes may be the cause (UNA-10)
    before, after = old.metadata.annotations, new.metadata.annotations
    changed = {key.partition("_")[2] for key, _ in before.items() ^ after.items()}
    working = [sort_key(cr) for cr in crs if _status(cr, new) == Status.IN_PROGRESS and not is_held(cr)]
    return {
        cr.name
        for cr in crs
        if cr.name not in changed and _is_idle(cr, new)
        if _status(cr, new) == Status.COMPLETE
        or (_status(cr, new) == Status.WAITING and working and min(working) < sort_key(cr))
    }


def further_back(node: Node, crs: Collection[CR]) -> set[str]:
    """Return the idle NodeWrights that still wait on the node for an earlier one, whichever has just completed."""
    waiting = [cr for cr in crs if _status(cr, node) == Status.WAITING]
    if len(waiting) < 2 or any(wait_of(cr.name, node).yields for cr in waiting):
        return set()
    first = next((cr for cr in sorted(waiting, key=sort_key) if _is_pending(cr, node)), None)
    return {cr.name for cr in waiting if first is not None and sort_key(first) < sort_key(cr) and _is_idle(cr, node)}


def _is_pending(cr: CR, node: Node) -> bool:
    spec = cr.spec
    if spec is None or is_held(cr) or is_deleting(cr):
        return False
    return selects(spec, node) and not complete_by_state(cr.name, spec, node)


def _status(cr: CR, node: Node) -> str | None:
    return node.metadata.annotations.get(keys.status_key(cr.name))


def _is_idle(cr: CR, node: Node) -> bool:
    """Whether the NodeWright has no work on the node, and follows neither its boots nor other NodeWrights there."""
    spec, pick = cr.spec, pick_of(cr.name, node)
    if spec is None or is_deleting(cr) or spec.runtime_required or cr.published.get("nodeBootIds"):
        return False
    return (pick is None or (has_completed(pick) and not pick.unconfirmed)) and not any(
        each.drift_detection for each in spec.packages.values()
    )


def _lasting(node: Node) -> Hashable:
    meta = node.metadata
    labels = frozenset(item for item in meta.labels.items() if not item[0].startswith(keys.PER_CR_PREFIXES))
    shared = frozenset(
        item for item in keys.own(meta.annotations).items() if not item[0].startswith(keys.PER_CR_PREFIXES)
    )
    taints = frozenset(each for each in node.spec.taints if each.key not in _OF_AN_INTERRUPT)
    return meta.uid, meta.deletion_timestamp, labels, shared, taints
