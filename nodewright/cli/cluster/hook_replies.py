"""Reads hook responses from the `Waiting` condition, because the plugin never calls a hook (HOK-7, HOK-8)."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from nodewright.api.hooks import Hook, When
from nodewright.api.status import Status
from nodewright.engine.status.conditions import condition_of
from nodewright.model import hook_summary
from nodewright.model.hooks import HookCall, HookReply, Verdict
from nodewright.model.reason import Code
from nodewright.model.snapshot import CR

_VERDICTS: Final = {Code.HOOK_DENIED.value: Verdict.DENIED, Code.HOOK_UNAVAILABLE.value: Verdict.UNKNOWN}


class PublishedReplies(Mapping[HookCall, HookReply]):
    """The hook responses that can be read from the NodeWright's status.

    The status reports only calls that were denied or that failed, so the results of all other calls are unknown.
    """

    def __init__(self, cr: CR, now: float) -> None:
        self._of_nodes: dict[HookCall, HookReply] = {}
        self._of_batches: dict[Hook, HookReply] = {}
        waiting = condition_of(cr.published, "Waiting")
        verdict = _VERDICTS.get(str(waiting.get("reason")))
        if cr.spec is None or verdict is None or waiting.get("status") != "True":
            return
        stalled = condition_of(cr.published, "Stalled")
        since = 0.0 if (stalled.get("status"), stalled.get("reason")) == ("True", Code.HOOK_UNAVAILABLE) else now
        hooks = {hook.name: hook for hook in cr.spec.hooks}
        entries = hook_summary.parse(str(waiting.get("message", "")))
        named = {node for entry in entries for node in entry.nodes}
        others = [node for node in _waiting_nodes(cr.published) if node not in named]
        for entry in entries:
            hook, reply = hooks.get(entry.hook), HookReply(verdict, entry.text, since)
            if hook is not None and hook.when is When.BEFORE_BATCH:
                self._of_batches[hook] = reply
            elif hook is not None:
                for node in (*entry.nodes, *(others if entry.more == len(others) else ())):
                    self._of_nodes[HookCall(hook, str(cr.published.get("revision", "")), node)] = reply

    def __getitem__(self, call: HookCall) -> HookReply:
        return self._of_batches.get(call.hook) or self._of_nodes[call]

    def __iter__(self) -> Iterator[HookCall]:
        return iter(self._of_nodes)

    def __len__(self) -> int:
        return len(self._of_nodes)


def _waiting_nodes(status: Mapping[str, Any]) -> list[str]:
    nodes = status.get("nodeStatus")
    return [node for node, its in nodes.items() if its == Status.WAITING] if isinstance(nodes, Mapping) else []
