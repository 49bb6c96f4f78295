"""Builds the request for a notification: a CloudEvent, or a message for Slack, Microsoft Teams or Discord (HOK-6)."""

import html
import re
from typing import Final

from nodewright.api import keys
from nodewright.api.hooks import Hook
from nodewright.model.texts import shorten
from nodewright.model.times import rfc3339
from nodewright.operator.hooks.client import Message
from nodewright.operator.hooks.endpoints import Format
from nodewright.operator.hooks.notices import Kind, Notice
from nodewright.operator.hooks.replies import printable

_DISCORD_LIMIT: Final = 2000
_SUPPRESS_EMBEDS: Final = 4


def message_for(name: str, hook: Hook, notice: Notice, form: Format, *, event_id: str, time: float) -> Message | None:
    """Return the request, or None if the format skips this notice: chats get no `node.completed` messages."""
    if form is Format.CLOUDEVENTS:
        event = _cloud_event(name, notice, event_id, time)
        return Message(name, hook, event, notice.node, "application/cloudevents+json")
    if notice.kind is Kind.NODE_COMPLETED:
        return None
    line = printable(f"NodeWright {name}: {notice.message}")
    body_of = {Format.SLACK: _slack, Format.TEAMS: _teams, Format.DISCORD: _discord}[form]
    return Message(name, hook, body_of(line), notice.node)


def _slack(line: str) -> dict[str, object]:
    """`<`, `>` and `&` are escaped, because Slack reads them as mentions and links."""
    return {"text": html.escape(line, quote=False), "mrkdwn": False}


def _discord(line: str) -> dict[str, object]:
    """Discord always reads Markdown, so that is escaped. Mentions and previews of links are turned off."""
    content = shorten(re.sub(r"[\\*_~`|<\[\]]", r"\\\g<0>", line), _DISCORD_LIMIT)
    return {"content": content, "allowed_mentions": {"parse": []}, "flags": _SUPPRESS_EMBEDS}


def _teams(line: str) -> dict[str, object]:
    """An Adaptive Card. Unlike a TextBlock, a TextRun is not read as Markdown."""
    card = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "body": [{"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": line}]}],
    }
    attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "content": card}
    return {"type": "message", "attachments": [attachment]}


def _cloud_event(name: str, notice: Notice, event_id: str, time: float) -> dict[str, object]:
    """A CloudEvent 1.0 in the structured JSON format."""
    return {
        "specversion": "1.0",
        "id": event_id,
        "source": f"/apis/{keys.GROUP}/{keys.VERSION}/{keys.NODEWRIGHT_PLURAL}/{name}",
        "type": f"com.nvidia.nodewright.{notice.kind}",
        "subject": notice.node or name,
        "time": rfc3339(time),
        "datacontenttype": "application/json",
        "data": {
            "id": event_id,
            "nodewright": name,
            "revision": notice.revision,
            "batch": notice.batch,
            "node": notice.node,
            "compartment": notice.compartment,
            "reason": notice.reason,
            "message": printable(notice.message),
        },
    }
