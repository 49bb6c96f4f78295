"""The base class of all API models, and parsing that returns errors instead of raising them.

This module checks the *shape* of an object, which means its types. `validation` checks the remaining rules. A type
error is reported with its path and the rest of the object is still checked, so the user sees all errors together
(`docs/spec/admission.md`).
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final, Self, TypeVar

import msgspec
from pydantic import BaseModel, ConfigDict, ValidationError
from pydantic.alias_generators import to_camel
from pydantic_core import ErrorDetails


@dataclass(frozen=True, slots=True)
class Fault:
    """A validation error or warning: the field's path, its value, and a message."""

    path: str
    """Field path as Kubernetes writes it: `spec.packages[tuning].version`; empty for the whole object."""
    value: object
    """The value found there; None if it is missing."""
    message: str
    """The problem and how to fix it, for the user."""
    reads: tuple[str, ...] = field(default=(), compare=False, repr=False, kw_only=True)
    """The paths of other fields whose absence can cause this error.

    `merge_faults` drops the error if one of those fields is absent only because it had the wrong type.
    """
    code: str = field(default="", compare=False, repr=False, kw_only=True)
    """Identifies a warning that a caller may have to recognize, because the message can change."""

    def __str__(self) -> str:
        shown = "" if self.value is None else f"{_short(self.value)} "
        return f"{self.path}: {shown}{self.message}" if self.path else f"{shown}{self.message}"


class Model(BaseModel):
    """The base of all models: immutable, camelCase in JSON, no type coercion, and unknown fields are ignored."""

    model_config = ConfigDict(
        frozen=True,
        strict=True,
        extra="ignore",
        alias_generator=to_camel,
        validate_by_name=True,
        validate_by_alias=True,
    )

    @classmethod
    def from_json(cls, raw: bytes | str) -> Self:
        """Parse JSON. Explicit nulls count as absent, as in the API server. Raises pydantic's `ValidationError`."""
        try:
            return cls.model_validate_json(raw)
        except ValidationError:
            document, faults = _decoded(raw)
            if faults:
                raise
            return cls.model_validate_json(msgspec.json.encode(_without_nulls(document)))


M = TypeVar("M", bound=Model)

_PLACEHOLDERS: Final[dict[str, object]] = {"type": "noop"}
"""Placeholders for missing required fields, so that the surrounding object can still be checked."""

_DEEPEST: Final = 100
"""The maximum nesting of lists and maps, which keeps recursive code safe. Valid objects need about a dozen levels."""

UNREADABLE: Final = (msgspec.MsgspecError, ValueError, TypeError, OverflowError, RecursionError)
"""The exceptions that decoding or encoding untrusted JSON can raise."""

NOT_SEMVER: Final = "is not semver; write three numbers, like 1.2.3"
"""The message for a package version that YAML read as a number or a boolean, such as 1.2."""


def parse(model: type[M], raw: object, *, path: str) -> M | list[Fault]:
    """Parse raw or decoded JSON into the model, or return all type errors. Never raises."""
    parsed, faults = parse_leniently(model, raw, path=path)
    return faults or parsed


def parse_leniently(model: type[M], raw: object, *, path: str) -> tuple[M, list[Fault]]:
    """Parse raw or decoded JSON. Return the model without its malformed parts, and all type errors. Never raises.

    `model` must have no required top-level field.
    """
    remaining, text, unreadable = _read(raw)
    if unreadable:
        return model(), [Fault(path, None, f"is not a JSON object: {unreadable}")]
    faults: dict[str, Fault] = {}
    # Each round removes or fills in at least one value, so a document cannot need more rounds than it has values.
    while True:
        try:
            return model.model_validate_json(text), list(faults.values())
        except ValidationError as error:
            details = error.errors(include_url=False, include_context=False)
            for fault in _faults(details, remaining, path):
                faults.setdefault(fault.path, fault)
            remaining = _mended(remaining, details)
            text = msgspec.json.encode(remaining)


def merge_faults(shape: Sequence[Fault], rules: Iterable[Fault]) -> list[Fault]:
    """Combine the type errors (`shape`) with the validation errors (`rules`).

    `parse_leniently` removes values of the wrong type before validation runs, and their absence can cause misleading
    validation errors. Such an error is dropped if its own field was removed, or if a field in its `reads` was fully or
    partly removed. List indexes in the remaining errors are corrected to match the original document.
    """
    if not shape:
        return list(rules)
    malformed = {fault.path for fault in shape}
    incomplete = malformed | {path[: step.start()] for path in malformed for step in _STEP.finditer(path)}
    removed = _removed_items(malformed)
    found = list(shape)
    for fault in rules:
        path = _original_path(fault.path, removed)
        if path not in malformed and incomplete.isdisjoint(_original_path(each, removed) for each in fault.reads):
            found.append(replace(fault, path=path))
    return found


def bounds_faults(model: Model, path: str) -> Iterator[Fault]:
    """Yield an error for each number outside its field's `minimum` or `maximum`, including those of nested models."""
    for name, info in type(model).model_fields.items():
        value = getattr(model, name)
        where = child(path, info.alias or name)
        if isinstance(value, Model):
            yield from bounds_faults(value, where)
        elif isinstance(value, tuple):
            for index, each in enumerate(value):
                if isinstance(each, Model):
                    yield from bounds_faults(each, child(where, index))
        elif isinstance(value, int) and isinstance(info.json_schema_extra, dict):
            least, most = info.json_schema_extra.get("minimum"), info.json_schema_extra.get("maximum")
            if (isinstance(least, int) and value < least) or (isinstance(most, int) and value > most):
                yield Fault(
                    where,
                    value,
                    f"must be between {least} and {most}" if most is not None else f"must be at least {least}",
                )


def needs_quotes(value: object, written: str) -> str:
    """Return the advice to quote a string that YAML read as a boolean or a number, such as `yes` or `007`."""
    return f'is read as a {"boolean" if isinstance(value, bool) else "number"}; quote it: "{written}"'


def child(path: str, *steps: str | int) -> str:
    """Return the path of a field below `path`. An integer step is a list index."""
    for step in steps:
        path += f"[{step}]" if isinstance(step, int) else f".{step}" if path else step
    return path


def entry(path: str, name: object) -> str:
    """Return the path of a map entry."""
    return f"{path}[{name}]"


_STEP: Final = re.compile(r"[.\[]")
_INDEX: Final = re.compile(r"\[([0-9]{1,9})\]")


def _removed_items(paths: Iterable[str]) -> dict[str, list[int]]:
    """Find the paths that refer to list items, and map the path of each such list to the items' sorted indexes."""
    removed: dict[str, list[int]] = {}
    for path in paths:
        parent = path.rpartition("[")[0]
        index = _INDEX.fullmatch(path, len(parent))
        if index is not None and parent.rpartition(".")[2] not in _MAPS:
            removed.setdefault(parent, []).append(int(index[1]))
    return {parent: sorted(indexes) for parent, indexes in removed.items()}


def _original_path(path: str, removed: Mapping[str, Sequence[int]]) -> str:
    """Convert a path in the parsed model to the same field's path in the original document.

    List indexes can differ between the two, because parsing dropped the items in `removed`.
    """
    original, position = "", 0
    for step in _INDEX.finditer(path):
        original += path[position : step.start()]
        index = int(step[1])
        for each in removed.get(original, ()):
            if each > index:
                break
            index += 1
        original += f"[{index}]" if original in removed else step[0]
        position = step.end()
    return original + path[position:]


def _decoded(raw: object) -> tuple[Any, str]:
    """Return `(document, "")`. If the input cannot be decoded, return `(None, error message)`."""
    try:
        text: Any = raw if isinstance(raw, bytes | str | msgspec.Raw) else msgspec.json.encode(raw)
        document = msgspec.json.decode(text)
    except UNREADABLE as error:
        return None, str(error) or type(error).__name__
    if _is_deep(document):
        return None, f"lists and maps are nested more than {_DEEPEST} deep"
    return document, ""


def _read(raw: object) -> tuple[Any, bytes, str]:
    """Return `(document without nulls, its JSON, "")`. If it is unreadable, return `(None, b"", error message)`."""
    document, unreadable = _decoded(raw)
    if unreadable:
        return None, b"", unreadable
    remaining = _without_nulls(document)
    try:
        return remaining, msgspec.json.encode(remaining), ""
    except UNREADABLE as error:  # some documents can be decoded but not encoded
        return None, b"", str(error) or type(error).__name__


def _is_deep(document: object) -> bool:
    level = [document]
    for _ in range(_DEEPEST):
        level = [
            child
            for each in level
            for child in (each.values() if isinstance(each, dict) else each if isinstance(each, list) else ())
            if isinstance(child, dict | list)
        ]
        if not level:
            return False
    return True


def _is_package(value: object) -> bool:
    """Whether the value of a key such as `sysctls` is a package of that name."""
    return isinstance(value, dict) and "version" in value


def _without_nulls(document: object) -> Any:
    """Remove nulls, except where that would silently widen a selector or drop a host setting."""
    if isinstance(document, dict):
        return {
            name: value
            if name == "matchLabels" or (name in ("sysctls", "sysfs", "kubelet", "set") and not _is_package(value))
            else _without_nulls(value)
            for name, value in document.items()
            if value is not None
        }
    if isinstance(document, list):
        return [_without_nulls(value) for value in document if value is not None]
    return document


_MAPS: Final = frozenset({"packages", "configMap", "configInterrupts", "dependsOn", "matchLabels", "sysctls", "sysfs"})
"""Fields whose children are entries of a map, not fields."""


_TYPE_NAMES: Final = {
    "bool_type": "true or false",
    "dict_type": "an object",
    "int_type": "an integer",
    "string_type": "a string",
    "tuple_type": "a list",
}
_QUOTED: Final = {"int_type": "'-?(0|[1-9][0-9]*)'", "bool_type": "'(true|false)'"}
"""For each kind of type error, a pattern that matches values that are wrong only because they are quoted."""
_VERSION_PATH: Final = re.compile(r"spec\.packages\[[^\]]*\]\.(version|dependsOn\[.*\])")
"""Matches the fields that contain a package version. Quoting a number there would not make it a valid version."""
_PERCENTAGE: Final = re.compile(r"(100|[1-9][0-9]?) ?%")


def _faults(details: Iterable[ErrorDetails], document: object, path: str) -> Iterable[Fault]:
    for detail in details:
        where, in_map = path, False
        for step in _steps(detail, document):
            where = entry(where, step) if in_map else child(where, step)
            in_map = not in_map and step in _MAPS
        missing = detail["type"] == "missing"
        message = "is required" if missing else _expected(detail)
        if detail["type"] == "string_type" and detail["input"] is None:
            message = 'has no value; write "" for an empty value'
        elif detail["type"] == "string_type" and isinstance(detail["input"], bool | int | float):
            is_version = _VERSION_PATH.fullmatch(where) is not None
            message = NOT_SEMVER if is_version else needs_quotes(detail["input"], _short(detail["input"]))
        elif where.endswith(".count") and (percent := _PERCENTAGE.fullmatch(str(detail["input"]))):
            message = f"must be an integer; for a percentage, replace count with percent: {percent[1]}"
        elif detail["type"] in _QUOTED and re.fullmatch(_QUOTED[detail["type"]], _short(detail["input"])):
            message = "is read as a string; remove the quotes"
        yield Fault(where, None if missing else detail["input"], message)


def _expected(detail: ErrorDetails) -> str:
    """Return the message for a value of the wrong type. It uses YAML's names for types instead of Python's."""
    if detail["type"] in _TYPE_NAMES:
        return f"must be {_TYPE_NAMES[detail['type']]}"
    text = detail["msg"][:1].lower() + detail["msg"][1:]
    return text.replace("input should", "must", 1) if text.startswith("input should") else f"is invalid: {text}"


def _steps(detail: ErrorDetails, document: object) -> tuple[str | int, ...]:
    """Return the path of an error in the document.

    For a union type, pydantic appends the name of the type that it tried, such as `str`. Drop that last step, unless a
    package or key really has that name.
    """
    steps = detail["loc"]
    if not steps or steps[-1] not in _ALTERNATIVES or _at(document, steps) == detail["input"]:
        return steps
    return steps[:-1]


_ALTERNATIVES: Final = frozenset({"str", "int", "float"})
_NOTHING: Final = object()


def _at(document: object, steps: Iterable[str | int]) -> object:
    """Return the value at this path. If there is none, return the sentinel `_NOTHING`."""
    for step in steps:
        if isinstance(document, dict):
            document = document.get(step, _NOTHING)
        elif isinstance(document, list) and isinstance(step, int) and step < len(document):
            document = document[step]
        else:
            return _NOTHING
    return document


def _mended(document: Any, details: Iterable[ErrorDetails]) -> Any:
    """Return the document with missing fields filled in and malformed values removed."""
    doomed: set[tuple[str | int, ...]] = set()
    result = document
    for detail in details:
        steps = _steps(detail, document)
        if detail["type"] == "missing":
            result = _replaced(result, steps, _PLACEHOLDERS[str(steps[-1])])
        else:
            doomed.add(steps)
    return {} if () in doomed else _removed(result, doomed)


def _replaced(document: Any, steps: tuple[str | int, ...], value: object) -> Any:
    if not steps:
        return value
    first, *rest = steps
    if isinstance(document, dict):
        return {**document, first: _replaced(document.get(first), tuple(rest), value)}
    return [_replaced(each, tuple(rest), value) if index == first else each for index, each in enumerate(document)]


def _removed(document: Any, paths: Iterable[tuple[str | int, ...]]) -> Any:
    """Return the document without the values at the paths. Each map and list is copied at most once."""
    below: dict[str | int, set[tuple[str | int, ...]]] = {}
    for steps in paths:
        below.setdefault(steps[0], set()).add(steps[1:])
    if not below:
        return document
    pairs = document.items() if isinstance(document, dict) else enumerate(document)
    kept = {step: _removed(each, below.get(step, ())) for step, each in pairs if () not in below.get(step, ())}
    return kept if isinstance(document, dict) else list(kept.values())


_MOST_SHOWN: Final = 200
"""The maximum length of a value quoted in a message. It fits an image with its digest."""


def _short(value: object) -> str:
    text = repr(value) if isinstance(value, str) else msgspec.json.encode(value, enc_hook=str).decode()
    return text if len(text) <= _MOST_SHOWN else f"{text[: _MOST_SHOWN - 3]}..."
