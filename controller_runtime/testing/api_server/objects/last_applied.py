"""Handles the switch from client-side `kubectl apply` to `kubectl apply --server-side`.

Client-side apply records the manifest in the `last-applied-configuration` annotation. It owns the manifest's fields
through an Update entry in `managedFields`. When the manager `kubectl` later applies server-side, a real server ignores
a conflict if the field still has the value that the annotation records. The server also keeps the annotation up to
date.
"""

import json
from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final

from controller_runtime.schema.values import JsonObject
from controller_runtime.testing.api_server.objects.apply import ApplyConflict
from controller_runtime.testing.api_server.objects.apply import apply as apply_strictly
from controller_runtime.testing.api_server.objects.field_sets import FieldSet
from controller_runtime.testing.api_server.objects.merge_schema import MergeSchema
from controller_runtime.testing.api_server.objects.typed_objects import TypedObjectError, compare, fields_of

ANNOTATION: Final = "kubectl.kubernetes.io/last-applied-configuration"
_KUBECTL: Final = "kubectl"
_ESCAPED: Final = str.maketrans(
    {"<": "\\u003c", ">": "\\u003e", "&": "\\u0026", "\u2028": "\\u2028", "\u2029": "\\u2029"}
)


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
    """Like `objects.apply.apply`, but also handle `last-applied-configuration` if the field manager is `kubectl`."""

    def attempt(*, force: bool) -> JsonObject:
        return apply_strictly(
            live,
            applied,
            manager=manager,
            force=force,
            schema=schema,
            now=now,
            subresource=subresource,
            api_version=api_version,
        )

    if manager != _KUBECTL:
        return attempt(force=force)
    try:
        merged = attempt(force=force)
    except ApplyConflict as error:
        own = _unchanged_since(live or {}, schema)
        foreign = [conflict for conflict in error.conflicts if conflict.path not in own]
        if foreign:
            raise ApplyConflict(foreign) from None
        merged = attempt(force=True)
    if not _annotation(merged):
        return merged
    metadata = merged["metadata"]
    annotations = {**metadata["annotations"], ANNOTATION: _noted(applied)}
    return {**merged, "metadata": {**metadata, "annotations": annotations}}


def _annotation(obj: Mapping[str, Any]) -> str:
    return ((obj.get("metadata") or {}).get("annotations") or {}).get(ANNOTATION) or ""


def _unchanged_since(live: JsonObject, schema: MergeSchema) -> FieldSet:
    """Return the fields whose live values still match the `last-applied-configuration` annotation."""
    try:
        last = json.loads(_annotation(live))
    except ValueError:
        return frozenset()
    if not isinstance(last, dict) or last.get("apiVersion") != live.get("apiVersion"):
        return frozenset()
    try:
        changes = compare(live, last, schema)
        return frozenset(fields_of(last, schema) - changes.modified - changes.added - changes.removed)
    except TypedObjectError:
        return frozenset()


def _noted(applied: JsonObject) -> str:
    """Return the value of the `last-applied-configuration` annotation for this applied object.

    The value is the object without that annotation, encoded as Go encodes JSON.
    """
    metadata = dict(applied.get("metadata") or {})
    annotations = {key: value for key, value in (metadata.pop("annotations", None) or {}).items() if key != ANNOTATION}
    if annotations:
        metadata["annotations"] = annotations
    text = json.dumps({**applied, "metadata": metadata}, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
    return text.translate(_ESCAPED) + "\n"
