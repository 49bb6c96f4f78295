"""Evaluates the simple CEL rules of `x-kubernetes-validations` without a CEL interpreter.

Two kinds of checks are supported, and can be joined by `&&` and `||`. The first compares a field or its size with a
literal: `size(self.metadata.name) <= 50`, `self.min < 3`, `self.kind == "a"`. The second is `has(self.path)` or
`!has(self.path)`.

All other rules always pass, and are listed in `StructuralSchema.ignored_rules`. These are rules that use parentheses,
`?:`, arithmetic, a comparison of two fields, `oldSelf`, macros such as `all` and `exists`, or functions other than
`size`. Rules inside a list are also ignored.

`optionalOldSelf` and `reason` are not supported. Nor is `messageExpression`, so the plain message is used.
"""

import json
import operator
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

from controller_runtime.schema.field_errors import ErrorType, FieldError, invalid
from controller_runtime.schema.values import JsonObject, JsonValue

_ANY_KEY: Final = "*"
_PATH: Final = r"self((?:\.[A-Za-z_]\w*)*)"
_TERM: Final = re.compile(
    rf"(?:(?P<size>size\({_PATH}\))|(?P<plain>{_PATH}))\s*(?P<operator><=|>=|==|!=|<|>)\s*"
    rf"(?P<literal>-?\d+(?:\.\d+)?|true|false|\"[^\"\\]*\"|'[^'\\]*')"
)
_HAS: Final = re.compile(rf"(?P<negated>!\s*)?has\({_PATH}\)")
_OPERATORS: Final[dict[str, Callable[[Any, Any], Any]]] = {
    "<=": operator.le,
    ">=": operator.ge,
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    ">": operator.gt,
}
Check = Callable[[JsonValue], bool]


@dataclass(frozen=True, kw_only=True)
class Rule:
    """A supported CEL rule: the path of the field that `self` refers to, the checks, and the error message."""

    below: tuple[str, ...]
    alternatives: tuple[tuple[Check, ...], ...]
    """The operands of `||`, each a group of checks joined by `&&`. The rule passes if any group passes."""
    message: str
    field_path: str
    self_type: str

    def is_below(self, name: str) -> bool:
        """Whether the rule applies to the top-level field `name`, or to a field inside it."""
        return self.below[:1] == (name,)

    def errors(self, obj: JsonObject) -> list[FieldError]:
        """Evaluate the rule on each field that it applies to. It passes if there is none."""
        return [error for where, value in _each(obj, self.below) for error in self._errors(where, value)]

    def _errors(self, where: str, value: JsonValue) -> list[FieldError]:
        try:
            if any(all(check(value) for check in checks) for checks in self.alternatives):
                return []
        except _NoSuchKeyError as error:
            text = self.message.removeprefix("failed rule: ")
            return [invalid(where or "<nil>", self.self_type, f"no such key: {error} evaluating rule: {text}")]
        path = f"{where}{self.field_path}".removeprefix(".") or "<nil>"
        if isinstance(value, dict | list):
            return [FieldError(path, ErrorType.INVALID, f"Invalid value: {self.message}")]
        return [invalid(path, value, self.message)]


def _each(value: JsonValue, path: tuple[str, ...], where: str = "") -> Iterator[tuple[str, JsonValue]]:
    """Yield the values at `path`, each with its field path."""
    if not path and value is not None:
        yield where.removeprefix("."), value
    elif isinstance(value, dict) and path[0] == _ANY_KEY:
        for key, each in value.items():
            yield from _each(each, path[1:], f"{where}[{key}]")
    elif isinstance(value, dict):
        yield from _each(value.get(path[0]), path[1:], f"{where}.{path[0]}")


class _NoSuchKeyError(Exception):
    """A rule reads a field that is not set."""


def read_rules(schema: JsonObject, below: tuple[str, ...] = ()) -> tuple[tuple[Rule, ...], tuple[str, ...]]:
    """Return a schema's supported rules, and the texts of the unsupported ones."""
    rules: list[Rule] = []
    ignored: list[str] = []
    for given in schema.get("x-kubernetes-validations", ()):
        alternatives = [_checks(each) for each in given["rule"].split("||")]
        if None in alternatives:
            ignored.append(given["rule"])
            continue
        message = given.get("message") or f"failed rule: {given['rule'].strip()}"
        rules.append(
            Rule(
                below=below,
                alternatives=tuple(checks for checks in alternatives if checks is not None),
                message=message,
                field_path=given.get("fieldPath", ""),
                self_type=schema.get("type", ""),
            )
        )
    values = schema.get("additionalProperties")
    for name, each in (schema.get("properties", {}) | ({_ANY_KEY: values} if isinstance(values, dict) else {})).items():
        more, unread = read_rules(each, (*below, name))
        rules += more
        ignored += unread
    if isinstance(items := schema.get("items"), dict):
        more, unread = read_rules(items)
        ignored += [*unread, *(rule.message for rule in more)]
    return tuple(rules), tuple(ignored)


def _checks(text: str) -> tuple[Check, ...] | None:
    checks = [_check(term.strip()) for term in text.split("&&")]
    return None if any(check is None for check in checks) else tuple(check for check in checks if check)


def _check(text: str) -> Check | None:
    if found := _HAS.fullmatch(text):
        path, negated = _names(found[2]), found["negated"] is not None
        return lambda value: _at(value, path)[0] is not negated
    found = _TERM.fullmatch(text)
    if found is None:
        return None
    path = _names(found[2] or found[4] or "")
    compare, sized = _OPERATORS[found["operator"]], bool(found["size"])
    literal = found["literal"]
    bound = literal[1:-1] if literal[0] in "\"'" else json.loads(literal)

    def check(value: JsonValue) -> bool:
        there, held = _at(value, path)
        if not there:
            raise _NoSuchKeyError(path[-1])
        return bool(compare(len(held) if sized else held, bound))

    return check


def _names(dotted: str) -> tuple[str, ...]:
    return tuple(name for name in dotted.split(".") if name)


def _at(value: JsonValue, path: tuple[str, ...]) -> tuple[bool, JsonValue]:
    for name in path:
        if not isinstance(value, dict) or name not in value:
            return False, None
        value = value[name]
    return True, value
