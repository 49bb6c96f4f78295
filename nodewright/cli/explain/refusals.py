"""Finds the operator's writes that the API server rejected (CLI-10, JOB-15a, ROL-20a).

They are read from Kubernetes events, because the cluster has no other record of them.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

import msgspec

from controller_runtime.transport import Absent, Forbidden
from nodewright.cli.cluster.session import Session
from nodewright.model.reason import Code, Reason
from nodewright.operator.caches import api_resources as resources

NAMESPACE: Final = "default"
"""The namespace that stores the events of cluster-scoped objects."""
FRESH_SECONDS: Final = 900.0
"""Older events are ignored. A rejected write is retried, and reported again, at least every ten minutes."""
_CODES: Final[Mapping[str, Code]] = {
    Code.JOB_REFUSED.value: Code.JOB_REFUSED,
    Code.NOT_WRITTEN.value: Code.WRITE_FAILED,
    Code.AUTO_TAINT.value: Code.AUTO_TAINT,
}
_SELECTORS: Final = (
    "regarding.kind=NodeWright,regarding.name={cr},type=Warning",
    f"regarding.kind=Node,reason={Code.AUTO_TAINT.value},type=Warning",
)
"""Field selectors for the NodeWright's events, and for events about new nodes that could not be tainted (RTR-3)."""


class _Meta(msgspec.Struct, frozen=True, rename="camel"):
    creation_timestamp: str | None = None


class _Series(msgspec.Struct, frozen=True, rename="camel"):
    last_observed_time: str | None = None


class _Regarding(msgspec.Struct, frozen=True):
    kind: str = ""
    name: str = ""


class _Event(msgspec.Struct, frozen=True, rename="camel"):
    metadata: _Meta = _Meta()
    event_time: str | None = None
    reason: str = ""
    note: str = ""
    series: _Series | None = None
    regarding: _Regarding = _Regarding()
    related: _Regarding | None = None

    @property
    def said(self) -> str | None:
        """When the event last occurred."""
        return (self.series and self.series.last_observed_time) or self.event_time or self.metadata.creation_timestamp

    @property
    def node(self) -> str | None:
        """The name of the node that the event is about, if any."""
        about = self.related or self.regarding
        return about.name if about.kind == "Node" else _node_in_earlier_operators_note(self.note)


def _node_in_earlier_operators_note(note: str) -> str | None:
    """Return the node of an event without `related`. Earlier releases named it only in the note."""
    match = re.search(r"\(node (\S+)\)$", note) or re.match(r"node (\S+) could not be written", note)
    return match[1] if match else None


@dataclass(frozen=True, slots=True)
class Told:
    """The operator's writes that the API server recently rejected, by node."""

    by_node: Mapping[str, Reason] = field(default_factory=dict)

    def of(self, node: str) -> Reason | None:
        """Return the rejected write that blocks this node, or None."""
        return self.by_node.get(node)


NOTHING: Final = Told()


async def refusals(session: Session, cr: str, now: float) -> Told:
    """Return the operator's recently rejected writes, by node. The result is empty if events cannot be read."""
    found: dict[str, tuple[float, Reason]] = {}
    try:
        events = [
            event
            for selector in _SELECTORS
            for event in await session.list(
                resources.EVENT, _Event, namespace=NAMESPACE, field_selector=selector.format(cr=cr)
            )
        ]
    except (Forbidden, Absent):
        return NOTHING
    for event in events:
        code, at = _CODES.get(event.reason), _seconds(event.said)
        node = event.node
        if code is None or node is None or now - at > FRESH_SECONDS or found.get(node, (0.0, None))[0] > at:
            continue
        text = event.note.removesuffix(f" (node {node})")
        release = "you fix the problem that the API server reports; the operator retries automatically"
        found[node] = (at, Reason(code, text, release, _seconds(event.event_time) or at))
    return Told({node: reason for node, (_, reason) in found.items()})


def _seconds(text: str | None) -> float:
    try:
        return datetime.fromisoformat(text).timestamp() if text else 0.0
    except ValueError:
        return 0.0
