"""Edits JSON in place. New keys are indented like their neighbours."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

_SPACE: Final = re.compile(r"[ \t\r\n]*")
_DECODER: Final = json.JSONDecoder()


class _Member(NamedTuple):
    name: str
    start: int
    name_end: int
    value_start: int
    end: int


def check(text: str) -> None:
    """Raise ValueError for an error of syntax."""
    try:
        json.loads(text, parse_constant=_reject)
    except json.JSONDecodeError as error:
        raise ValueError(f"{error.msg.removesuffix(' at').lower()} in line {error.lineno}") from None


def load(text: str) -> Any:
    """Return the data. A blank file has no keys."""
    check(text if text.strip() else "{}")
    return json.loads(text) if text.strip() else {}


def put(text: str, path: Sequence[str], value: Any) -> Iterator[str]:
    """Set a key of an existing map."""
    text = text if text.strip() else "{}\n"
    start, members, end = _object(text, path[:-1])
    found = re.search(r'\n([ \t]+)"', text)
    unit, name = found[1] if found else "  ", json.dumps(path[-1], ensure_ascii=False)
    if not members:
        outer = _indentation(text, start)
        lead, tail = (f"\n{outer}{unit}", f"\n{outer}") if found or not path[:-1] else ("", "")
        yield f"{text[: start + 1]}{lead}{name}: {_written(value, lead, unit)}{tail}{text[end:]}"
        return
    member = next((each for each in reversed(members) if each.name == path[-1]), members[-1])
    lead = text[len(text[: member.start].rstrip()) : member.start]
    if member.name == path[-1]:
        yield text[: member.value_start] + _written(value, lead, unit) + text[member.end :]
    else:
        added = f",{lead}{name}{text[member.name_end : member.value_start]}{_written(value, lead, unit)}"
        yield text[: member.end] + added + text[member.end :]


def delete(text: str, path: Sequence[str]) -> Iterator[str]:
    """Remove a key, with all its repeats."""
    while True:
        start, members, end = _object(text, path[:-1])
        at = next((index for index, each in enumerate(members) if each.name == path[-1]), None)
        if at is None:
            yield text
            return
        if at > 0:
            text = text[: members[at - 1].end] + text[members[at].end :]
        elif len(members) > 1:
            text = text[: members[0].start] + text[members[1].start :]
        else:
            text = text[: start + 1] + text[end:]


def _object(text: str, path: Sequence[str]) -> tuple[int, list[_Member], int]:
    """Return the position of an object's opening brace, its members, and the position of its closing brace."""
    start = _skip(text, 0)
    members, end = _members(text, start)
    for name in path:
        start = next(each.value_start for each in reversed(members) if each.name == name)
        members, end = _members(text, start)
    return start, members, end


def _members(text: str, start: int) -> tuple[list[_Member], int]:
    members, at = [], _skip(text, start + 1)
    while text[at] != "}":
        name, name_end = _DECODER.raw_decode(text, at)
        value_start = _skip(text, _skip(text, name_end) + 1)
        end = _DECODER.raw_decode(text, value_start)[1]
        members.append(_Member(name, at, name_end, value_start, end))
        at = _skip(text, end)
        at = _skip(text, at + 1) if text[at] == "," else at
    return members, at


def _written(value: Any, lead: str, unit: str) -> str:
    """Return a value's text. `lead` is the white space before its key."""
    if "\n" not in lead:
        return json.dumps(value, ensure_ascii=False)
    return json.dumps(value, ensure_ascii=False, indent=unit).replace("\n", lead[lead.rindex("\n") :])


def _indentation(text: str, position: int) -> str:
    start = text.rfind("\n", 0, position) + 1
    return text[start : _skip(text, start)]


def _skip(text: str, position: int) -> int:
    found = _SPACE.match(text, position)
    return found.end() if found else position


def _reject(name: str) -> None:
    raise ValueError(f"{name} is not a number of JSON")
