"""The in-memory cluster with hooks whose replies the test scripts."""

from dataclasses import replace

from nodewright.model.hooks import HookReply, Verdict
from tests.unit.engine.cluster import CR_NAME

TICKET = {"name": "ticket", "when": "BeforeNode", "endpoint": "desk"}
GATE = {"name": "gate", "when": "BeforeBatch", "endpoint": "desk"}
DENY, FAIL, HANG = (Verdict.DENIED, "in use; try later"), (Verdict.UNKNOWN, "HTTP 500"), None


class WithHooks:
    """Mixin for a World. `script` has the reply by node, "" for a batch; all others allow.

    Replies come after a plan.
    """

    def __init__(self, *names, **more):
        self.script, self.replies, self.asked = {}, {}, []
        super().__init__(*names, **more)

    def snapshot(self, cr=CR_NAME):
        return replace(super().snapshot(cr), hooks=dict(self.replies))

    def apply(self, cr, plan, **more):
        before, self.replies = self.replies, {}
        for call in sorted(plan.hook_calls, key=lambda each: each.node):
            if call not in before:
                self.asked.append((call.node, call.batch))
            if (scripted := self.script.get(call.node, (Verdict.ALLOWED, ""))) is not HANG:
                since = before[call].since if call in before and before[call].verdict is scripted[0] else self.now
                self.replies[call] = HookReply(*scripted, since)
        return super().apply(cr, plan, **more) + (self.replies != before)

    def restart(self):
        super().restart()
        self.replies = {}

    def picked(self):
        return {name: pick.batch for name in self.nodes if (pick := self.pick(name))}

    def says(self, type_):
        condition = self.condition(type_)
        return (condition["reason"], condition["message"]) if condition and condition["status"] == "True" else None
