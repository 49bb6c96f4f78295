"""Sets `labelsDuringChange` with the first cordon of a NodeWright, and undoes them with the last (OTH-6).

The earlier values are stored on the Node by the same patch, so neither a crash nor an edit of the policy loses them.
"""

from collections.abc import Mapping

import msgspec

from nodewright.api import keys
from nodewright.model.neighbours import ChangedLabel, changed_labels, restored_labels
from nodewright.model.objects import Node

Changes = dict[str, str | None]


def label_changes(node: Node, patched: Mapping[str, str | None], wanted: Mapping[str, str]) -> tuple[Changes, Changes]:
    """Return the annotations and the labels to add to a patch.

    `patched` has its other annotations. `wanted` has the labels to set, and is empty unless the patch takes a cordon.
    """
    shown, key = node.metadata.annotations, keys.LABELS_DURING_CHANGE
    if not wanted and key not in shown:
        return {}, {}
    if not any(name.startswith(keys.CORDON_PREFIX) and value for name, value in {**shown, **patched}.items()):
        return {key: None}, restored_labels(node)
    if not wanted:
        return {}, {}
    record = changed_labels(node)
    added = {name: value for name, value in wanted.items() if name not in record}
    record |= {name: ChangedLabel(node.metadata.labels.get(name), value) for name, value in added.items()}
    return {key: msgspec.json.encode(record, order="sorted").decode()}, dict(added)
