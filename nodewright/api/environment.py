"""Validates a package's `env` as Kubernetes does when it creates the pod (ADM-19).

The entries stay plain mappings, as the user wrote them. The CRD schema defines their types.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from nodewright.api.keys import is_dns_subdomain
from nodewright.api.quantities import QuantityError, parse_quantity
from nodewright.api.selectors import is_qualified_name
from nodewright.api.shape import Fault, child

_NAME: Final = re.compile(r"[ -<>-~]+")
"""Printable ASCII without `=`."""
_REFERENCE_KEY: Final = re.compile(r"[-._a-zA-Z0-9]{1,253}")
_SOURCES: Final = ("fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef")
_FIELDS: Final = frozenset(
    {
        "metadata.name",
        "metadata.namespace",
        "metadata.uid",
        "spec.nodeName",
        "spec.serviceAccountName",
        "status.hostIP",
        "status.hostIPs",
        "status.podIP",
        "status.podIPs",
    }
)
_NO_FIELD: Final = (
    "is not a supported pod field; use one such as metadata.name, metadata.labels['KEY'] or spec.nodeName"
)
_MAP_FIELD: Final = re.compile(r"metadata\.(labels|annotations)\['([^']+)'\]")
_RESOURCE: Final = re.compile(r"(?:limits|requests)\.(?:cpu|memory|ephemeral-storage|hugepages-[a-zA-Z0-9]+)")
_EXPONENT: Final = re.compile(r"[eE][+-]?[0-9]")
_CPU_DIVISORS: Final = frozenset(map(parse_quantity, ("0", "1m", "1")))
_DECIMAL_DIVISORS: Final = frozenset(map(parse_quantity, ("0", "1", "1k", "1M", "1G", "1T", "1P", "1E")))
_BINARY_DIVISORS: Final = frozenset(map(parse_quantity, ("0", "1", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei")))


def environment_faults(entries: Sequence[Mapping[str, Any]], path: str) -> Iterator[Fault]:
    """Yield the validation errors of a list of EnvVar."""
    for index, variable in enumerate(entries):
        where = child(path, index)
        name = variable.get("name")
        if not isinstance(name, str | None):
            yield Fault(child(where, "name"), name, "must be a string; put it in quotes")
        elif not name:
            yield Fault(child(where, "name"), name, "is required")
        elif _NAME.fullmatch(name) is None:
            yield Fault(child(where, "name"), name, "must be printable ASCII without `=`")
        if not isinstance(variable.get("value", ""), str):
            yield Fault(child(where, "value"), variable["value"], "must be a string; put it in quotes")
        if variable.get("valueFrom") is not None:
            yield from _source_faults(variable, child(where, "valueFrom"))


def _source_faults(variable: Mapping[str, Any], path: str) -> Iterator[Fault]:
    sources = variable["valueFrom"]
    if variable.get("value"):
        yield Fault(path, sources, "cannot be used with value; set only one")
    if not isinstance(sources, Mapping):
        yield Fault(path, sources, "must be an object")
        return
    if sources.get("fileKeyRef") is not None:
        yield Fault(
            child(path, "fileKeyRef"),
            sources["fileKeyRef"],
            "is not supported: a package cannot add volumes to its pods",
        )
        return
    chosen = [source for source in _SOURCES if sources.get(source) is not None]
    if len(chosen) != 1:
        yield Fault(path, chosen, f"needs exactly one of {', '.join(_SOURCES)}")
    for source in chosen:
        where, reference = child(path, source), sources[source]
        if not isinstance(reference, Mapping):
            yield Fault(where, reference, "must be an object")
        elif source == "fieldRef":
            yield from _field_faults(reference, where)
        elif source == "resourceFieldRef":
            yield from _resource_faults(reference, where)
        else:
            yield from _key_reference_faults(reference, where)


def _field_faults(reference: Mapping[str, Any], path: str) -> Iterator[Fault]:
    if reference.get("apiVersion") not in (None, "", "v1"):
        yield Fault(child(path, "apiVersion"), reference["apiVersion"], "must be v1")
    field = str(reference.get("fieldPath", ""))
    if field not in _FIELDS and not _is_map_field(field):
        yield Fault(child(path, "fieldPath"), field or None, _NO_FIELD)


def _is_map_field(field: str) -> bool:
    """Whether the field selects one label or annotation. An annotation key's prefix may have upper-case letters."""
    subscript = _MAP_FIELD.fullmatch(field)
    if subscript is None:
        return False
    return is_qualified_name(subscript[2].lower() if subscript[1] == "annotations" else subscript[2])


def _resource_faults(reference: Mapping[str, Any], path: str) -> Iterator[Fault]:
    resource = str(reference.get("resource", ""))
    if _RESOURCE.fullmatch(resource) is None:
        yield Fault(child(path, "resource"), resource or None, "must be a resource like limits.cpu or requests.memory")
        return  # the valid divisors depend on the resource
    divisor, of_cpu = reference.get("divisor"), resource.endswith(".cpu")
    if divisor is not None and not _is_divisor(divisor, of_cpu=of_cpu):
        taken = "1 or 1m" if of_cpu else "1 or a single unit, such as 1M or 1Mi"
        yield Fault(child(path, "divisor"), divisor, f"must be {taken}")


def _is_divisor(written: object, *, of_cpu: bool) -> bool:
    if not isinstance(written, str | int) or _EXPONENT.search(str(written)):
        return False
    try:
        value = parse_quantity(written)
    except QuantityError:
        return False
    if of_cpu:
        return value in _CPU_DIVISORS
    return value in (_BINARY_DIVISORS if str(written).endswith("i") else _DECIMAL_DIVISORS)


def _key_reference_faults(reference: Mapping[str, Any], path: str) -> Iterator[Fault]:
    name = reference.get("name")
    if not name:
        yield Fault(child(path, "name"), None, "is required")
    elif not is_dns_subdomain(str(name)):
        yield Fault(child(path, "name"), name, "is not a valid Secret or ConfigMap name")
    key = str(reference.get("key", ""))
    if _REFERENCE_KEY.fullmatch(key) is None or key == "." or key.startswith(".."):
        yield Fault(child(path, "key"), key or None, "must be a valid Secret or ConfigMap key")
