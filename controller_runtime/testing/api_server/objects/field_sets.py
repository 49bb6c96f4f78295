"""Sets of field paths as `managedFields` records them: their FieldsV1 encoding, and their text in conflict messages.

A path is a tuple of FieldsV1 elements. `f:NAME` is a map key, `k:{"name":"a"}` is the list item with these key fields,
and `v:"a"` is an item of a set. A path stands only for its own field, not for the fields nested in it.
"""

import json
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import TypeAlias

from controller_runtime.schema.values import JsonObject, JsonValue, go_float, go_quoted

FieldPath: TypeAlias = tuple[str, ...]
FieldSet: TypeAlias = frozenset[FieldPath]


def field_element(name: str) -> str:
    """Return the path element for a map key."""
    return f"f:{name}"


def key_element(keys: Mapping[str, JsonValue]) -> str:
    """Return the path element for an item of a list with `x-kubernetes-list-type: map`."""
    return "k:" + json.dumps(dict(keys), sort_keys=True, separators=(",", ":"), ensure_ascii=False)


def value_element(value: JsonValue) -> str:
    """Return the path element for an item of a list with `x-kubernetes-list-type: set`."""
    return "v:" + json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def to_fields_v1(fields: Iterable[FieldPath]) -> JsonObject:
    """Encode a set of paths as `fieldsV1`.

    If the set has both a field and fields nested in it, the key `.` stands for the outer field.
    """
    root: JsonObject = {}
    for path in sorted(fields):
        node = root
        for element in path:
            node = node.setdefault(element, {})
        node["."] = {}
    return _simplified(root)


def _simplified(node: JsonObject) -> JsonObject:
    return {
        element: {} if element == "." or below.keys() == {"."} else _simplified(below)
        for element, below in node.items()
    }


def from_fields_v1(fields: JsonObject) -> FieldSet:
    """Decode a `fieldsV1` into a set of paths."""
    return _decoded(json.dumps(fields, sort_keys=True))


@lru_cache(maxsize=4096)
def _decoded(fields: str) -> FieldSet:
    """Decode a `fieldsV1` value.

    The result is cached, because every write decodes the entries of all field managers, and most entries have not
    changed.
    """
    found: set[FieldPath] = set()

    def walk(node: JsonObject, path: FieldPath) -> None:
        for element, below in node.items():
            if element == ".":
                found.add(path)
            elif below:
                walk(below, (*path, element))
            else:
                found.add((*path, element))

    walk(json.loads(fields), ())
    return frozenset(found)


def path_text(path: FieldPath) -> str:
    """Format a path for a conflict message: `.spec.ports[port=80,protocol="TCP"].name`."""
    return "".join(map(_element_text, path))


def in_report_order(fields: Iterable[FieldPath]) -> list[FieldPath]:
    """Sort paths as conflict messages do: at each level, paths that end there come before paths that go deeper."""

    def order(path: FieldPath) -> list[tuple[bool, str]]:
        return [(depth < len(path), element) for depth, element in enumerate(path, start=1)]

    return sorted(fields, key=order)


def _element_text(element: str) -> str:
    kind, text = element[0], element[2:]
    if kind == "f":
        return f".{text}"
    if kind == "v":
        return f"[={_value_text(json.loads(text))}]"
    return "[" + ",".join(f"{name}={_value_text(value)}" for name, value in json.loads(text).items()) + "]"


def _value_text(value: JsonValue) -> str:
    match value:
        case str():
            return go_quoted(value)
        case bool() | None:
            return json.dumps(value)
        case float():
            return go_float(value)
    return str(value)
