"""Writes and reads the message in which the `Waiting` condition lists hook responses (HOK-7, HOK-8).

The status has no other record of the responses, and a plugin may be older or newer than the operator. The wording here
and in `refusal_text` is therefore a stored format.
"""

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from nodewright.words import shortened

_RESPONSES_SHOWN: Final = 5
_NAMES_SHOWN: Final = 10
_ENTRY: Final = re.compile(
    r"(?:^|; )(?P<nodes>[-a-z0-9.]+(?:, [-a-z0-9.]+)*)(?: and (?P<more>[0-9]{1,9}) more)?: hook (?P<hook>[^;]+?) "
    r"(?:denied the node|denied batch [0-9]+|got no decision from endpoint [^:]+): "
)


class Listed(NamedTuple):
    """One response of a hook, with the nodes that it blocks. `more` counts those that are not named."""

    hook: str
    text: str
    nodes: Sequence[str]
    more: int


def dump(refusals: Mapping[str, str]) -> str:
    """List each response with the nodes that it blocks, most frequent first. `refusals` has each node's text."""
    nodes = defaultdict[str, list[str]](list)
    for name in sorted(refusals):
        nodes[refusals[name]].append(name)
    ranked = sorted(nodes.items(), key=lambda each: -len(each[1]))[:_RESPONSES_SHOWN]
    return "; ".join(f"{shortened(names, _NAMES_SHOWN)}: {text}" for text, names in ranked)


def parse(message: str) -> list[Listed]:
    """Return the responses that `dump` has listed."""
    entries = list(_ENTRY.finditer(message))
    ends = [*(each.start() for each in entries[1:]), len(message)]
    return [
        Listed(entry["hook"], message[entry.end() : end], entry["nodes"].split(", "), int(entry["more"] or 0))
        for entry, end in zip(entries, ends, strict=False)
    ]
