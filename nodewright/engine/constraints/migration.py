"""No node starts while the legacy Skyhook operator is active (MIG-3). Deleting a NodeWright is not blocked."""

import msgspec

from nodewright.engine.constraints.interface import Hold, HoldCondition, Situation
from nodewright.model.reason import Code


def hold(situation: Situation) -> Hold | None:
    """Keep every node from starting while the legacy operator is active.

    If the NodeWright is the copy of a Skyhook, its nodes in progress also start no further stage.
    """
    migration = situation.snapshot.gate
    reason = migration.held
    if reason is None or situation.scope.deleting:
        return None
    adoption = f"kubectl describe nodewright {situation.scope.name}"
    reason = msgspec.structs.replace(
        reason, command=adoption if reason.code is Code.ADOPTION else "kubectl get skyhooks"
    )
    condition = HoldCondition("LegacyHold", reason.code.value, f"{reason.text}; until {reason.release}")
    return Hold(everywhere=reason, stops_work=migration.stopped, condition=condition)
