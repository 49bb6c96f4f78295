"""Makes the hook calls that a reconcile requests, and keeps the responses for the next reconcile (HOK-3, HOK-4)."""

import logging
import uuid
from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace

from anyio.abc import TaskGroup

from controller_runtime.clock import Clock
from nodewright.model.hooks import HookCall, HookReplies, HookReply, Verdict
from nodewright.model.snapshot import CR
from nodewright.operator.hooks.client import HookClient, Message

_log = logging.getLogger(__name__)


@dataclass(slots=True)
class _Calls:
    """The calls of one NodeWright."""

    name: str
    uid: str
    wanted: dict[HookCall, HookCall] = field(default_factory=dict)
    """Maps each call to its latest version. Two calls that differ only in their batch number compare equal."""
    running: set[HookCall] = field(default_factory=set)
    replies: dict[HookCall, HookReply] = field(default_factory=dict)


class Callers:
    """Repeats each hook call every `interval`, for as long as the NodeWright's latest plan requests the call.

    When a call is no longer requested, its last response is dropped when the next call would be due.
    """

    def __init__(self, client: HookClient, *, clock: Clock, enqueue: Callable[[str], None]) -> None:
        self._client = client
        self._clock = clock
        self._enqueue = enqueue
        self._calls: dict[str, _Calls] = {}

    def replies(self, cr: CR) -> HookReplies:
        """Return the hook replies that the NodeWright's next plan may use."""
        calls = self._calls.get(cr.name)
        return calls.replies if calls is not None and calls.uid == cr.meta.uid else {}

    def want(self, cr: CR, wanted: Collection[HookCall], group: TaskGroup) -> None:
        """Set the hook calls that the NodeWright needs, and start the calls that are not running yet."""
        calls = self._calls.get(cr.name)
        if calls is None or calls.uid != cr.meta.uid:
            self.forget(cr.name)
            calls = self._calls[cr.name] = _Calls(cr.name, cr.meta.uid)
        calls.wanted = {call: call for call in wanted}
        for call in sorted(calls.wanted.keys() - calls.running, key=lambda each: (each.node, each.hook.name)):
            calls.running.add(call)
            group.start_soon(self._repeat, calls, call, name="hook")

    def forget(self, name: str) -> None:
        """Stop the hook calls of a deleted NodeWright."""
        if (calls := self._calls.pop(name, None)) is not None:
            calls.wanted = {}

    async def _repeat(self, calls: _Calls, call: HookCall) -> None:
        try:
            while call in calls.wanted:
                async with self._client.turn(call.hook):
                    if call not in calls.wanted:
                        return
                    attempt = await self._client.attempt(_message(calls, calls.wanted[call]))
                self._record(calls, call, attempt.reply)
                await self._clock.sleep(max(call.hook.interval_seconds, attempt.retry_after))
        finally:
            calls.running.discard(call)
            calls.replies.pop(call, None)

    def _record(self, calls: _Calls, call: HookCall, reply: HookReply) -> None:
        before = calls.replies.get(call)
        if before is not None and before.verdict is reply.verdict:
            reply = replace(reply, since=before.since)
        else:
            reply = replace(reply, since=self._clock.now().timestamp())
            level = logging.WARNING if reply.verdict is Verdict.UNKNOWN else logging.INFO
            about = f"node {call.node}" if call.node else f"batch {call.batch}"
            said = f"{reply.verdict}: {reply.text}".removesuffix(": ")
            _log.log(level, "hook %r for %s: %s", call.hook.name, about, said, extra={"cr": calls.name})
        if reply != before:
            calls.replies[call] = reply
            self._enqueue(calls.name)


def stable_id(*parts: object) -> str:
    """Return a UUID derived from `parts`. Every operator process gets the same UUID for the same parts."""
    return str(uuid.uuid5(uuid.NAMESPACE_OID, repr(parts)))


def _message(calls: _Calls, call: HookCall) -> Message:
    hook = call.hook
    body = {
        "id": stable_id(calls.uid, call.revision, hook.name, call.node, call.occasion),
        "nodewright": calls.name,
        "revision": call.revision,
        "batch": call.batch,
        "node": call.node,
        "compartment": call.compartment,
        "hook": hook.name,
        "when": str(hook.when),
    }
    return Message(calls.name, hook, body, call.node)
