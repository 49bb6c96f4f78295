"""Implements server-side apply, and maintains `metadata.managedFields` for all writes.

The steps are those of Kubernetes: merge the applied object into the live one, remove the fields that this manager no
longer applies and no other manager owns, then find whose fields changed. `typed_objects.py` walks the objects according
to `merge_schema.py`, and `last_applied.py` adds the special case of the manager `kubectl`. Field sets are not converted
between API versions.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Final

from controller_runtime.testing.api_server.objects.field_sets import (
    FieldPath,
    FieldSet,
    field_element,
    in_report_order,
    path_text,
)
from controller_runtime.testing.api_server.objects.managed_fields import (
    Entry,
    Record,
    Writer,
    read_record,
    writer_of,
    written_record,
)
from controller_runtime.testing.api_server.objects.merge_schema import MergeSchema
from controller_runtime.testing.api_server.objects.typed_objects import (
    Comparison,
    TypedObjectError,
    check,
    compare,
    fields_of,
    merge,
    remove,
    with_named,
)
from controller_runtime.testing.api_server.objects.values import JsonObject, JsonValue, copied, same

MOST_UPDATERS: Final = 10
"""The maximum number of Update entries in `managedFields`. The oldest are merged into `ancient-changes`."""
_ANCIENT: Final = "ancient-changes"
_BEFORE_FIRST_APPLY: Final = "before-first-apply"
_SELF: Final = "current-operation"
_SERVERS_OWN: Final = (
    "clusterName",
    "creationTimestamp",
    "generation",
    "managedFields",
    "name",
    "namespace",
    "resourceVersion",
    "selfLink",
    "uid",
)
_UNOWNED: Final[FieldSet] = frozenset(
    {("f:apiVersion",), ("f:kind",), ("f:metadata",), *(("f:metadata", field_element(name)) for name in _SERVERS_OWN)}
)
"""The fields that no manager owns."""


class ApplyError(Exception):
    """An apply failed for a reason other than a field conflict. `status` and `message` match the real server's."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status
        self.message = message


@dataclass(frozen=True)
class Conflict:
    """A field that another manager owns. The manager is formatted as in Kubernetes' messages."""

    manager: str
    field: str
    path: FieldPath = ()

    @property
    def message(self) -> str:
        """The message of the `Status` cause, whose reason is FieldManagerConflict."""
        return f"conflict with {self.manager}"


class ApplyConflict(Exception):  # noqa: N818 - named after what Kubernetes calls it
    """The apply changes fields of other managers and is not forced: 409, reason Conflict."""

    status = 409

    def __init__(self, conflicts: list[Conflict]) -> None:
        self.conflicts = conflicts
        if len(conflicts) == 1:
            text = f"Apply failed with 1 conflict: {conflicts[0].message}: {conflicts[0].field}"
        else:
            lines = []
            for manager in sorted({conflict.manager for conflict in conflicts}):
                lines.append(f"conflicts with {manager}:")
                lines += [f"- {conflict.field}" for conflict in conflicts if conflict.manager == manager]
            text = f"Apply failed with {len(conflicts)} conflicts: " + "\n".join(lines)
        super().__init__(text)
        self.message = text

    @property
    def managers(self) -> list[str]:
        """The managers that own the fields, formatted as in Kubernetes' messages."""
        return sorted({conflict.manager for conflict in self.conflicts})

    @property
    def fields(self) -> list[str]:
        """The conflicting fields."""
        return [conflict.field for conflict in self.conflicts]


# --- what both writes need ------------------------------------------------------------------------------------------


def _without_record(obj: JsonObject) -> JsonObject:
    metadata = obj.get("metadata")
    if not isinstance(metadata, dict) or "managedFields" not in metadata:
        return obj
    return {**obj, "metadata": {name: item for name, item in metadata.items() if name != "managedFields"}}


def _with_record(obj: JsonObject, record: Record) -> JsonObject:
    bare = copied(_without_record(obj))
    if record:
        bare.setdefault("metadata", {})["managedFields"] = written_record(record)
    return bare  # type: ignore[no-any-return]


def _metadata(obj: JsonObject | None) -> Mapping[str, object]:
    metadata = (obj or {}).get("metadata")
    return metadata if isinstance(metadata, dict) else {}


def _time_text(now: datetime) -> str:
    return now.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


# --- what a write does to the record ---------------------------------------------------------------------------------


@dataclass(frozen=True, kw_only=True)
class _Write:
    """The context that all steps of one write share."""

    schema: MergeSchema
    subresource: str
    reset: frozenset[str] = field(default_factory=frozenset)

    def owned(self, fields: set[FieldPath] | FieldSet) -> FieldSet:
        """Return `fields` without those that this write cannot change, and that its manager therefore cannot own."""
        if not self.reset:
            return frozenset(fields)
        return frozenset(path for path in fields if path[0] not in self.reset)

    def changes(self, before: JsonObject, after: JsonObject) -> Comparison:
        found = compare(before, after, self.schema)
        return Comparison(
            removed=set(self.owned(found.removed)),
            modified=set(self.owned(found.modified)),
            added=set(self.owned(found.added)),
        )


def _write(schema: MergeSchema, subresource: str) -> _Write:
    reset = frozenset(map(field_element, schema.resets.get(subresource, ())))
    return _Write(schema=schema, subresource=subresource, reset=reset)


def _settle(record: Record, writer: Writer, changes: Comparison, *, force: bool) -> None:
    """Take the ownership of changed and deleted fields away from all other managers.

    Without `force`, raise `ApplyConflict` instead if another manager owns a changed field.
    """
    changed = changes.modified | changes.added
    conflicts = {other: entry.fields & changed for other, entry in record.items() if other != writer}
    if not force and any(conflicts.values()):
        raise ApplyConflict(
            [
                Conflict(str(other), path_text(path), path)
                for other in sorted(conflicts, key=str)
                for path in in_report_order(conflicts[other])
            ]
        )
    gone = changed | changes.removed
    for other in conflicts:
        left = record[other].fields - gone
        if left:
            record[other] = replace(record[other], fields=left)
        else:
            del record[other]


def _record_update(
    record: Record, before: JsonObject, after: JsonObject, writer: Writer, version: str, write: _Write, time: str
) -> None:
    changes = write.changes(before, after)
    itself = Writer(operation="Update", name=_SELF)
    _settle(record, itself, changes, force=True)
    fields = frozenset(changes.modified | changes.added) - _UNOWNED
    if fields:
        if writer in record:
            fields |= record[writer].fields
        record[writer] = Entry(fields=fields, version=version, time=time)


def _fold_ancient(record: Record) -> None:
    updaters = sorted(
        (manager for manager in record if manager.operation == "Update"),
        key=lambda manager: (record[manager].time, manager),
    )
    excess = len(updaters) - MOST_UPDATERS
    first: dict[str, Writer] = {}
    for manager in updaters:
        if excess <= 0:
            return
        entry = record[manager]
        if entry.version not in first:
            first[entry.version] = manager
            continue
        bucket = writer_of("Update", _ANCIENT, entry.version, "")
        if bucket not in record:
            record[bucket] = record.pop(first[entry.version])
        record[bucket] = replace(entry, fields=entry.fields | record[bucket].fields)
        if manager != bucket:
            del record[manager]
        excess -= 1


def update_managers(
    before: JsonObject | None,
    after: JsonObject,
    *,
    manager: str,
    operation: str = "Update",
    subresource: str = "",
    api_version: str,
    schema: MergeSchema,
    now: datetime,
) -> JsonObject:
    """Return `after` with `managedFields` updated for a create, update or patch by this manager.

    `before` is None for a create. If the request has its own `managedFields` and is not for a subresource, the update
    starts from those entries. Otherwise it starts from the live entries. Sending `[{}]` clears the managed fields of an
    existing object until the next apply. The manager's `time` changes only if the manager gains a field.

    Raises ValueError for an operation other than Update, since `apply` does its own tracking.
    """
    if operation != "Update":
        raise ValueError(f"update_managers records updates, not {operation!r}; apply() records its own.")
    live = before or {}
    given = None if subresource else _metadata(after).get("managedFields")
    if given == [{}] and _metadata(live).get("uid"):
        return _with_record(after, {})
    record = read_record(given) or read_record(_metadata(live).get("managedFields"))
    if not record and _metadata(live).get("uid"):
        return _with_record(after, {})
    writer = writer_of("Update", manager, api_version, subresource)
    bare, write = _without_record(live), _write(schema, subresource)
    try:
        _record_update(record, bare, _without_record(after), writer, api_version, write, _time_text(now))
    except TypedObjectError:
        return _with_record(after, {})  # like the real server, drop the managed fields rather than the write
    _fold_ancient(record)
    return _with_record(after, record)


# --- apply -----------------------------------------------------------------------------------------------------------


def apply(
    live: JsonObject | None,
    applied: JsonObject,
    *,
    manager: str,
    force: bool,
    schema: MergeSchema,
    now: datetime,
    subresource: str = "",
    api_version: str,
) -> JsonObject:
    """Return the result of applying `applied` to `live` (None for a create). The caller sets defaults.

    Server-set metadata is kept from `live`, except an applied `resourceVersion` or `uid`, which the caller checks as a
    precondition. As on a real server, a map or list in a custom resource becomes null when it loses its last entry.
    Validation rejects that null unless the field is nullable or has a default. If only the managed fields change, the
    manager's existing entry keeps its timestamp, and a new entry gets no timestamp. Raises `ApplyConflict` unless
    forced, and `ApplyError` for an invalid object.
    """
    if _metadata(applied).get("managedFields") is not None:
        raise ApplyError(400, "metadata.managedFields must be nil")
    problems = list(check(applied, schema))
    if problems:
        raise ApplyError(500, _untypable(applied, problems))
    write, time = _write(schema, subresource), _time_text(now)
    base = _without_record(live or {})
    record = read_record(_metadata(live).get("managedFields"))
    if not record and live is not None:
        earlier = writer_of("Update", _BEFORE_FIRST_APPLY, api_version, subresource)
        _record_update(record, {}, base, earlier, api_version, write, time)
    applier = writer_of("Apply", manager, api_version, subresource)
    last = record.get(applier)
    record[applier] = Entry(
        fields=write.owned(fields_of(applied, schema)), version=api_version, time=last.time if last else ""
    )
    merged = _pruned(_kept_metadata(base, merge(base, applied, schema)), record, last, schema)
    if not schema.keeps_nulls:
        merged = _without_nulls(merged)
    elif isinstance(merged.get("metadata"), dict):
        merged["metadata"] = _without_nulls(merged["metadata"])
    _settle(record, applier, write.changes(base, merged), force=force)
    owned = record[applier].fields - _UNOWNED
    if not owned:
        del record[applier]
    else:
        changed = not same(base, merged)
        record[applier] = replace(record[applier], fields=owned, time=time if changed else record[applier].time)
    return _with_record(merged, record)


def _untypable(applied: JsonObject, problems: list[str]) -> str:
    metadata = _metadata(applied)
    group, _, version = str(applied.get("apiVersion", "")).rpartition("/")
    where = f"{metadata.get('namespace', '')}/{metadata.get('name', '')}"
    kind = f"{group}/{version}, Kind={applied.get('kind', '')}"
    what = problems[0] if len(problems) == 1 else "errors:\n" + "\n".join(f"  {problem}" for problem in problems)
    return f"failed to create typed patch object ({where}; {kind}): {what}"


def _kept_metadata(live: JsonObject, merged: JsonObject) -> JsonObject:
    """Restore server-set metadata that the applied object set to null, as generated manifests do."""
    metadata = merged.get("metadata")
    if isinstance(metadata, dict):
        was = _metadata(live)
        for name in _SERVERS_OWN:
            if name in metadata and metadata[name] is None:
                del metadata[name]
                if name in was:
                    metadata[name] = was[name]
    return merged


def _without_nulls(value: JsonValue) -> JsonValue:
    """Drop nulls, as decoding into a Go type does."""
    if isinstance(value, dict):
        return {name: _without_nulls(item) for name, item in value.items() if item is not None}
    if isinstance(value, list):
        return [_without_nulls(item) for item in value]
    return value


def _pruned(merged: JsonObject, record: Record, last: Entry | None, schema: MergeSchema) -> JsonObject:
    """Remove the fields that this manager applied last time, does not apply now, and no other manager owns."""
    if last is None or not last.fields:
        return merged
    lasting = with_named(last.fields, schema)
    pruned = remove(merged, lasting, schema)
    everything = with_named(fields_of(merged, schema), schema)
    managed = with_named(frozenset().union(*(entry.fields for entry in record.values())), schema)
    left = with_named(fields_of(pruned, schema), schema)
    pruned = remove(merged, everything - (left | managed), schema)
    left = with_named(fields_of(pruned, schema), schema)
    result: JsonObject = remove(merged, (everything - left) & lasting, schema)
    return result
