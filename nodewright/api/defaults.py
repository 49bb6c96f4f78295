"""Computes the schema defaults of an object as a JSON patch, mainly for the mutating webhook (ADM-23).

Only absent fields are added. The `schema` module derives the defaults from the models, so this patch and the CRDs have
the same defaults.
"""

from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any, Final

from nodewright.api import keys
from nodewright.api.deployment_policy import DeploymentPolicySpec
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.schema import Schema, object_schema

Operation = dict[str, Any]
"""One step of a JSON patch."""


def default_operations(kind: str, document: Mapping[str, Any]) -> list[Operation]:
    """Return the operations that add the missing defaults to an object of this kind. Malformed parts are skipped."""
    schema = _spec_schema(kind)
    spec = document.get("spec")
    if spec is None:
        if "default" not in schema:
            return []
        whole: dict[str, Any] = {}
        return [{"op": "add", "path": "/spec", "value": _completed(whole, schema)}]
    return list(_additions(spec, schema, "/spec"))


@cache
def _spec_schema(kind: str) -> Schema:
    if kind == keys.NODEWRIGHT_KIND:
        return {**object_schema(NodeWrightSpec, defaults=True), "default": {}}
    return object_schema(DeploymentPolicySpec, defaults=True)


def _additions(value: Any, schema: Schema, path: str) -> Iterator[Operation]:
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from _additions(item, schema.get("items", _NOTHING), f"{path}/{index}")
    if not isinstance(value, Mapping):
        return
    properties: Schema = schema.get("properties", _NOTHING)
    for name, known in properties.items():
        if "default" in known and value.get(name) is None:
            yield {"op": "add", "path": f"{path}/{escaped(name)}", "value": _completed(known["default"], known)}
    for name, item in value.items():
        known = properties.get(name) or schema.get("additionalProperties", _NOTHING)
        yield from _additions(item, known, f"{path}/{escaped(str(name))}")


_NOTHING: Final[Schema] = {}


def _completed(default: Any, schema: Schema) -> Any:
    """Return a default value with its nested defaults filled in."""
    if not isinstance(default, Mapping):
        return default
    inside = {name: known for name, known in schema.get("properties", _NOTHING).items() if "default" in known}
    return {**{name: _completed(known["default"], known) for name, known in inside.items()}, **default}


def escaped(name: str) -> str:
    """Escape a name for use in a JSON pointer."""
    return name.replace("~", "~0").replace("/", "~1")
