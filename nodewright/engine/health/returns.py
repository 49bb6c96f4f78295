"""Gives a Node that registers again the baseline and the failure that it had under its earlier UID (OTH-4).

The record keeps a deleted node in `departed` until the new Node's annotation has taken that over.
"""

import zlib
from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from nodewright.engine.node.evaluation import with_health
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.writes.context import Context
from nodewright.model.health import FAILED_EARLIER, NodeHealth, Phase, health_of
from nodewright.model.health_record import HealthRecord, Origin, stored_record
from nodewright.model.objects import Node

_KEPT: Final = 500


def machine_of(node: Node) -> str:
    """Return a short digest of the node's `providerID`."""
    provider = node.spec.provider_id
    return f"{zlib.crc32(provider.encode(errors='replace')):08x}" if provider else ""


def with_earlier_health(context: Context, facts: Mapping[str, NodeFacts]) -> Mapping[str, NodeFacts]:
    """Return the facts, in which each node that has come back has its earlier baseline and failure."""
    record = stored_record(context.cr, context.snapshot.objects)
    if record is None or not record.departed:
        return facts
    changed = {}
    for name, earlier in record.departed.items():
        node = facts.get(name)
        if node is None or machine_of(node.node) != earlier.machine or _is_settled(node.health):
            continue
        origin, state = record.origins.get(earlier.origin, Origin()), node.health
        if state is None:
            state = NodeHealth(record.revision, Phase.CHANGING)
            if any(each.name == name for each in record.failed.values()):
                state = state.entering(Phase.FAILED, failure=FAILED_EARLIER)
        state = replace(
            state,
            baseline=state.baseline | origin.baseline,
            expected=tuple(sorted({*state.expected, *origin.expected})),
            marks=origin.marks,
            returned=True,
        )
        changed[name] = with_health(node, state)
    return {**facts, **changed} if changed else facts


def with_returns_recorded(context: Context, record: HealthRecord, facts: Mapping[str, NodeFacts]) -> HealthRecord:
    """Move a failure to the node's new UID once the new Node stores its baseline, and forget the departure."""
    back = {
        name: node.node.metadata.uid
        for name, earlier in record.departed.items()
        if (node := facts.get(name)) is not None and machine_of(node.node) == earlier.machine
        if _is_settled(health_of(context.cr.name, node.node))
    }
    if not back and len(record.departed) <= _KEPT:
        return record
    failed = {
        back[each.name] if each.name in back and each.machine == record.departed[each.name].machine else uid: each
        for uid, each in record.failed.items()
    }
    departed = [each for each in record.departed.items() if each[0] not in back]
    return replace(record, failed=failed, departed=dict(departed[-_KEPT:]))


def _is_settled(state: NodeHealth | None) -> bool:
    return state is not None and (state.returned or state.phase is Phase.PASSED)
