"""Writes YAML that is meant to be pasted into a manifest."""

import re
from typing import Final

import yaml

from nodewright.words import UNPRINTABLE

_NOT_TEXT: Final = re.compile(r"[yYnN]|[-+]?\.?[0-9][0-9a-fA-FoOxX_]*\.?[0-9_]*([eE][-+]?[0-9]+)?")
"""Text that PyYAML leaves unquoted, and that kubectl reads as a boolean or a number."""
_LINE_BREAKS: Final = re.compile("[\r\x85\u2028\u2029]")


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, data: object) -> bool:
        return True


def _text(dumper: yaml.SafeDumper, text: str) -> yaml.ScalarNode:
    is_quoted = UNPRINTABLE.search(text) or _LINE_BREAKS.search(text) or _NOT_TEXT.fullmatch(text)
    is_block = "\n" in text and not text.endswith("\n\n") and text != "\n"  # those would end the document with "..."
    style = '"' if is_quoted else "|" if is_block else '"' if "\n" in text else None
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style)


_Dumper.add_representer(str, _text)


def dump(value: object) -> str:
    """Return the value as YAML, with files as blocks and control characters escaped."""
    text = yaml.dump(value, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=1 << 30)
    return yaml.dump(value, Dumper=_Dumper, sort_keys=False, width=1 << 30) if UNPRINTABLE.search(text) else text
