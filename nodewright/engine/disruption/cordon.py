"""Decides when a NodeWright cordons a node, keeps it cordoned, and releases the cordon (INT-1, INT-3, INT-16)."""

from nodewright.api import keys
from nodewright.engine.node.cr_scope import NodeKeys
from nodewright.engine.node.facts import NodeFacts
from nodewright.model.objects import Node
from nodewright.model.outcome import Mode


def release(own: NodeKeys, node: Node) -> tuple[dict[str, str | None], bool | None]:
    """Return the annotations and the value of `unschedulable` that release the NodeWright's cordon.

    The node becomes schedulable if this was the last cordon annotation. Otherwise the patch rewrites one of the other
    cordon annotations unchanged, so the patch fails if that annotation is gone. If two NodeWrights release their
    cordons at the same time, the second patch fails, and its retry uncordons the node (INT-3).
    """
    annotations = node.metadata.annotations
    if own.cordon not in annotations:
        return {}, None
    gone: dict[str, str | None] = {own.cordon: None}
    if annotations[own.cordon] != "true" or not node.spec.unschedulable:
        return gone, None
    others = sorted(key for key in annotations if _is_cordon(key) and key != own.cordon)
    return (gone | {others[0]: annotations[others[0]]}, None) if others else (gone, False)


def _is_cordon(key: str) -> bool:
    return key.startswith(keys.CORDON_PREFIX) or key == keys.RUNTIME_REQUIRED_CORDON


def takes(own: NodeKeys, node: Node) -> bool:
    """Whether the NodeWright must add its cordon annotation and mark the node unschedulable.

    Call this only if the NodeWright needs the node cordoned. The result is False if the NodeWright's cordon is already
    in place, or if a user or another controller has cordoned the node (INT-3).
    """
    annotations = node.metadata.annotations
    mine = annotations.get(own.cordon) == "true"
    if not node.spec.unschedulable:
        return True
    if mine:
        return False
    return any(map(_is_cordon, annotations))


def is_kept(facts: NodeFacts, mode: Mode) -> bool:
    """Whether the NodeWright keeps the node cordoned.

    The cordon stays while the remaining work needs it (INT-16), while the node has the ignore label (ROL-2), while
    another controller holds it (OTH-5), and while the node state is unreadable.
    """
    if facts.malformed is not None or facts.ignored or facts.hold is not None:
        return True
    return facts.cordon_needed or (facts.cordon_ahead and mode is not Mode.DISABLED)
