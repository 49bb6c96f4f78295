"""Converts Events between core/v1, in which they are stored, and events.k8s.io/v1."""

from __future__ import annotations

from controller_runtime.testing.api_server.values import Object

_NAMES = {
    "note": "message",
    "regarding": "involvedObject",
    "reportingController": "reportingComponent",
    "deprecatedSource": "source",
    "deprecatedFirstTimestamp": "firstTimestamp",
    "deprecatedLastTimestamp": "lastTimestamp",
    "deprecatedCount": "count",
}
_REPORTING = ("reportingComponent", "reportingInstance")
_BACK = {core: new for new, core in _NAMES.items()}
ALWAYS: Object = {
    "source": {},
    "firstTimestamp": None,
    "lastTimestamp": None,
    "eventTime": None,
    "reportingComponent": "",
    "reportingInstance": "",
}
"""The Event fields that a real API server always includes, even if they are empty."""


def to_core(item: Object) -> Object:
    """Convert an Event from events.k8s.io/v1 to core/v1."""
    core = {_NAMES.get(name, name): value for name, value in item.items()}
    return {**ALWAYS, **core}


def to_new(item: Object) -> Object:
    """Convert an Event from core/v1 to events.k8s.io/v1."""
    kept = {name: value for name, value in item.items() if value != "" or name not in _REPORTING}
    return {_BACK.get(name, name): value for name, value in kept.items()}
