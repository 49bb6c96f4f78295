"""Records a plan's events as `events.k8s.io/v1` Events (OBS-6). Recording never fails or delays a reconcile."""

from typing import Final, Protocol

from controller_runtime.events import EventRecorder, ObjectReference
from nodewright.api import keys
from nodewright.model.node_plan import Event, EventType
from nodewright.model.objects import Node
from nodewright.model.snapshot import CR
from nodewright.operator.caches.informers import Stores

CONTROLLER: Final = "nodewright.nvidia.com/operator"


class EventSink(Protocol):
    """Receives events. It never raises or blocks."""

    def on_node(self, node: Node, event: Event) -> None:
        """Record an event that accompanies a node's writes."""

    def on_cr(self, cr: CR, event: Event) -> None:
        """Record an event about a NodeWright, or about the node that the event names."""


class PlanEvents:
    """An `EventSink` that forwards to the event recorder."""

    def __init__(self, recorder: EventRecorder, stores: Stores) -> None:
        self._recorder = recorder
        self._stores = stores

    def on_node(self, node: Node, event: Event) -> None:
        """Record an event on the node."""
        self._record(_node_reference(node.metadata.name, node.metadata.uid), event)

    def on_cr(self, cr: CR, event: Event) -> None:
        """Record an event on the NodeWright, or on the node that the event names."""
        if event.node is not None:
            node = self._stores.nodes.get(event.node)
            uid = node.metadata.uid if node is not None else ""
            self._record(_node_reference(event.node, uid), event)
            return
        about = ObjectReference(
            api_version=keys.API_VERSION, kind=keys.NODEWRIGHT_KIND, name=cr.name, namespace="", uid=cr.meta.uid
        )
        self._record(about, event)

    def _record(self, about: ObjectReference, event: Event) -> None:
        self._recorder.event(
            about,
            type="Warning" if event.type is EventType.WARNING else "Normal",
            reason=event.reason,
            action=event.action,
            note=event.note,
            related=None if event.related_node is None else _node_reference(event.related_node, ""),
            subject=event.note if event.series is None else event.series,
        )


def _node_reference(name: str, uid: str) -> ObjectReference:
    return ObjectReference(api_version="v1", kind="Node", name=name, namespace="", uid=uid)
