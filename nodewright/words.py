"""Formats numbers, lists and untrusted text for people to read."""

import re
from collections.abc import Sequence
from typing import Final

UNPRINTABLE: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")
"""Characters that control a terminal or reorder a line. Tab and newline are not among them."""


def printable(text: str, *, one_line: bool = False) -> str:
    """Escape control characters, so that text from a file or a cluster cannot control a terminal (CLI-16)."""
    escaped = UNPRINTABLE.sub(lambda found: found[0].encode("unicode_escape").decode(), text)
    return escaped.replace("\n", "\\n") if one_line else escaped


def counted(number: int, what: str) -> str:
    """Return the number followed by the noun in the singular or plural, such as `1 node` or `2 nodes`."""
    return f"{number} {what}" if number == 1 else f"{number} {what}s"


def shortened(names: Sequence[str], most: int | None) -> str:
    """Join at most `most` names and count the rest, such as `a, b and 3 more`. If `most` is None, join all names."""
    more = 0 if most is None else len(names) - most
    return ", ".join(names) if more <= 0 else f"{', '.join(names[:most])} and {more} more"
