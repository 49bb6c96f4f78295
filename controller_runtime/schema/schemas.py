"""Applies a CRD's structural schema: pruning, defaults, validation and strict field validation.

Callers must keep the real server's order: decode, `prune`, `default`, admission, `validate`. The rules for values are
in `schema_validation.py`, and CEL rules in `cel.py`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Final

from controller_runtime.schema import cel
from controller_runtime.schema.field_errors import ErrorType, FieldError
from controller_runtime.schema.schema_validation import list_errors, value_errors
from controller_runtime.schema.values import JsonObject, JsonValue, copied

__all__ = ["ErrorType", "FieldError", "StructuralSchema"]

_META: Final = frozenset({"apiVersion", "kind", "metadata"})
METADATA_FIELDS: Final = frozenset(
    {
        "annotations",
        "creationTimestamp",
        "deletionGracePeriodSeconds",
        "deletionTimestamp",
        "finalizers",
        "generateName",
        "generation",
        "labels",
        "managedFields",
        "name",
        "namespace",
        "ownerReferences",
        "resourceVersion",
        "selfLink",
        "uid",
    }
)
"""The valid metadata fields. Others are dropped regardless of the schema."""
_BLOCKING: Final = (
    ErrorType.REQUIRED,
    ErrorType.NOT_SUPPORTED,
    ErrorType.TOO_LONG,
    ErrorType.TOO_MANY,
    ErrorType.TYPE_INVALID,
)
_UNCHECKED: Final = FieldError(
    "<nil>",
    ErrorType.INVALID,
    "Invalid value: null: some validation rules were not checked because the object was invalid; "
    "correct the existing errors to complete validation",
)


@dataclass(frozen=True)
class StructuralSchema:
    """The schema of one CRD version. `ignored_rules` are the unsupported CEL rules, which always pass."""

    schema: JsonObject
    rules: tuple[cel.Rule, ...] = field(default=())
    ignored_rules: tuple[str, ...] = field(default=())

    @staticmethod
    def from_crd(schema: JsonObject) -> StructuralSchema:
        """Build the schema from `openAPIV3Schema`, which is assumed to be structural."""
        structural = StructuralSchema(schema)
        found, ignored = cel.read_rules(schema)
        return replace(structural, rules=found, ignored_rules=ignored)

    def prune(self, obj: JsonObject) -> JsonObject:
        """Return the object without unknown fields.

        Values below `x-kubernetes-preserve-unknown-fields` are kept, and are shared with the input rather than copied.
        """
        return _prune_root(obj, self.schema, [])

    def unknown_fields(self, obj: JsonObject) -> list[str]:
        """Return the sorted paths that `prune` drops. `fieldValidation=Strict` reports each as an error."""
        dropped: list[str] = []
        _prune_root(obj, self.schema, dropped)
        return sorted(dropped)

    def default(self, obj: JsonObject, *, keep_nulls: bool = False) -> JsonObject:
        """Return the object with defaults set. Defaults are not set inside a parent field that is missing.

        A null in a non-nullable field is replaced by the default, or dropped if there is no default. With `keep_nulls`,
        the null is kept instead of dropped, and `validate` then rejects it. A real server behaves that way for
        server-side apply.
        """
        defaulted = copied(obj) if keep_nulls else _without_nulls(obj, self.schema)
        _default(defaulted, self.schema)
        return defaulted  # type: ignore[no-any-return]

    def validate(self, obj: JsonObject, *, only: str = "") -> list[FieldError]:
        """Return the errors of a pruned and defaulted object. `only="status"` checks just the status.

        Unlike the real server, this also rejects invalid values that an update leaves unchanged (no validation
        ratcheting).
        """
        schema, value = self.schema, obj
        if only:
            if only not in obj:
                return []
            schema, value = schema.get("properties", {}).get(only, {}), obj[only]
        errors = [*value_errors(value, schema, only), *list_errors(value, schema, only)]
        rules = [rule for rule in self.rules if not only or rule.is_below(only)]
        if rules and any(error.type in _BLOCKING for error in errors):
            errors.append(_UNCHECKED)
        else:
            for rule in rules:
                errors.extend(rule.errors(obj))
        return errors


# --- pruning ---------------------------------------------------------------------------------------------------------


def _prune_root(obj: JsonObject, schema: JsonObject, dropped: list[str]) -> JsonObject:
    pruned: JsonObject = _prune(obj, {**schema, "x-kubernetes-embedded-resource": True}, "", dropped)
    metadata = obj.get("metadata")
    if isinstance(metadata, dict):
        dropped.extend(f"metadata.{name}" for name in metadata if name not in METADATA_FIELDS)
        kept = {name: item for name, item in metadata.items() if name in METADATA_FIELDS and item is not None}
        pruned["metadata"] = kept
    return pruned


def _prune(value: JsonValue, schema: JsonObject | None, path: str, dropped: list[str]) -> JsonValue:
    """Drop unknown fields. If `schema` is None, all fields are unknown."""
    preserves = schema is not None and schema.get("x-kubernetes-preserve-unknown-fields") is True
    if isinstance(value, list):
        items = schema.get("items") if schema else None
        if preserves and items is None:
            return value
        return [_prune(item, items, f"{path}[{at}]", dropped) for at, item in enumerate(value)]
    if not isinstance(value, dict):
        return value
    kept: JsonObject = {}
    for name, item in value.items():
        below = f"{path}.{name}" if path else name
        if schema and schema.get("x-kubernetes-embedded-resource") and name in _META:
            kept[name] = item
        elif schema and name in schema.get("properties", {}):
            kept[name] = _prune(item, schema["properties"][name], below, dropped)
        elif schema and schema.get("additionalProperties"):
            extra = schema["additionalProperties"]
            kept[name] = _prune(item, extra if isinstance(extra, dict) else None, below, dropped)
        elif preserves:
            kept[name] = item
        else:
            dropped.append(below)
    return kept


# --- defaults --------------------------------------------------------------------------------------------------------


def _below(schema: JsonObject, name: str) -> JsonObject:
    known: JsonObject | None = schema.get("properties", {}).get(name)
    if known is not None:
        return known
    extra = schema.get("additionalProperties")
    return extra if isinstance(extra, dict) else {}


def _drops_null(schema: JsonObject) -> bool:
    """Whether a null is dropped: the field is known, not nullable, and has no default."""
    return bool(schema) and not schema.get("nullable") and schema.get("default") is None


def _says_nothing_below(schema: JsonObject) -> bool:
    """Whether the schema describes no nested fields, so that the value has no defaults to set and no nulls to drop."""
    return not ("properties" in schema or "items" in schema or isinstance(schema.get("additionalProperties"), dict))


def _without_nulls(value: JsonValue, schema: JsonObject) -> JsonValue:
    if _says_nothing_below(schema):
        return value  # `_default` does not touch it either
    if isinstance(value, dict):
        kept = {}
        for name, item in value.items():
            known = _below(schema, name)
            if item is not None or not _drops_null(known):
                kept[name] = _without_nulls(item, known)
        return kept
    if isinstance(value, list):
        return [_without_nulls(item, schema.get("items") or {}) for item in value]
    return value


def _default(value: JsonValue, schema: JsonObject) -> None:
    """Set defaults in place."""
    if _says_nothing_below(schema):
        return
    if isinstance(value, dict):
        for name, known in _with_defaults(schema):
            if name not in value or (value[name] is None and not known.get("nullable")):
                value[name] = copied(known["default"])
        for name, item in value.items():
            known = _below(schema, name)
            if item is None and known and not known.get("nullable"):
                value[name] = item = copied(known.get("default"))
            _default(item, known)
    elif isinstance(value, list):
        items = schema.get("items") or {}
        for at, item in enumerate(value):
            if item is None and items and not items.get("nullable"):
                value[at] = copied(items.get("default"))
            _default(value[at], items)


def _with_defaults(schema: JsonObject) -> Iterable[tuple[str, JsonObject]]:
    return ((name, known) for name, known in schema.get("properties", {}).items() if known.get("default") is not None)
