"""Implements server-side apply, and maintains `metadata.managedFields` for all writes.

An apply has the same three steps as in Kubernetes. First, the applied object is merged into the live object. Second,
fields that the field manager no longer applies are removed, unless another manager owns them. Third, the changed fields
are compared with the fields that other managers own.

`typed_objects.py` walks the objects according to `merge_schema.py`, and `last_applied.py` adds the special case of the
manager `kubectl`. Field sets are not converted between API versions.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Final

from controller_runtime.schema.values import JsonObject, JsonValue, copied, same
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

MOST_UPDATERS: Final = 10
"""The maximum number of Update entries in `managedFields`.

Above this number, the oldest entries are merged into one entry whose manager is `ancient-changes`.
"""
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
"""The fields that a field manager can never own."""


class ApplyError(Exception):
    """An apply failed for a reason other than a field conflict. `status` and `message` match the real server's."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status
        self.message = message


@dataclass(frozen=True)
class Conflict:
    """A field that an apply would change but that another field manager owns.

    The manager's name is formatted as in Kubernetes' error messages.
    """

    manager: str
    field: str
    path: FieldPath = ()

    @property
    def message(self) -> str:
        """The message for this conflict in `details.causes` of the error response (reason FieldManagerConflict)."""
        return f"conflict with {self.manager}"


class ApplyConflict(Exception):  # noqa: N818 - named after what Kubernetes calls it
    """An apply without `force` would change fields that other field managers own: 409, reason Conflict."""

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
        """Return the subset of `fields` that the field manager of this write can own.

        A manager cannot own a field that the write cannot change, such as `spec` in a write to the status subresource.
        """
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
    """Return `after` with `managedFields` updated for a create, update or patch by this field manager.

    `before` is None for a create. The update normally starts from the `managedFields` of the live object. If the
    request includes its own `managedFields` and is not for a subresource, the update starts from those instead. Sending
    `[{}]` clears the managed fields of an existing object until the next apply. The `time` in the manager's entry
    changes only if the manager gains a field.

    Raises ValueError for an operation other than Update, because `apply` updates `managedFields` itself.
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
    """Return the result of a server-side apply of `applied` to `live`. `live` is None for a create.

    The caller must set defaults in the result. Metadata that the server sets is copied from `live`. The exceptions are
    a `resourceVersion` or `uid` in `applied`, which the caller must check as preconditions.

    As on a real server, a map or list in a custom resource becomes null when its last entry is removed. Validation
    rejects that null unless the field is nullable or has a default. If the apply changes only `managedFields`, the
    manager's existing entry keeps its timestamp, and a new entry gets no timestamp.

    Raises `ApplyConflict` for a conflict that is not forced, and `ApplyError` for an invalid object.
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
    """Restore the server-set metadata fields that the applied object set to null.

    Generated manifests often contain such nulls, for example `creationTimestamp: null`.
    """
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
    """Drop fields whose value is null, as a real API server does when it decodes a built-in kind."""
    if isinstance(value, dict):
        return {name: _without_nulls(item) for name, item in value.items() if item is not None}
    if isinstance(value, list):
        return [_without_nulls(item) for item in value]
    return value


def _pruned(merged: JsonObject, record: Record, last: Entry | None, schema: MergeSchema) -> JsonObject:
    """Remove the fields that this manager applied last time but omits now, unless another manager owns them."""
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
