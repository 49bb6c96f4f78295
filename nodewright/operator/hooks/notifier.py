"""Delivers notifications as CloudEvents or Slack messages, with retries. Rollouts never wait for delivery (HOK-6)."""

import html
import logging
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from anyio.abc import TaskGroup
from prometheus_client import CollectorRegistry, Counter

from controller_runtime.clock import Clock
from nodewright.api import keys
from nodewright.api.hooks import Hook, When
from nodewright.model.hooks import HookReply, Verdict
from nodewright.model.snapshot import CR
from nodewright.model.times import rfc3339
from nodewright.operator.hooks.callers import stable_id
from nodewright.operator.hooks.client import HookClient, Message
from nodewright.operator.hooks.endpoints import EndpointError, Format
from nodewright.operator.hooks.notices import Kind, Notice, Progress
from nodewright.operator.hooks.replies import printable

_log = logging.getLogger(__name__)
RETRY_SECONDS: Final = 600.0
MOST_QUEUED: Final = 10_000
"""The queue limit of each hook. Beyond it, the oldest notification is dropped."""
_TRIES_IN_ORDER: Final = 5
"""After this many tries a notification moves to the back of the queue, so that it cannot block the others."""


@dataclass(slots=True)
class _Queued:
    notice: Notice
    id: str
    time: float
    tries: int = 0


class Notifier:
    """Queues notifications separately for each `Notify` hook, and sends each hook's notifications in order."""

    def __init__(self, client: HookClient, *, clock: Clock, registry: CollectorRegistry) -> None:
        self._client = client
        self._clock = clock
        self._progress: dict[str, tuple[str, Progress]] = {}
        self._queues: dict[tuple[str, Hook], deque[_Queued]] = {}
        self._dropped = Counter(
            "nodewright_hook_notifications_dropped_total",
            "Notifications that were dropped without being delivered.",
            ("endpoint",),
            registry=registry,
        )

    def follow(self, cr: CR) -> None:
        """Start tracking the NodeWright's status if it has a `Notify` hook, and stop tracking if it has none.

        The first notifications describe the changes since the stored status.
        """
        if not _notify_hooks(cr):
            self.forget(cr.name)
        elif cr.name not in self._progress or self._progress[cr.name][0] != cr.meta.uid:
            self._progress[cr.name] = (cr.meta.uid, Progress(cr.published))

    def forget(self, name: str) -> None:
        """Stop tracking a NodeWright. Notifications that are already queued are still sent."""
        self._progress.pop(name, None)

    def observe(self, cr: CR, status: Mapping[str, Any], group: TaskGroup) -> None:
        """Queue a notification for each change that this status shows."""
        if cr.name not in self._progress:
            return
        now = self._clock.now().timestamp()
        for notice in self._progress[cr.name][1].advance(status):
            event_id = stable_id(cr.meta.uid, notice, now)
            for hook in _notify_hooks(cr):
                if (cr.name, hook) not in self._queues:
                    group.start_soon(self._deliver, cr.name, hook, name="notifications")
                queue = self._queues.setdefault((cr.name, hook), deque(maxlen=MOST_QUEUED))
                if len(queue) == MOST_QUEUED:
                    self._dropped.labels(hook.endpoint).inc()
                queue.append(_Queued(notice, event_id, now))

    async def _deliver(self, name: str, hook: Hook) -> None:
        queue, pause = self._queues[name, hook], 0.0
        try:
            while queue:
                queued = queue.popleft()
                if self._clock.now().timestamp() - queued.time > RETRY_SECONDS:
                    self._dropped.labels(hook.endpoint).inc()
                    continue
                reply = await self._send(name, hook, queued)
                if reply is None:
                    continue
                if reply.verdict is Verdict.ALLOWED:
                    pause = 0.0
                    continue
                if not pause:
                    text = "hook %r cannot notify endpoint %r; retrying for up to ten minutes: %s"
                    _log.warning(text, hook.name, hook.endpoint, reply.text, extra={"cr": name})
                self._put_back(hook, queue, queued)
                pause = min(2 * pause or 1.0, hook.interval_seconds)
                await self._clock.sleep(pause)
        finally:
            del self._queues[name, hook]

    def _put_back(self, hook: Hook, queue: deque[_Queued], queued: _Queued) -> None:
        queued.tries += 1
        if len(queue) == MOST_QUEUED:
            self._dropped.labels(hook.endpoint).inc()
        elif queued.tries < _TRIES_IN_ORDER:
            queue.appendleft(queued)
        else:
            queue.append(queued)

    async def _send(self, name: str, hook: Hook, queued: _Queued) -> HookReply | None:
        """Send one notification. Return None if it is skipped: Slack endpoints get no `node.completed` messages."""
        try:
            is_chat = self._client.endpoints.get(hook.endpoint).format is Format.SLACK
        except EndpointError:
            is_chat = False  # the call reports the error
        if is_chat and queued.notice.kind is Kind.NODE_COMPLETED:
            return None
        async with self._client.turn(hook):
            return await self._client.send((_chat_line if is_chat else _cloud_event)(name, hook, queued))


def _notify_hooks(cr: CR) -> list[Hook]:
    if cr.spec is None or cr.meta.deletion_timestamp:
        return []
    return [hook for hook in cr.spec.hooks if hook.when is When.NOTIFY and hook.query is None]


def _chat_line(name: str, hook: Hook, queued: _Queued) -> Message:
    """Build a Slack message. `<`, `>` and `&` are escaped, because Slack reads them as mentions and links."""
    text = html.escape(printable(f"NodeWright {name}: {queued.notice.message}"), quote=False)
    return Message(name, hook, {"text": text, "mrkdwn": False}, queued.notice.node)


def _cloud_event(name: str, hook: Hook, queued: _Queued) -> Message:
    """A CloudEvent 1.0 in the structured JSON format."""
    notice = queued.notice
    event = {
        "specversion": "1.0",
        "id": queued.id,
        "source": f"/apis/{keys.GROUP}/{keys.VERSION}/{keys.NODEWRIGHT_PLURAL}/{name}",
        "type": f"com.nvidia.nodewright.{notice.kind}",
        "subject": notice.node or name,
        "time": rfc3339(queued.time),
        "datacontenttype": "application/json",
        "data": {
            "id": queued.id,
            "nodewright": name,
            "revision": notice.revision,
            "batch": notice.batch,
            "node": notice.node,
            "compartment": notice.compartment,
            "reason": notice.reason,
            "message": printable(notice.message),
        },
    }
    return Message(name, hook, event, notice.node, "application/cloudevents+json")
