"""Describes how a kind's lists and maps merge, for server-side apply and for strategic merge patch.

As in Kubernetes, the two operations have separate rules. For example, a strategic merge patch merges a Job's conditions
by type, whereas an apply replaces the whole list. The rules of a CRD come from its schema. The rules of built-in kinds
are in `merge_tables.py`. By default, maps are merged by key and lists are replaced.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from controller_runtime.schema.values import JsonObject, JsonValue


class ListType(enum.Enum):
    """How server-side apply merges a list."""

    ATOMIC = "atomic"
    SET = "set"
    MAP = "map"


class MapType(enum.Enum):
    """How server-side apply merges a map."""

    GRANULAR = "granular"
    ATOMIC = "atomic"


@dataclass(frozen=True, kw_only=True)
class MergeSchema:
    """The merge rules for one field and the fields nested in it. `MergeSchema()` describes an unknown field."""

    list_type: ListType = ListType.ATOMIC
    list_keys: tuple[str, ...] = ()
    """The fields that identify an item in a list with `x-kubernetes-list-type: map`."""
    key_defaults: Mapping[str, JsonValue] = field(default_factory=dict)
    """The default values of the fields in `list_keys`, such as TCP for a port's protocol."""
    map_type: MapType = MapType.GRANULAR
    patch_strategies: tuple[str, ...] = ()
    """The strategies for strategic merge patch: any of `merge`, `replace` and `retainKeys`."""
    patch_merge_key: str = ""
    fields: Mapping[str, MergeSchema] = field(default_factory=dict)
    items: MergeSchema | None = None
    values: MergeSchema | None = None
    """The schema of each value, if this field is a map with user-defined keys, such as `labels`."""
    open: bool = False
    """Whether unknown fields are kept (x-kubernetes-preserve-unknown-fields) and treated like map keys."""
    closed: bool = False
    """Whether server-side apply rejects a field that is not listed in `fields`. False for built-in kinds."""
    keeps_nulls: bool = False
    """Whether null values are stored. Built-in kinds drop them. Set only on a kind's root schema."""
    always: frozenset[str] = frozenset()
    """The fields that a built-in object always has, even if they are empty.

    A field manager that sets a value inside such a field does not become the owner of the field itself.
    """
    resets: Mapping[str, tuple[str, ...]] = field(default_factory=lambda: {"": ("status",), "status": ("spec",)})
    """Maps each subresource to the fields that a write to that subresource cannot change or own.

    The key "" stands for the main resource. Set only on a kind's root schema.
    """

    @property
    def patch_strategy(self) -> str:
        """The strategy for strategic merge patch: `merge`, `replace` or none.

        Without a strategy, lists are replaced and maps are merged.
        """
        return next((strategy for strategy in self.patch_strategies if strategy != "retainKeys"), "")

    @property
    def element(self) -> MergeSchema:
        """The schema of a list's elements."""
        return self.items or _UNKNOWN

    def field(self, name: str) -> MergeSchema:
        """Return the schema of the value under this key."""
        return self.fields.get(name) or self.values or (_FREE if self.open else _UNKNOWN)

    def names(self, key: str) -> bool:
        """Whether the key is a declared field of the kind, rather than a map key that a user chose."""
        return key in self.fields or (self.values is None and not self.open)

    def with_metadata(self, metadata: MergeSchema) -> MergeSchema:
        """Return a copy of this schema that uses the given schema for the `metadata` field."""
        return replace(self, fields={**self.fields, "metadata": metadata})

    @staticmethod
    def from_crd(schema: JsonObject, *, status_subresource: bool = True) -> MergeSchema:
        """Build the schema from a CRD version's `openAPIV3Schema`, with the standard schema for metadata.

        It reads x-kubernetes-list-type, x-kubernetes-list-map-keys and x-kubernetes-map-type.
        """
        resets: dict[str, tuple[str, ...]] = (
            {"": ("status",), "status": ("metadata", "spec")} if status_subresource else {}
        )
        return replace(_from_openapi(schema).with_metadata(METADATA), resets=resets, keeps_nulls=True)


_UNKNOWN: Final = MergeSchema()
_FREE: Final = MergeSchema(open=True)
ATOMIC_MAP: Final = MergeSchema(map_type=MapType.ATOMIC)
METADATA: Final = MergeSchema(
    fields={
        "annotations": MergeSchema(values=MergeSchema()),
        "labels": MergeSchema(values=MergeSchema()),
        "finalizers": MergeSchema(list_type=ListType.SET, patch_strategies=("merge",)),
        "ownerReferences": MergeSchema(
            list_type=ListType.MAP,
            list_keys=("uid",),
            patch_strategies=("merge",),
            patch_merge_key="uid",
            items=ATOMIC_MAP,
        ),
    }
)
"""The schema of every kind's metadata."""


def _from_openapi(schema: JsonObject) -> MergeSchema:
    keys = tuple(schema.get("x-kubernetes-list-map-keys", ()))
    items = schema.get("items")
    element = items.get("properties", {}) if isinstance(items, dict) else {}
    extra = schema.get("additionalProperties")
    free = bool(schema.get("x-kubernetes-preserve-unknown-fields")) or extra is True
    return MergeSchema(
        list_type=ListType(schema.get("x-kubernetes-list-type", "atomic")),
        list_keys=keys,
        key_defaults={key: element[key]["default"] for key in keys if "default" in element.get(key, {})},
        map_type=MapType(schema.get("x-kubernetes-map-type", "granular")),
        fields={name: _from_openapi(each) for name, each in schema.get("properties", {}).items()},
        items=_from_openapi(items) if isinstance(items, dict) else None,
        values=_from_openapi(extra) if isinstance(extra, dict) else None,
        open=free,
        closed=not free and not isinstance(extra, dict) and "properties" in schema,
    )
