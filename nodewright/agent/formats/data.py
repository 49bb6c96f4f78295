"""Paths of keys in parsed data."""

from __future__ import annotations

import datetime
import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

ABSENT: Final[Any] = type("Absent", (), {"__repr__": lambda _: "absent"})()
"""The value of a key that does not exist."""
DEEPEST: Final = 64
"""The maximum nesting of lists and maps."""


def get(data: Any, path: Sequence[str]) -> Any:
    """Return the value at the path, or ABSENT."""
    for name in path:
        data = data.get(name, ABSENT) if isinstance(data, dict) else ABSENT
    return data


def changed(data: Any, path: Sequence[str], value: Any) -> Any:
    """Return a copy with the value at the path. ABSENT removes the key."""
    if not path:
        return value
    copy = dict(data) if isinstance(data, dict) else {}
    copy[path[0]] = changed(copy.get(path[0]), path[1:], value)
    if copy[path[0]] is ABSENT:
        del copy[path[0]]
    return copy


def reach(data: Any, path: Sequence[str]) -> int:
    """Return the length of the shortest part of the path that does not lead to a map, or else that of the path."""
    return next((size for size in range(1, len(path)) if not isinstance(get(data, path[:size]), dict)), len(path))


def leaves(data: Mapping[str, Any], path: Sequence[str] = ()) -> Iterator[tuple[list[str], Any]]:
    """Yield the path and value of everything that is not a map with keys."""
    for name, value in data.items():
        if isinstance(value, dict) and value:
            yield from leaves(value, [*path, name])
        else:
            yield [*path, name], value


def merged(base: Any, overlay: Any) -> Any:
    """Merge maps. Any other value of `overlay` replaces."""
    if not (isinstance(base, dict) and isinstance(overlay, dict)):
        return overlay
    return {**base, **{name: merged(base.get(name), value) for name, value in overlay.items()}}


def same(first: Any, second: Any) -> bool:
    """Compare like `==`, except that true is not 1 and NaN is NaN."""
    if first is second:
        return True
    if isinstance(first, dict) and isinstance(second, dict):
        return first.keys() == second.keys() and all(same(value, second[name]) for name, value in first.items())
    if isinstance(first, list) and isinstance(second, list):
        return len(first) == len(second) and all(map(same, first, second))
    if isinstance(first, float) and isinstance(second, float) and math.isnan(first):
        return math.isnan(second)
    return isinstance(first, bool) == isinstance(second, bool) and bool(first == second)


def is_deep(data: Any) -> bool:
    """Whether lists and maps are nested more than DEEPEST times."""
    level = [data]
    for _ in range(DEEPEST + 1):
        nested = [each for each in level if isinstance(each, (dict, list))]
        level = [child for each in nested for child in (each.values() if isinstance(each, dict) else each)]
    return bool(nested)


def stored(value: Any) -> Any:
    """Return a value as JSON data. TOML has dates and times, which JSON lacks."""
    if isinstance(value, dict):
        return {"map": {name: stored(each) for name, each in value.items()}}
    if isinstance(value, list):
        return [stored(each) for each in value]
    if isinstance(value, (datetime.date, datetime.time)):
        return {type(value).__name__: value.isoformat()}
    return {} if value is ABSENT else value


def recalled(value: Any) -> Any:
    """Return the value that `stored` was given."""
    if isinstance(value, list):
        return [recalled(each) for each in value]
    if not isinstance(value, dict):
        return value
    for kind, content in value.items():
        if kind == "map":
            return {name: recalled(each) for name, each in content.items()}
        return getattr(datetime, kind).fromisoformat(content)
    return ABSENT
