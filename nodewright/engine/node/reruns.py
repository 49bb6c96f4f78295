"""Removes the fields that `kubectl nodewright` wrote for a rerun, once the rerun has finished (SAF-8)."""

from collections.abc import Mapping

import msgspec

from nodewright.api.nodewright import Package
from nodewright.engine.node.owed import is_through
from nodewright.model.node_state import NodeState


def follow_reruns(packages: Mapping[str, Package], entries: NodeState) -> NodeState:
    """Return node state without `rerunId` and `forceSteps` on the entries that have finished their last stage."""
    finished = {
        key: msgspec.structs.replace(entry, rerun_id="", force_steps=False)
        for key, entry in entries.items()
        if (entry.rerun_id or entry.force_steps)
        and (package := packages.get(entry.name)) is not None
        and is_through(entry, package)
    }
    return {**entries, **finished} if finished else entries
