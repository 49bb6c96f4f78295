"""Checks whether an object matches an informer's namespace and selectors.

After a write, an object may not match the selectors. The watch then sends DELETED, or nothing if the object is new. The
store therefore checks the selectors before it caches the object that a write returned (trap 37).

Field selectors other than name and namespace cannot be evaluated here and always match.
"""

import re
from collections.abc import Callable, Mapping

from controller_runtime.cache.objects import Metadata

Check = Callable[[Metadata], bool]

_SET = re.compile(r"^(?P<key>\S+)\s+(?P<how>in|notin)\s*\((?P<values>[^)]*)\)$")
_EQUAL = re.compile(r"^(?P<key>[^=!\s]+)\s*(?P<how>==|=|!=)\s*(?P<value>[^=!\s]*)$")


def scope(namespace: str | None, label_selector: str | None, field_selector: str | None) -> Check | None:
    """Return a function that tests whether an object's metadata matches the namespace and the selectors.

    Return None if the namespace and the selectors are all empty, so that every object matches.

    Raises:
        ValueError: a selector is invalid.
    """
    checks: list[Check] = []
    if namespace:
        checks.append(lambda metadata: metadata.namespace == namespace)
    for requirement in _split(label_selector or ""):
        checks.append(_label_check(requirement))
    for requirement in _split(field_selector or ""):
        checks.append(_field_check(requirement))
    if not checks:
        return None
    return lambda metadata: all(check(metadata) for check in checks)


def _split(selector: str) -> list[str]:
    """Split a selector into its requirements at commas, except for commas within parentheses."""
    return [part.strip() for part in re.split(r",(?![^(]*\))", selector) if part.strip()]


def _label_check(requirement: str) -> Check:
    if match := _SET.match(requirement):
        key, values = match["key"], frozenset(value.strip() for value in match["values"].split(","))
        if match["how"] == "in":
            return lambda metadata: metadata.labels.get(key) in values
        return lambda metadata: metadata.labels.get(key) not in values
    if match := _EQUAL.match(requirement):
        return _equality(match["how"], match["key"], match["value"], lambda metadata: metadata.labels)
    if re.fullmatch(r"!\s*[^\s=!,()]+", requirement):
        absent = requirement[1:].strip()
        return lambda metadata: absent not in metadata.labels
    if re.fullmatch(r"[^\s=!,()]+", requirement):
        return lambda metadata: requirement in metadata.labels
    raise ValueError(f"{requirement!r} is not a valid label selector")


def _field_check(requirement: str) -> Check:
    match = _EQUAL.match(requirement)
    if match is None:
        raise ValueError(f"{requirement!r} is not a valid field selector")
    if match["key"] not in ("metadata.name", "metadata.namespace"):
        return lambda _: True
    return _equality(
        match["how"],
        match["key"],
        match["value"],
        lambda metadata: {"metadata.name": metadata.name, "metadata.namespace": metadata.namespace},
    )


def _equality(how: str, key: str, value: str, fields: Callable[[Metadata], Mapping[str, str]]) -> Check:
    if how == "!=":
        return lambda metadata: fields(metadata).get(key) != value
    return lambda metadata: fields(metadata).get(key) == value
