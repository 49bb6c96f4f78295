"""Validates a JSON document against the subset of JSON Schema that `config.schema.json` uses.

That schema is the only definition of the format of `config.json`. A schema keyword that this module does not support
raises an error, so no rule is silently ignored.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

_TYPES: Final[Mapping[str, tuple[type, ...]]] = {
    "object": (dict,),
    "array": (list,),
    "string": (str,),
    "boolean": (bool,),
    "integer": (int,),
}
_NOTES: Final = frozenset({"$schema", "$defs", "title", "description", "default"})
_HERE: Final = "#/$defs/"


def faults(document: Any, schema: Mapping[str, Any]) -> list[str]:
    """Return the validation errors, each with its path in the document: `modes.apply[0].name: …`."""
    return list(_faults(document, schema, "", schema))


def _faults(value: Any, schema: Mapping[str, Any], path: str, root: Mapping[str, Any]) -> Iterator[str]:
    where = f"{path}: " if path else ""
    if "$ref" in schema:
        yield from _faults(value, root["$defs"][schema["$ref"][len(_HERE) :]], path, root)
        return
    kind = schema.get("type")
    if kind is not None and not _is(value, kind):
        yield f"{where}is {_shown(value)}, not {'an' if kind[0] in 'aio' else 'a'} {kind}"
        return
    for keyword, argument in schema.items():
        if keyword in _NOTES or keyword in ("type", "additionalProperties"):
            continue
        if keyword == "properties":
            for name in argument:
                if name in value:
                    yield from _faults(value[name], argument[name], _member(path, name), root)
            continue
        yield from (f"{where}{fault}" for fault in _broken(keyword, argument, value))
        if keyword == "items":
            for index, item in enumerate(value):
                yield from _faults(item, argument, f"{path}[{index}]", root)
    if "additionalProperties" in schema:
        for name in value:
            if name not in schema.get("properties", {}):
                yield from _faults(value[name], schema["additionalProperties"], _member(path, name), root)


def _broken(keyword: str, argument: Any, value: Any) -> Iterator[str]:
    """Check the value against one schema keyword, such as `pattern`, and yield the errors."""
    if keyword == "required":
        yield from (f"{name} is missing" for name in argument if name not in value)
    elif keyword == "const":
        if value != argument or isinstance(value, bool) != isinstance(argument, bool):
            yield f"is {_shown(value)}, not {_shown(argument)}"
    elif keyword == "enum":
        if value not in argument:
            yield f"{_shown(value)} is not one of {', '.join(map(str, argument))}"
    elif keyword == "pattern":
        if not re.fullmatch(argument, value):
            yield f"{_shown(value)} does not match {argument}"
    elif keyword == "propertyNames":
        for name in value:
            for rule, limit in argument.items():
                yield from (f"the name {fault}" for fault in _broken(rule, limit, name))
    elif keyword in ("minItems", "minLength"):
        if len(value) < argument:
            yield "is empty" if argument == 1 else f"is shorter than {argument}"
    elif keyword == "minimum":
        if value < argument:
            yield f"is {value}, below the minimum of {argument}"
    elif keyword == "maximum":
        if value > argument:
            yield f"is {value}, above the maximum of {argument}"
    elif keyword != "items":
        raise ValueError(f"the schema uses {keyword!r}, which this validator does not support")


def _is(value: Any, kind: str) -> bool:
    return isinstance(value, _TYPES[kind]) and not (kind == "integer" and isinstance(value, bool))


def _member(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name


def _shown(value: Any) -> str:
    text = "null" if value is None else repr(value)
    return text if len(text) <= 80 else f"{text[:77]}..."
