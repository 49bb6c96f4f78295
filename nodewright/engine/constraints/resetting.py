"""Starts no node while `kubectl nodewright reset` is updating nodes (SAF-17).

Otherwise the first batch would contain only the few nodes that the command has reset so far.
"""

from nodewright.api import keys
from nodewright.engine.constraints.interface import Hold, Situation
from nodewright.engine.node.progress import seconds
from nodewright.model.reason import Code, Reason
from nodewright.model.times import LAST_TIME, rfc3339


def hold(situation: Situation) -> Hold | None:
    """Keep every node from starting until the `reset` command removes its annotation from the NodeWright.

    The annotation has an expiry time, in case the command is killed.
    """
    cr = situation.snapshot.cr
    until = seconds(cr.meta.annotations.get(keys.RESETTING_UNTIL))
    if until <= situation.now:
        return None
    reason = Reason(
        Code.RESETTING,
        "waiting for a reset to finish updating the nodes",
        f"the reset finishes, or the wait expires at {rfc3339(min(until, LAST_TIME))}",
        command=f"kubectl annotate nodewright {cr.name} {keys.RESETTING_UNTIL}-",
    )
    return Hold(everywhere=reason, ask_again_at=until)
