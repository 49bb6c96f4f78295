"""Decides which legacy labels, annotations and conditions to remove from nodes, and when (MIG-5).

A rollback to the old operator is possible until they are removed.
"""

from collections.abc import Collection, Iterable, Iterator
from datetime import datetime

from nodewright.api import keys
from nodewright.migration import legacy
from nodewright.migration.adoption import (
    AUTO_TAINT,
    PER_CR,
    annotation_keys,
    condition_types,
    label_key,
)
from nodewright.model.node_plan import NodeCondition, NodePatch, NodePlan
from nodewright.model.objects import Node, ObjectMeta


def due_at(meta: ObjectMeta, delay: float) -> float | None:
    """Return the Unix time at which to remove the NodeWright's legacy data: its adoption time plus `delay`.

    Return None if the annotation with the adoption time is missing or invalid.
    """
    text = meta.annotations.get(keys.LEGACY_MIGRATED_AT, "")
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        return None
    return moment.timestamp() + delay if moment.tzinfo is not None else None


def prune(node: Node, due: Collection[str], *, shared: bool) -> NodePlan | None:
    """Return the plan that removes the legacy data of the `due` NodeWrights from the node, or None if it has none.

    The `ignore` label and the `autoTaint_` annotations belong to no single NodeWright, so they are removed last. They
    are removed only if `shared` is true and the node has no legacy annotation of any other Skyhook. The caller sets
    `shared` once the cleanup delay has passed for every NodeWright.
    """
    annotations, labels = node.metadata.annotations, node.metadata.labels
    doomed = [key for cr in due for key in annotation_keys(cr) if key in annotations]
    doomed_labels = [key for cr in due if (key := label_key(cr)) in labels]
    if shared and not any(_is_per_cr(key) for key in annotations.keys() - set(doomed)):
        doomed += [key for key in annotations if key.startswith(AUTO_TAINT)]
        doomed_labels += [legacy.IGNORE_LABEL] if legacy.IGNORE_LABEL in labels else []
    conditions = tuple(_conditions(node, due))
    if not (doomed or doomed_labels or conditions):
        return None
    patch = NodePatch(dict.fromkeys(doomed), dict.fromkeys(doomed_labels)) if doomed or doomed_labels else None
    return NodePlan(node, patch=patch, conditions=conditions)


def given_back(node: Node) -> Iterator[str]:
    """Yield the deleted NodeWrights that still have legacy data on the node.

    A deleted NodeWright is recognized by the version annotation or the node state that it leaves behind. Both are
    checked, because a node that was only adopted may have no version annotation.
    """
    left = (keys.VERSION_PREFIX, keys.NODE_STATE_PREFIX)
    annotations = node.metadata.annotations
    for cr in {key.removeprefix(prefix) for prefix in left for key in annotations if key.startswith(prefix)}:
        if keys.STATUS_PREFIX + cr not in annotations and prune(node, {cr}, shared=False) is not None:
            yield cr


def has_copies(node: Node, crs: Iterable[str]) -> bool:
    """Whether the node still has a legacy annotation of any of these NodeWrights. `rollback-check` uses this."""
    annotations = node.metadata.annotations
    return any(key in annotations for cr in crs for key in annotation_keys(cr))


_OLD_PER_CR = tuple(legacy.old_key(prefix) for prefix in PER_CR)


def _is_per_cr(key: str) -> bool:
    return key.startswith(_OLD_PER_CR)


def _conditions(node: Node, due: Collection[str]) -> Iterator[NodeCondition]:
    present = {condition.type for condition in node.status.conditions}
    for cr in due:
        for type_ in condition_types(cr):
            if type_ in present:
                yield NodeCondition(type_, None)
