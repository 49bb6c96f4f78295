"""No node starts while the NodeWright is paused or disabled (ROL-18). `writes` suspends the running Jobs."""

from nodewright.api import keys
from nodewright.engine.constraints.interface import Hold, Situation
from nodewright.engine.rollout.predecessors import is_disabled, is_paused
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import CR


def hold(situation: Situation) -> Hold | None:
    """Keep every node of a paused or disabled NodeWright from starting."""
    reason = reason_of(situation.snapshot.cr)
    return None if reason is None else Hold(everywhere=reason)


def reason_of(cr: CR) -> Reason | None:
    """Return a `Reason` that says that the NodeWright is paused or disabled, or None if it is neither."""
    if is_disabled(cr):
        code, annotation, verb = Code.DISABLED, keys.DISABLE, "enable"
    elif is_paused(cr):
        code, annotation, verb = Code.PAUSED, keys.PAUSE, "resume"
    else:
        return None
    text, release = f"the NodeWright is {code.lower()}", f"you remove the annotation {annotation}"
    return Reason(code, text, release, command=f"kubectl nodewright {verb} {cr.name}")
