"""Builds the request bodies that create an `events.k8s.io/v1` Event and update its count of repeats."""

from __future__ import annotations

import secrets
from typing import Any, Literal

import msgspec

from controller_runtime.transport import Resource

EVENTS = Resource("events.k8s.io", "v1", "events", "Event", namespaced=True)
NOTE_BYTES = 1024
"""The API server rejects longer notes."""
_WORD_BYTES = 128
"""The API server rejects longer reasons, actions and instance names."""
_NAME_LENGTH = 253
_HEX_BYTES = 8

EventType = Literal["Normal", "Warning"]


class ObjectReference(msgspec.Struct, frozen=True, kw_only=True):
    """The object an event is about."""

    api_version: str
    kind: str
    name: str
    namespace: str = ""
    """Empty for a cluster-scoped object. Its events go to the recorder's `namespace_of_cluster_scoped`."""
    uid: str = ""
    resource_version: str = ""

    def to_json(self) -> dict[str, str]:
        """Return the reference in the API's JSON form, without empty fields."""
        fields = {
            "apiVersion": self.api_version,
            "kind": self.kind,
            "name": self.name,
            "namespace": self.namespace,
            "uid": self.uid,
            "resourceVersion": self.resource_version,
        }
        return {key: value for key, value in fields.items() if value}


class EventKey(msgspec.Struct, frozen=True):
    """The fields that decide whether an event is a repeat of another. Repeats are counted in one Event series.

    Two events are repeats if they have the same object, type, reason and `subject`. For events without a subject, the
    action is compared instead.
    """

    regarding: tuple[str, str, str, str]
    type: EventType
    reason: str
    action: str | None
    subject: str | None = None

    @classmethod
    def of(cls, event: Event) -> EventKey:
        """Return the `EventKey` of an event. It includes the UID of the event's object, but not its resourceVersion."""
        about = event.regarding
        action = event.action if event.subject is None else None
        return cls(
            (about.kind, about.namespace, about.name, about.uid), event.type, event.reason, action, event.subject
        )


class Event(msgspec.Struct, frozen=True, kw_only=True):
    """The details of one event, as passed to `EventRecorder.event`."""

    regarding: ObjectReference
    related: ObjectReference | None = None
    type: EventType
    reason: str
    action: str
    note: str
    subject: str | None = None
    """An optional topic, such as a node's name. If set, it is compared instead of the action to recognize repeats."""


def event_name(object_name: str) -> str:
    """Return a unique name for an Event: `<object name>.<random hex>`.

    The object's name is truncated if necessary, so that the result is a valid name.
    """
    suffix = "." + secrets.token_hex(_HEX_BYTES)
    return object_name.lower().replace("_", "-")[: _NAME_LENGTH - len(suffix)].rstrip("-.") + suffix


def event_body(
    event: Event, *, name: str, namespace: str, time: str, reporting_controller: str, reporting_instance: str
) -> dict[str, Any]:
    """Return the request body that creates the Event. Fields that the API marks as deprecated are omitted."""
    body: dict[str, Any] = {
        "apiVersion": EVENTS.api_version,
        "kind": EVENTS.kind,
        "metadata": {"name": name, "namespace": namespace},
        "eventTime": time,
        "reportingController": reporting_controller,
        "reportingInstance": clipped(reporting_instance, _WORD_BYTES),
        "action": clipped(event.action, _WORD_BYTES),
        "reason": clipped(event.reason, _WORD_BYTES),
        "type": event.type,
        "regarding": event.regarding.to_json(),
        "note": clipped(event.note, NOTE_BYTES),
    }
    if event.related is not None:
        body["related"] = event.related.to_json()
    return body


def series_patch(*, count: int, time: str) -> dict[str, Any]:
    """Return the merge patch that updates how often an Event has repeated. `count` is at least 2.

    No other field of an existing Event may change.
    """
    return {"series": {"count": count, "lastObservedTime": time}}


def clipped(text: str, limit: int) -> str:
    """Truncate `text` to at most `limit` bytes of valid UTF-8. A truncated text ends in an ellipsis."""
    encoded = text.encode("utf-8", errors="replace")
    if len(encoded) <= limit:
        return encoded.decode("utf-8")
    return encoded[: limit - 3].decode("utf-8", errors="ignore") + "…"
