"""The annotations of a drain: its start time, the pods that block it, and what it evicted (INT-8, INT-9, SAF-13)."""

from typing import Final

import msgspec

from nodewright.engine.disruption.drain import Phase
from nodewright.engine.disruption.gate import Gate
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.rollout.decision import Decision, Role
from nodewright.engine.writes.context import Context
from nodewright.model.outcome import Mode

_PODS_NAMED: Final = 50


def drain_annotations(context: Context, facts: NodeFacts, gate: Gate, decision: Decision) -> dict[str, str | None]:
    """Return the changes to the annotations `drainStart_<cr>`, `drainBlocked_<cr>` and `drainEvicted_<cr>`.

    The drain timeout runs only while evictions are attempted. The start time is therefore removed when the node is
    drained, complete, ignored or tainted, when it waits for protected pods or another NodeWright, and when the
    NodeWright is paused or disabled. The start time stays after a timeout and on a node with unreadable state.

    The blocking pods are listed as long as `DrainBlocked` names the node, even while the NodeWright is paused (INT-8).
    """
    if facts.malformed is not None:
        return {}
    own, shown = context.scope.keys, facts.node.metadata.annotations
    if decision.gives_back:
        return {key: None for key in (own.drain_start, own.drain_blocked, own.drain_evicted) if key in shown}
    works = decision.role is Role.ACTIVE and not facts.is_blocked
    drain = gate.drain
    ran_out = drain is not None and drain.phase is Phase.TIMED_OUT and not facts.is_blocked
    start = drain.start if drain is not None and context.mode is Mode.RUN and (works or ran_out) else None
    blocked = (
        msgspec.json.encode(drain.blocking[:_PODS_NAMED]).decode() if drain is not None and drain.blocking else None
    )
    wanted = {own.drain_start: start, own.drain_blocked: blocked}
    if not facts.node.spec.unschedulable or (drain is None and not facts.cordon_begun):
        wanted[own.drain_evicted] = None
    elif drain is not None and drain.record is not None and context.mode is Mode.RUN and works:
        wanted[own.drain_evicted] = drain.record.dump()
    return {key: value for key, value in wanted.items() if shown.get(key) != value}
