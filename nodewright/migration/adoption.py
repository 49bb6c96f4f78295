"""Adopts a node: copies the old operator's labels, annotations and conditions to the new prefix (MIG-4).

Existing values are not overwritten. `adopt` returns one merged change for all NodeWrights, so a node costs at most two
writes however many Skyhooks it had. Adoption is idempotent, so it can be interrupted between any two writes.
"""

from collections.abc import Collection, Iterator, Mapping
from typing import Final

from nodewright.api import keys
from nodewright.migration import legacy
from nodewright.migration.old_state import taken_over
from nodewright.model.node_plan import NodeCondition, NodePatch, NodePlan
from nodewright.model.objects import Condition, Node

PER_CR: Final = (
    keys.NODE_STATE_PREFIX,
    keys.STATUS_PREFIX,
    keys.VERSION_PREFIX,
    keys.CORDON_PREFIX,
    keys.DRAIN_START_PREFIX,
)
"""The prefixes of the annotations that are copied for each NodeWright."""
AUTO_TAINT: Final = legacy.old_key(keys.AUTO_TAINT_PREFIX)
EVERY_CR: Final = ""
"""In a set of NodeWright names, this value stands for all NodeWrights."""
_OLD_STATE: Final = legacy.old_key(keys.NODE_STATE_PREFIX)
_SEEN: Final = (keys.NODE_STATE_PREFIX, keys.STATUS_PREFIX, keys.VERSION_PREFIX)


def adopt(
    node: Node, crs: Collection[str], *, lasting: Collection[str] = (), adopted: Collection[str] = ()
) -> NodePlan | None:
    """Return a plan that copies these NodeWrights' legacy node data to the new prefix, or None if all is copied.

    `lasting` names the NodeWrights that cannot uninstall any package. `adopted` names the NodeWrights that have already
    finished adopting their nodes.

    The `ignore` label is copied only the first time that the node is adopted, so that a user can remove the new label
    afterwards.

    If a NodeWright was deleted and recreated, only its conditions are copied. The node still has this operator's node
    state in that case, and any cordon on the node was not set by the old operator.
    """
    meta = node.metadata
    known = _known(node, crs)
    new = [cr for cr in crs if cr not in known and (cr in lasting or not is_given_back(node, cr))]
    annotations = {
        **_missing(meta.annotations, (key for cr in new for key in annotation_keys(cr))),
        **_missing(meta.annotations, (key for key in meta.annotations if key.startswith(AUTO_TAINT))),
    }
    shared = (legacy.IGNORE_LABEL,) if is_to_be_ignored(node, crs, adopted) else ()
    for cr in new:
        if (state := annotations.get(keys.NODE_STATE_PREFIX + cr)) is not None:
            annotations[keys.NODE_STATE_PREFIX + cr] = taken_over(state)
    labels = _missing(meta.labels, [*shared, *(label_key(cr) for cr in new)])
    conditions = tuple(_copies(node, crs))
    if not (annotations or labels or conditions):
        return None
    patch = NodePatch(annotations, labels) if annotations or labels else None
    return NodePlan(node, patch=patch, conditions=conditions)


def is_to_be_ignored(node: Node, crs: Collection[str], adopted: Collection[str]) -> bool:
    """Whether the node's legacy `ignore` label still has to be copied. See `adopt` for the arguments."""
    annotations, labels = node.metadata.annotations, node.metadata.labels
    if legacy.IGNORE_LABEL not in labels or legacy.new_key(legacy.IGNORE_LABEL) in labels:
        return False
    return not _known(node, crs) and not any(keys.STATUS_PREFIX + cr in annotations for cr in adopted)


def not_taken_over(node: Node) -> frozenset[str]:
    """Return the NodeWrights for which the node has legacy state but no annotation from this operator.

    This finds the nodes that the old operator prepared while the migration was rolled back. A node that a user has
    reset is not reported, because a reset removes only the node state annotation. If the node has the legacy `ignore`
    label and this operator has never written to the node, the result includes `EVERY_CR`.
    """
    annotations, labels = node.metadata.annotations, node.metadata.labels
    found = (key.removeprefix(_OLD_STATE) for key in annotations if key.startswith(_OLD_STATE))
    crs = frozenset(cr for cr in found if is_new_to(node, cr))
    if legacy.IGNORE_LABEL not in labels or legacy.new_key(legacy.IGNORE_LABEL) in labels:
        return crs
    return crs if any(key.startswith(keys.PREFIX) for key in annotations) else crs | {EVERY_CR}


def is_new_to(node: Node, cr: str) -> bool:
    """Whether this operator has written no state, status or version annotation on the node for this NodeWright."""
    return not any(prefix + cr in node.metadata.annotations for prefix in _SEEN)


def is_given_back(node: Node, cr: str) -> bool:
    """Whether the node's annotations show that a NodeWright with this name was deleted.

    A deletion removes the status annotation but keeps the version annotation (RTR-2). If the deletion uninstalled
    packages, the legacy annotations are out of date.

    The result is False for a NodeWright that exists but has not started on the node, because the node then has both
    annotations. This happens, for example, if a user creates a NodeWright by hand and later annotates it as a Skyhook's
    mirror.
    """
    annotations = node.metadata.annotations
    return keys.VERSION_PREFIX + cr in annotations and keys.STATUS_PREFIX + cr not in annotations


def _known(node: Node, crs: Collection[str]) -> list[str]:
    """Return the NodeWrights that were deleted and recreated, and whose node state is still on the node."""
    return [cr for cr in crs if is_given_back(node, cr) and keys.NODE_STATE_PREFIX + cr in node.metadata.annotations]


def annotation_keys(cr: str) -> list[str]:
    """Return the keys of the node annotations that the old operator wrote for the Skyhook with this name."""
    return [legacy.old_key(prefix + cr) for prefix in PER_CR]


def label_key(cr: str) -> str:
    """Return the key of the node label that the old operator wrote for the Skyhook with this name."""
    return legacy.old_key(keys.status_key(cr))


def condition_types(cr: str) -> tuple[str, str]:
    """Return the types of the node conditions that the old operator wrote for the Skyhook with this name."""
    return legacy.old_key(keys.not_ready_condition(cr)), legacy.old_key(keys.erroring_condition(cr))


def _missing(present: Mapping[str, str], old: Collection[str] | Iterator[str]) -> dict[str, str | None]:
    wanted = ((legacy.new_key(key), present[key]) for key in old if key in present)
    return {key: value for key, value in wanted if key not in present}


def _copies(node: Node, crs: Collection[str]) -> Iterator[NodeCondition]:
    by_type: dict[str, Condition] = {condition.type: condition for condition in node.status.conditions}
    for cr in crs:
        for old in condition_types(cr):
            found, new = by_type.get(old), legacy.new_key(old)
            if found is not None and new not in by_type:
                yield NodeCondition(new, found.status, found.reason, found.message)
