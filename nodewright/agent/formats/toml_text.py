"""Edits TOML in place, one statement at a time.

The libraries parse the file and write keys and values. tomlkit's own editing is not used: it loses the comments after
a removed table, and can move keys into another table when dotted keys change.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

import tomlkit
from tomlkit.exceptions import TOMLKitError

from nodewright.agent.formats import data

_TOKEN: Final = re.compile(
    r'"""(?:\\.|[^\\])*?"{3,5}|\'\'\'.*?\'{3,5}|"(?:\\.|[^"\\])*"|\'[^\']*\'|#[^\n]*|[^\s"\'#=\[\]{}]+|\S|\n', re.DOTALL
)


class _Statement(NamedTuple):
    """A table's header, or a key with its value."""

    table: list[str]
    path: list[str]
    line: int
    start: int
    value: int
    """Where the value starts, or 0 for a header."""
    end: int
    next_line: int


def load(text: str) -> Any:
    """Return the data, or raise ValueError."""
    if sys.version_info >= (3, 11):
        import tomllib  # many times faster than tomlkit

        return tomllib.loads(text)
    try:
        return tomlkit.parse(text).unwrap()
    except TOMLKitError as error:
        raise ValueError(str(error)) from None


def check(text: str) -> None:
    """Raise ValueError for an error of syntax."""
    load(text)


def put(text: str, path: Sequence[str], value: Any) -> Iterator[str]:
    """Set a key of an existing table."""
    yield _changed(text, list(path), value)


def delete(text: str, path: Sequence[str]) -> Iterator[str]:
    """Remove an existing key or table."""
    yield _changed(text, list(path), data.ABSENT)


def _changed(text: str, path: list[str], value: Any) -> str:
    if not text.endswith("\n"):
        return _changed(f"{text}\n", path, value).removesuffix("\n") if text else _added("", path, value)
    before, statements = load(text), list(_statements(text))
    if type(value) is int and isinstance(data.get(before, path), float):
        value = float(value)  # a manifest cannot tell 1.0 from 1, but programs that read TOML can
    wanted = data.changed(before, path, value)
    for each in statements:
        if each.value and _is_below(path, each.path) and (new := data.get(wanted, each.path)) is not data.ABSENT:
            return text[: each.value] + _inline(new) + text[each.end :]
    for each in reversed(statements):
        if _is_below(each.path, path):
            text = text[: each.line] + text[each.next_line :]
    rest = load(text)
    path = path[: data.reach(rest, path)]  # a table without a header ends with its last key
    return text if data.get(wanted, path) is data.ABSENT else _added(text, path, data.get(wanted, path))


def _added(text: str, path: list[str], value: Any) -> str:
    parent, statements = path[:-1], list(_statements(text))
    below = [each for each in statements if _is_below(each.path, parent)]
    dotted = [each for each in below if len(each.table) < len(parent)]
    own = dotted or [each for each in below if each.table == parent]
    indentation = text[own[-1].line : own[-1].start] if own else ""
    if dotted or not (isinstance(value, dict) or (parent and not own)):
        at = own[-1].next_line if own else 0 if statements else len(text)
        keys = {path[-1]: value}
        start = parent[len(own[-1].table) :] if own else []
        added = "".join(f"{indentation}{_key(*start, *names)} = {_inline(each)}\n" for names, each in data.leaves(keys))
    else:
        later = (each for each in statements if each.start >= below[-1].start and each.table == below[-1].table)
        at = max(each.next_line for each in later) if parent else len(text)
        added = "".join(_tables(path, value) if isinstance(value, dict) else _tables(parent, {path[-1]: value}))
    return text[:at] + (added if text else added.lstrip("\n")) + text[at:]


def _tables(path: list[str], table: dict[str, Any]) -> Iterator[str]:
    pairs = [f"{_key(name)} = {_inline(each)}\n" for name, each in table.items() if not isinstance(each, dict)]
    if pairs or not table:
        yield f"\n[{_key(*path)}]\n{''.join(pairs)}"
    for name, each in table.items():
        if isinstance(each, dict):
            yield from _tables([*path, name], each)


def _key(*names: str) -> str:
    return ".".join(tomlkit.key(name).as_string() for name in names)


def _inline(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{_key(name)} = {_inline(each)}" for name, each in value.items()) + "}"
    return "[" + ", ".join(map(_inline, value)) + "]" if isinstance(value, list) else tomlkit.item(value).as_string()


def _statements(text: str) -> Iterator[_Statement]:
    """Split valid TOML that ends with a line break."""
    table: list[str] = []
    tokens: list[re.Match[str]] = []
    line = depth = 0
    for token in _TOKEN.finditer(text):
        depth += (token[0] in ("[", "{")) - (token[0] in ("]", "}"))
        if token[0][0] not in "#\n":
            tokens.append(token)
        elif token[0] == "\n" and depth == 0:
            if tokens:
                start, end = tokens[0].start(), tokens[-1].end()
                if tokens[0][0] == "[":
                    table = _names(text[start:end].strip("[]"))
                    yield _Statement(table, table, line, start, 0, end, token.end())
                else:
                    at = [each[0] for each in tokens].index("=")
                    path = table + _names(text[start : tokens[at].start()])
                    yield _Statement(table, path, line, start, tokens[at + 1].start(), end, token.end())
            tokens, line = [], token.end()


def _names(key: str) -> list[str]:
    return next(data.leaves(load(f"{key} = 0")))[0]


def _is_below(path: list[str], parent: list[str]) -> bool:
    return path[: len(parent)] == parent
