"""Counts the values of a large text with libyaml, before the much slower loader reads it (CLI-9a)."""

import contextlib
from typing import Any, Final

import yaml

from nodewright.manifests.kubectl_yaml import MOST_VALUES
from nodewright.manifests.limits import TooLargeError

MOST_IN_A_FILE: Final = 4 * MOST_VALUES
_DEEPEST: Final = 1000
"""Beyond this depth libyaml gets slow, and the loader rejects the text anyway."""
_STEPS: Final[dict[type, int]] = {
    **dict.fromkeys((yaml.ScalarToken, yaml.AliasToken), 0),
    **dict.fromkeys((yaml.BlockMappingStartToken, yaml.BlockSequenceStartToken), 1),
    **dict.fromkeys((yaml.FlowMappingStartToken, yaml.FlowSequenceStartToken), 1),
    **dict.fromkeys((yaml.BlockEndToken, yaml.FlowMappingEndToken, yaml.FlowSequenceEndToken), -1),
    yaml.BlockEntryToken: 0,
}
"""How each token that is counted, or that ends a collection, changes the depth."""


def check_count(text: str) -> None:
    """Raise `TooLargeError` if a document or the whole text has too many values. Invalid YAML is left to the loader."""
    if len(text) <= MOST_VALUES or not yaml.__with_libyaml__:
        return
    depth = total = before = 0
    with contextlib.suppress(yaml.YAMLError, UnicodeError):
        scanner: Any = yaml.CSafeLoader(text)
        previous = None
        for token in map(type, iter(scanner.get_token, None)):
            is_empty_item, previous = token is previous is yaml.BlockEntryToken, token
            if (step := _STEPS.get(token)) is None or (token is yaml.BlockEntryToken and not is_empty_item):
                continue
            depth, total = depth + step, total + (step >= 0)
            if total - before > MOST_VALUES:
                raise TooLargeError(f"has a document above the limit of {MOST_VALUES:,} values")
            if total > MOST_IN_A_FILE:
                raise TooLargeError(f"is above the limit of {MOST_IN_A_FILE:,} values")
            if depth == 0:
                before = total
            elif depth > _DEEPEST:
                return
