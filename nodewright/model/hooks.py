"""Hook calls and their responses. A reconcile requests a call, and a later reconcile sees the response (HOK-4)."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from nodewright.api.hooks import Hook


class Verdict(StrEnum):
    """The result of a hook call (HOK-2). `UNKNOWN` never lets a node proceed."""

    ALLOWED = "allowed"
    DENIED = "denied"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class HookCall:
    """One request to a hook. Calls that compare equal share one response and send the same request `id`."""

    hook: Hook
    revision: str
    node: str = ""
    """The node's name. It is empty for a `BeforeBatch` hook."""
    occasion: str = ""
    """Distinguishes calls that are otherwise equal.

    For `BeforeBatch` it identifies the batch. For `Health` it is the time at which the checks started.
    """
    batch: int = field(default=0, compare=False)
    compartment: str = field(default="", compare=False)


@dataclass(frozen=True, slots=True)
class HookReply:
    """The latest result of a call. `text` is one printable line of at most 1 KiB, without URL or token."""

    verdict: Verdict
    text: str = ""
    since: float = 0.0
    """When the call last changed to this verdict, in seconds since the epoch."""


HookReplies = Mapping[HookCall, HookReply]
"""The responses of one NodeWright's hooks. A call without an entry has no response yet."""


def reply_to(replies: HookReplies | None, call: HookCall) -> HookReply | None:
    """Return the response, or None if there is none yet. If `replies` is None, every call is allowed (HOK-8)."""
    return HookReply(Verdict.ALLOWED) if replies is None else replies.get(call)


def refusal_text(call: HookCall, reply: HookReply) -> str:
    """Describe a denial, or a call that returned no decision. `hook_summary` reads this wording."""
    hook = call.hook
    if reply.verdict is Verdict.DENIED:
        return f"hook {hook.name} denied {'the node' if call.node else f'batch {call.batch}'}: {reply.text}"
    return f"hook {hook.name} got no decision from endpoint {hook.endpoint}: {reply.text}"
