"""What a node needs because it began a withdrawn change: that change's interrupt, and tolerance (RBK-4, RBK-5)."""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from nodewright.api.nodewright import Interrupt, Package, config_key_matches
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.owed import keep_interrupt, merged, undo_interrupt
from nodewright.model.node_history import NodeChange, changes_of
from nodewright.model.node_state import Entry, NodeState, Stage, State
from nodewright.model.objects import Node, Taint
from nodewright.workloads.configmaps import config_digest

_BEFORE_THE_END: Final = (Stage.CONFIG, Stage.INTERRUPT)


def follow_undos(scope: Scope, entries: NodeState) -> NodeState:
    """Store the withdrawn interrupt in each entry that replaces a withdrawn change, so that no edit can drop it."""
    if not scope.withdrawn and all(each.undo_interrupt is None for each in entries.values()):
        return entries
    marked = {}
    for key, entry in entries.items():
        package = scope.spec.packages.get(entry.name)
        if package is None or package.version != entry.version or entry.state is State.UNKNOWN:
            continue
        if entry.undo_interrupt is None and (owed := [*_of_versions(scope, entry, entries), *_of_config(scope, entry)]):
            _, interrupt = merged((entry.name, each) for each in owed)
            marked[key] = replace(entry, undo_interrupt=keep_interrupt(interrupt))
    return {**entries, **marked} if marked else entries


def _of_versions(scope: Scope, entry: Entry, entries: NodeState) -> Iterator[Interrupt]:
    # A rollback that an earlier release began has already superseded the withdrawn entry.
    is_adopted = scope.rollback is not None and not scope.rollback.request.ended and entry.interrupt_pending
    if entry.stage not in (Stage.APPLY, Stage.UPGRADE) and not (is_adopted and entry.stage in _BEFORE_THE_END):
        return
    for other in entries.values():
        if other.name != entry.name or other is entry or other.stage.is_uninstall:
            continue
        if other.state is not State.UNKNOWN:
            yield from filter(None, [undo_interrupt(other)])
        if other.begun and (is_adopted or other.state is not State.UNKNOWN):
            yield from (each.interrupt for each in _forms(scope, other) if each.interrupt is not None)


def _of_config(scope: Scope, entry: Entry) -> Iterator[Interrupt]:
    if not entry.config_keys or not entry.at(Stage.CONFIG, State.IN_PROGRESS) or entry.run:
        return
    for form in _forms(scope, entry):
        if form.config_map != scope.spec.packages[entry.name].config_map:
            for pattern, interrupt in form.config_interrupts.items():
                if any(config_key_matches(pattern, key) for key in entry.config_keys):
                    yield interrupt


def _forms(scope: Scope, entry: Entry) -> Iterator[Package]:
    """Yield the withdrawn packages with which the entry's last stage started."""
    forms = scope.withdrawn.get(entry.name, ())
    return (each for each in forms if each.version == entry.version and config_digest(each.config_map) == entry.config)


def waived_taints(scope: Scope, node: Node, taints: Sequence[Taint], *, done: bool) -> tuple[Taint, ...]:
    """Return those of the untolerated `taints` that a rollback tolerates on the node.

    A node starts no stage with such a taint, so it got them all after the withdrawn change began. Once the stages are
    `done`, a taint that arrived during the rollback counts again: the target may have caused it (GUA-1).
    """
    if not taints:
        return ()
    changes = changes_of(scope.name, node)
    last = changes[-1] if changes else None
    known = last.taints if last is not None and not last.ended and last.digest == scope.digest else None
    if known is None and (done or not began_withdrawn(scope, changes)):
        return ()
    notices = scope.neighbours.notice_taints(node)
    return tuple(each for each in taints if each.key not in notices and (not done or each.key in (known or ())))


def began_withdrawn(scope: Scope, changes: Sequence[NodeChange]) -> bool:
    """Whether the node has run a withdrawn revision, and has not finished its rollback."""
    rollback = scope.rollback
    if rollback is None or not rollback.is_whole or rollback.request.ended:
        return False
    for change in reversed([each for each in changes if each.ran]):
        if change.digest in rollback.digests or change.outcome in ("Complete", "Accepted"):
            return change.digest in rollback.digests
    return False
