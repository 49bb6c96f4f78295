"""Decides which NodeWrights a change of a Node affects (LIF-3)."""

from collections.abc import Callable, Collection, Hashable, Iterable
from typing import Final

from controller_runtime.cache import Change
from nodewright.api import keys
from nodewright.api.nodewright import Sequencing
from nodewright.api.status import Status
from nodewright.engine.rollout.predecessors import complete_by_state, is_deleting, sort_key
from nodewright.model import node_state
from nodewright.model.health import Phase, health_of
from nodewright.model.objects import (
    Node,
)
from nodewright.model.snapshot import CR
from nodewright.model.wait import wait_of
from nodewright.operator.reconcile.bystanders import bystanders, further_back

_READY: Final = "Ready"


def node_matters(change: Change[Node]) -> bool:
    """Whether a node's change can affect a plan.

    Changes to other software's annotations and conditions are ignored, except for the Ready condition.
    """
    old, new = change.old, change.new
    if old is None or new is None:
        return True
    return (
        old.metadata.labels != new.metadata.labels
        or old.spec != new.spec
        or old.metadata.deletion_timestamp != new.metadata.deletion_timestamp
        or old.status.node_info != new.status.node_info
        or keys.own(old.metadata.annotations) != keys.own(new.metadata.annotations)
        or _own_conditions(old) != _own_conditions(new)
    )


def _own_conditions(node: Node) -> set[tuple[str, str, str]]:
    return {
        (each.type, each.status, each.reason)
        for each in node.status.conditions
        if each.type == _READY or each.type.startswith(keys.PREFIX)
    }


def concerned_by_change(change: Change[Node], crs: Collection[CR], has_policies: bool = True) -> list[str]:
    """Return the NodeWrights that a change of a node affects.

    Most changes are progress updates, which a NodeWright writes about ten times per node. Such an update usually
    affects only the NodeWright that wrote it. Under a MaintenancePolicy, it also matters which predecessor is at work.
    """
    if not node_matters(change):
        return []
    recorders = _recorders(change)
    known = {cr.name: cr for cr in crs if recorders is not None and cr.name in recorders}
    if recorders is None or len(known) < len(recorders):
        seen = (node for node in (change.old, change.new) if node is not None)
        concerned = {name for node in seen for name in concerned_by_node(node, crs)}
        has_barrier = any(cr.spec is not None and cr.spec.sequencing is Sequencing.ALL for cr in crs)
        if change.old is not None and change.new is not None and not has_barrier:
            concerned -= bystanders(change.old, change.new, crs)
        return sorted(concerned)
    return sorted({*known, *(name for cr in known.values() for name in _freed_or_held(cr, change, crs, has_policies))})


def checking(change: Change[Node], cr_named: Callable[[str], CR | None]) -> list[str]:
    """Return the NodeWrights that are checking the node's health (HLT-3), or comparing it with its baseline (OTH-1).

    The result is empty unless the node's status or the operator's annotations changed.
    """
    old, new = change.old, change.new
    if old is None or new is None:
        return []
    annotations = new.metadata.annotations
    names = [key.removeprefix(keys.HEALTH_PREFIX) for key in annotations if key.startswith(keys.HEALTH_PREFIX)]
    if not names or (old.status == new.status and keys.own(old.metadata.annotations) == keys.own(annotations)):
        return []
    has_rebooted = old.status.node_info != new.status.node_info
    may_be_suspect = _foreign_conditions(old) != _foreign_conditions(new)
    return [
        name
        for name in names
        if cr_named(name) and (health := health_of(name, new))
        if health.is_watched
        or (may_be_suspect and health.phase is Phase.CHANGING)
        or (has_rebooted and health.passed_boot)
    ]


def _foreign_conditions(node: Node) -> set[tuple[str, str]]:
    skipped = (_READY, keys.PREFIX)
    return {(each.type, each.status) for each in node.status.conditions if not each.type.startswith(skipped)}


def stage_began(change: Change[Node]) -> bool:
    """Whether the only change to the node is that its node state now records the start of a stage.

    No immediate reconcile is needed, because the reconcile that recorded the start also creates the stage's Job
    (LIF-12).
    """
    old, new = change.old, change.new
    if old is None or new is None or not _differs_in_records_only(old, new):
        return False
    if old.metadata.labels != new.metadata.labels or _own_conditions(old) != _own_conditions(new):
        return False
    before, after = keys.own(old.metadata.annotations), keys.own(new.metadata.annotations)
    changed = {key for key, _ in before.items() ^ after.items() if not key.startswith(keys.HISTORY_PREFIX)}
    return bool(changed) and all(
        key.startswith(keys.NODE_STATE_PREFIX) and _only_begun(before.get(key), after.get(key)) for key in changed
    )


def _only_begun(before: str | None, after: str | None) -> bool:
    """Whether every changed node state entry now shows a started stage, and none of them was complete before."""
    old, new = node_state.parse(before), node_state.parse(after)
    if isinstance(old, node_state.Malformed) or isinstance(new, node_state.Malformed) or not old.keys() <= new.keys():
        return False
    for key, entry in new.items():
        was = old.get(key)
        if entry != was and not (
            entry.state is node_state.State.IN_PROGRESS
            and entry.run
            and (was is None or was.state is not node_state.State.COMPLETE)
        ):
            return False
    return True


def _recorders(change: Change[Node]) -> set[str] | None:
    """Return the NodeWrights whose own labels, annotations or conditions on the node changed.

    Return None if anything else changed. That includes a cordon, which affects every NodeWright (INT-3).
    """
    old, new = change.old, change.new
    if old is None or new is None or not _differs_in_records_only(old, new):
        return None
    changed = {key for key, _ in old.metadata.annotations.items() ^ new.metadata.annotations.items()}
    changed |= {key for key, _ in old.metadata.labels.items() ^ new.metadata.labels.items()}
    recorders = {
        each[0].removeprefix(keys.PREFIX).rpartition("/")[0] for each in _own_conditions(old) ^ _own_conditions(new)
    }
    for key in changed:
        if key.startswith(keys.PREFIX):
            prefix = next((each for each in keys.PER_CR_PREFIXES if key.startswith(each)), keys.CORDON_PREFIX)
            if prefix == keys.CORDON_PREFIX:
                return None
            recorders.add(key.removeprefix(prefix))
    return recorders


def _differs_in_records_only(old: Node, new: Node) -> bool:
    was, now = old.metadata, new.metadata
    if (was.uid, was.deletion_timestamp, old.spec) != (now.uid, now.deletion_timestamp, new.spec):
        return False
    return (was.labels, old.status) == (now.labels, new.status) or _apart_from_records(old) == _apart_from_records(new)


def _apart_from_records(node: Node) -> Hashable:
    """Return the node's labels, system information and readiness, without the labels that NodeWrights write."""
    meta = node.metadata
    labels = frozenset(item for item in meta.labels.items() if not item[0].startswith(keys.PER_CR_PREFIXES))
    ready = tuple(each.status for each in node.status.conditions if each.type == _READY)
    return (labels, node.status.node_info, ready)


def _freed_or_held(recorder: CR, change: Change[Node], crs: Collection[CR], has_policies: bool) -> Iterable[str]:
    """Return the NodeWrights to reconcile after the NodeWright `recorder` has updated its progress on the node.

    Other NodeWrights are affected if `recorder` has just completed on the node, or is no longer complete there (ROL-17,
    RTR-1).

    NodeWrights with no work left on the node are omitted, unless `recorder` has `sequencing: all` or is
    runtime-required.
    """
    old, new, spec = change.old, change.new, recorder.spec
    if old is None or new is None or spec is None or is_deleting(recorder):
        return concerned_by_node(new, crs) if new is not None else ()
    statuses = {node.metadata.annotations.get(keys.status_key(recorder.name)) for node in (old, new)}
    may_stall = spec.sequencing is Sequencing.ALL and len(statuses) > 1 and Status.BLOCKED in statuses  # UNA-5
    if may_stall or _stops_holding(recorder.name, old, new):
        return concerned_by_node(new, crs)
    if len(crs) == 1 or complete_by_state(recorder.name, spec, old) == complete_by_state(recorder.name, spec, new):
        return ()
    if spec.sequencing is Sequencing.ALL or spec.runtime_required:
        return concerned_by_node(new, crs)
    concerned = concerned_by_node(new, crs)
    if not has_policies and complete_by_state(recorder.name, spec, new):
        concerned -= further_back(new, crs)
    return (
        cr.name
        for cr in crs
        if cr.name in concerned and (cr.spec is None or is_deleting(cr) or not complete_by_state(cr.name, cr.spec, new))
    )


def _stops_holding(cr: str, old: Node, new: Node) -> bool:
    """Whether the NodeWright lets later ones finish on the node (GUA-6), or has stopped working there (BUD-6)."""
    before, after = (node.metadata.annotations.get(keys.status_key(cr)) for node in (old, new))
    has_stopped = before == Status.IN_PROGRESS and after not in (Status.IN_PROGRESS, Status.COMPLETE)
    return has_stopped or wait_of(cr, old).yields != wait_of(cr, new).yields


def concerned_by_node(node: Node, crs: Collection[CR]) -> set[str]:
    """Return the NodeWrights that select the node or have an annotation on it.

    If one of these NodeWrights has `sequencing: all`, the result also includes all NodeWrights that run after it
    (ROL-17).
    """
    labels, bearers = node.metadata.labels, _bearers(node)
    concerned = [
        cr for cr in crs if cr.name in bearers or (cr.spec is not None and cr.spec.node_selectors.matches(labels))
    ]
    names = {cr.name for cr in concerned}
    first = min(
        (sort_key(cr) for cr in concerned if cr.spec is not None and cr.spec.sequencing is Sequencing.ALL), default=None
    )
    if first is not None:
        names |= {cr.name for cr in crs if sort_key(cr) > first}
    return names


def _bearers(node: Node) -> set[str]:
    """Return the names of the NodeWrights that have an annotation on the node."""
    return {
        key[len(prefix) :]
        for key in node.metadata.annotations
        for prefix in keys.PER_CR_PREFIXES
        if key.startswith(prefix)
    }
