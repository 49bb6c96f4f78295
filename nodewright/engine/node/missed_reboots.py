"""Keeps an unconfirmed reboot pending in node state when its package leaves the spec (GUA-4).

The pick and the health state forget it once the node has passed without the package.
"""

from collections.abc import Container

from msgspec.structs import replace

from nodewright.api.nodewright import Interrupt, InterruptType
from nodewright.engine.node.health import is_unconfirmed
from nodewright.engine.node.owed import keep_interrupt
from nodewright.model.health import NodeHealth
from nodewright.model.node_state import NodeState, Stage, State
from nodewright.model.objects import Node
from nodewright.model.pick import Pick


def with_missed_reboot(
    entries: NodeState, node: Node, pick: Pick | None, health: NodeHealth | None, *, kept: Container[str]
) -> NodeState:
    """Return node state in which the packages that missed the reboot wait for it, except those that are `kept`."""
    if health is None or not is_unconfirmed(pick, node):
        return entries
    reboot = keep_interrupt(Interrupt(type=InterruptType.REBOOT))
    pending = {
        key: replace(
            entry, stage=Stage.CONFIG, state=State.COMPLETE, undo_interrupt=reboot, rerun_id=entry.run or "reboot"
        )
        for key, entry in entries.items()
        if entry.name in health.packages and entry.name not in kept
        if entry.stage is Stage.POST_INTERRUPT and entry.state is not State.UNKNOWN and not entry.reverted
    }
    return {**entries, **pending} if pending else entries
