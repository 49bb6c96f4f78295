"""Edits YAML in place. Only the text of the key changes, and that of the aliases which must keep its old value."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterator, Sequence
from typing import Any, Final

from nodewright.agent.formats.yaml_tree import Node, check, parse

__all__ = ["check", "delete", "load", "put"]

_PLAIN: Final = re.compile(r"[A-Za-z/][-\w./]*|\d+(\.\d+)?([KMGTP]i|m?s|m|h|%)", re.ASCII)
_WORDS: Final = frozenset({"y", "n", "yes", "no", "on", "off", "true", "false", "null"})
_UNPRINTABLE: Final = re.compile("[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")


def load(text: str) -> Any:
    """Return the data. A file without a document has no keys."""
    root = parse(text)
    return {} if root is None else root.value


def put(text: str, path: Sequence[str], value: Any) -> Iterator[str]:
    """Set a key of an existing map."""
    if parse(text) is None:
        yield f"{_ended(text)}{_flow(path[0])}:{_after_colon(value, '', '')}\n"
        return
    text, maps = _detached(text, path, removes=False)
    if pair := _pair(maps[-1], path[-1]):
        yield _replaced(text, maps[-1], *pair, value)
        return
    if not maps[-1].children and len(maps) > 1 and maps[-2].is_block:
        yield from put(text, path[:-1], {path[-1]: value})
    yield from _added(text, maps[-1], path[-1], value)


def delete(text: str, path: Sequence[str]) -> Iterator[str]:
    """Remove a key, with all its repeats."""
    text, maps = _detached(text, path, removes=True)
    parent, pair = maps[-1], _pair(maps[-1], path[-1])
    if pair is None:
        yield text
    elif not parent.is_block:
        pairs = parent.pairs()
        at = pairs.index(pair)
        start = pairs[at - 1][1].end if at else pair[0].start
        end = pair[1].end if at else pairs[1][0].start if len(pairs) > 1 else parent.end - 1
        yield from delete(text[:start] + text[end:], path)
    else:
        start, end = _line_start(text, pair[0].start), _line_end(text, pair[1])
        rest = (_comments(text, *pair) + text[end:])[1:]
        if len(parent.children) > 2:
            yield from delete(text[:start] + rest, path)
            return
        if outer := len(maps) > 1 and _pair(maps[-2], path[-2]):
            colon = _colon(text, outer[0])
            yield f"{text[:colon]} {{}}{text[colon:start]}{rest}"
        yield f"{text[: pair[0].start]}{{}}\n{rest}"


def _detached(text: str, path: Sequence[str], *, removes: bool) -> tuple[str, list[Node]]:
    """Return a text with equal data in which the key shares nothing with others, and the maps on the way to it."""
    root = parse(text)
    assert root is not None
    maps = [root]
    for name in path[:-1]:
        if (pair := _pair(maps[-1], name)) is None:  # it comes from `<<`
            return _detached(next(_added(text, maps[-1], name, maps[-1].value[name])), path, removes=removes)
        if pair[1].alias_of:
            return _detached(_replaced(text, maps[-1], *pair, pair[1].value), path, removes=removes)
        maps.append(pair[1])
    inherits = removes and path[-1] in maps[-1].inherited()
    pairs = [each for each in maps[-1].pairs() if each[0].name == path[-1] or (inherits and each[0].is_merge)]
    changing = {*maps, *(node for pair in pairs for each in pair for node in each.walk())}
    if aliases := [each for each in root.walk() if each.alias_of in changing]:
        for each in reversed(aliases):
            text = text[: each.start] + _flow(each.value) + text[each.end :]
        return _detached(text, path, removes=removes)
    if inherits:
        rest = {name: value for name, value in maps[-1].inherited().items() if name != path[-1]}
        for pair in (each for each in reversed(pairs) if each[0].is_merge):
            text = _replaced(text, maps[-1], *pair, rest)
        return _detached(text, path, removes=removes)
    return text, maps


def _pair(parent: Node, name: str) -> tuple[Node, Node] | None:
    return next((each for each in reversed(parent.pairs()) if each[0].name == name and not each[0].is_merge), None)


def _replaced(text: str, parent: Node, key: Node, old: Node, value: Any) -> str:
    if not parent.is_block:
        return f"{text[: key.end]}: {_flow(value)}{text[max(old.end, key.end) :]}"
    colon, end = _colon(text, key), _line_end(text, old)
    found = re.match(r"[^#\n]*?([ \t]+#.*)", text[colon if old.is_block else max(old.end, colon) : end])
    indentation = " " * (key.start - _line_start(text, key.start))
    comments = (found[1] if found else "") + _comments(text, key, old)
    return text[:colon] + _after_colon(value, indentation, comments) + text[end:]


def _comments(text: str, key: Node, value: Node) -> str:
    """Return the lines within a value that hold only a comment, each after a line break."""
    scalars = [each for each in (key, *value.walk()) if each.name is not None]
    gaps = (text[each.end - 1 : end] for each, end in zip(scalars, [*(n.start for n in scalars[1:]), value.end]))
    indentation = " " * (key.start - _line_start(text, key.start))
    return "".join(f"\n{indentation}{line}" for gap in gaps for line in re.findall(r"\n[ \t]*(#.*)", gap))


def _added(text: str, parent: Node, name: str, value: Any) -> Iterator[str]:
    if not parent.is_block:
        at = parent.children[-1].end if parent.children else parent.end - 1
        yield f"{text[:at]}{', ' * bool(parent.children)}{_flow(name)}: {_flow(value)}{text[at:]}"
        return
    key, last = parent.pairs()[-1]
    start = _line_start(text, key.start)
    indentation = " " * (key.start - start)
    entry = f"{indentation}{_flow(name)}:{_after_colon(value, indentation, '')}"
    end = _line_end(text, last)
    yield f"{text[:end]}\n{entry}{text[end:]}"
    yield f"{text[:start]}{entry}\n{text[start:]}"  # the line breaks after the last value are part of it


def _after_colon(value: Any, indentation: str, comment: str) -> str:
    """Return a value's text in a block, without the last line break."""
    inner = f"{indentation}  "
    if isinstance(value, dict) and value:
        return comment + "".join(f"\n{inner}{_flow(name)}:{_after_colon(v, inner, '')}" for name, v in value.items())
    return f" {_flow(value)}{comment}"


def _flow(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{_flow(name)}: {_flow(each)}" for name, each in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(_flow, value)) + "]"
    if isinstance(value, float):
        if not math.isfinite(value):
            return repr(value).replace("inf", ".inf").replace("nan", ".nan")
        return repr(value) if "." in repr(value) else repr(value).replace("e", ".0e")
    if isinstance(value, str) and _PLAIN.fullmatch(value) and value.lower() not in _WORDS:
        return value
    return _UNPRINTABLE.sub(lambda found: f"\\u{ord(found[0]):04x}", json.dumps(value, ensure_ascii=False))


def _colon(text: str, key: Node) -> int:
    """Return the position after a key's colon."""
    return text.index(":", key.end) + 1


def _line_start(text: str, position: int) -> int:
    return text.rfind("\n", 0, position) + 1


def _line_end(text: str, node: Node) -> int:
    """Return the position of the line break after a value. Blank lines after a block scalar do not count."""
    found = text.find("\n", len(text[: node.end].rstrip()))
    return len(text) if found < 0 else found


def _ended(text: str) -> str:
    return text if not text or text.endswith("\n") else f"{text}\n"
