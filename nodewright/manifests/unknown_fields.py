"""Finds unknown fields in a manifest and suggests the intended name.

The API server drops an unknown field, and `kubectl apply` rejects it. If the field were silently ignored, a misspelt
budget would let a rollout run without any limit. The known fields come from the generated CRDs.
"""

import functools
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from typing import Any, Final

from controller_runtime.schema.schemas import METADATA_FIELDS, StructuralSchema
from nodewright.api import keys
from nodewright.api.crd import deployment_policy_crd, maintenance_policy_crd, nodewright_crd
from nodewright.api.shape import Fault

_NO_FIELD: Final = "<nil>"
"""The path of an API server error that names no field."""
_CRDS: Final = {
    keys.NODEWRIGHT_KIND: nodewright_crd,
    keys.DEPLOYMENT_POLICY_KIND: deployment_policy_crd,
    keys.MAINTENANCE_POLICY_KIND: maintenance_policy_crd,
}


def unknown_fields(kind: str, fields: Mapping[str, Any]) -> list[Fault]:
    """Return an error for each unknown field in an object of this kind.

    The check does not look inside `status`, or inside a field that is itself unknown.
    """
    schema = _schema(kind)
    found = list(_of_object(fields, schema, ""))
    metadata = fields.get("metadata")
    if isinstance(metadata, Mapping):
        known: dict[str, Any] = {"properties": {name: {} for name in sorted(METADATA_FIELDS)}}
        found += _of_object(metadata, known, "metadata")
    return found


def schema_faults(kind: str, fields: Mapping[str, Any]) -> list[Fault]:
    """Return the API server's schema errors, one per field. Use it after the other checks have passed."""
    schema = _structural(kind)
    errors = schema.validate(schema.default(schema.prune(dict(fields))))
    told: dict[str, str] = {}
    # Errors without a field only repeat the others.
    for error in [each for each in errors if each.path != _NO_FIELD] or errors:
        told.setdefault(error.path, error.message)
    return [Fault(path, None, message) for path, message in told.items()]


@functools.cache
def _structural(kind: str) -> StructuralSchema:
    (version,) = _CRDS[kind]()["spec"]["versions"]
    return StructuralSchema.from_crd(version["schema"]["openAPIV3Schema"])


@functools.cache
def _schema(kind: str) -> Mapping[str, Any]:
    (version,) = _CRDS[kind]()["spec"]["versions"]
    schema = version["schema"]["openAPIV3Schema"]
    anything: dict[str, Any] = {}
    return {"properties": {**schema["properties"], "metadata": anything, "status": anything}}


def _of(value: Any, schema: Mapping[str, Any], path: str) -> Iterator[Fault]:
    if isinstance(value, Mapping):
        yield from _of_object(value, schema, path)
    elif isinstance(value, list) and "items" in schema:
        for index, item in enumerate(value):
            yield from _of(item, schema["items"], f"{path}[{index}]")


def _of_object(value: Mapping[str, Any], schema: Mapping[str, Any], path: str) -> Iterator[Fault]:
    known, others = schema.get("properties"), schema.get("additionalProperties")
    for name, item in value.items():
        if known and name in known:
            yield from _of(item, known[name], f"{path}.{name}" if path else name)
        elif isinstance(others, Mapping):
            yield from _of(item, others, f"{path}[{name}]")
        elif known and not others and not schema.get("x-kubernetes-preserve-unknown-fields"):
            yield Fault(f"{path}.{name}" if path else str(name), None, _sentence(str(name), list(known)))


def _sentence(name: str, known: list[str]) -> str:
    meant = get_close_matches(name, known, n=1)
    way_out = f"did you mean {meant[0]}?" if meant else f"the valid fields are {', '.join(known)}"
    return f"is not a known field; {way_out}"
