"""Converts `metadata.managedFields` to and from field sets."""

from dataclasses import dataclass
from typing import Final, TypeAlias

from controller_runtime.schema.values import JsonObject, go_quoted
from controller_runtime.testing.api_server.objects.field_sets import FieldSet, from_fields_v1, to_fields_v1

_OPERATIONS: Final = ("Apply", "Update")


@dataclass(frozen=True, kw_only=True, order=True)
class Writer:
    """The key that identifies an entry of `managedFields`.

    It includes the API version for Update, but not for Apply.
    """

    operation: str
    name: str
    version: str = ""
    subresource: str = ""

    def __str__(self) -> str:
        text = go_quoted(self.name)
        if self.subresource:
            text += f" with subresource {go_quoted(self.subresource)}"
        return f"{text} using {self.version}" if self.operation == "Update" else text


@dataclass(frozen=True, kw_only=True)
class Entry:
    """One entry of `managedFields`: the owned fields, the API version, and the time (RFC 3339, or empty)."""

    fields: FieldSet
    version: str
    time: str = ""


Record: TypeAlias = dict[Writer, Entry]
"""The managed fields of one object, by writer."""


def writer_of(operation: str, name: str, version: str, subresource: str) -> Writer:
    """Return the `Writer` key for an `Apply` or `Update` operation. An empty manager name becomes `unknown`."""
    return Writer(
        operation=operation,
        name=name or "unknown",
        version=version if operation == "Update" else "",
        subresource=subresource,
    )


def read_record(entries: object) -> Record:
    """Parse `metadata.managedFields`. Invalid input gives an empty record, as on the real server."""
    record: Record = {}
    if not isinstance(entries, list):
        return record
    for entry in entries:
        operation, version = entry.get("operation"), entry.get("apiVersion", "")
        if operation not in _OPERATIONS or not version or entry.get("fieldsType") != "FieldsV1":
            return {}
        manager = writer_of(operation, entry.get("manager", ""), version, entry.get("subresource", ""))
        fields = from_fields_v1(entry.get("fieldsV1") or {})
        record[manager] = Entry(fields=fields, version=version, time=entry.get("time") or "")
    return record


def written_record(record: Record) -> list[JsonObject]:
    """Encode a `Record` as `metadata.managedFields`. Apply entries come first, then entries sort by time and name."""

    def order(manager: Writer) -> tuple[str, ...]:
        entry = record[manager]
        return manager.operation, entry.time, manager.name, entry.version, manager.subresource

    entries = []
    for manager in sorted(record, key=order):
        entry = record[manager]
        written: JsonObject = {"manager": manager.name, "operation": manager.operation, "apiVersion": entry.version}
        if entry.time:
            written["time"] = entry.time
        written |= {"fieldsType": "FieldsV1", "fieldsV1": to_fields_v1(entry.fields)}
        if manager.subresource:
            written["subresource"] = manager.subresource
        entries.append(written)
    return entries
