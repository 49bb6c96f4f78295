"""Detects invisible characters that break YAML, which often come from web pages, chats and word processors."""

import re
import unicodedata
from typing import Final

import yaml

_INVISIBLE: Final = re.compile("[\u00a0\u00ad\u1680\u2000-\u200f\u202a-\u202f\u205f\u2060\u3000\ufeff]")
_IN_SYNTAX: Final = re.compile(
    rf"""^[ \t-]*(?:[\w./"'-]+:? *["']?)?({_INVISIBLE.pattern})|["'\]}}] *({_INVISIBLE.pattern})""", re.MULTILINE
)
"""Matches an invisible character in the indentation, beside a key or after a closing quote.

Anywhere else, such a character is ordinary text and does not break the YAML.
"""
_LINES_BACK: Final = 3
"""How many lines before a parser error are searched, because the parser often fails after the invisible character."""
_MISALIGNED: Final = re.compile(r"expected <block end>, but found '(<block (mapping|sequence) start>|-|\?)'")
"""Matches the parser's errors for a key or list item that is not aligned with its siblings."""
_MISPLACED_COLON: Final = "mapping values are not allowed here"


def describe_yaml_error(text: str, error: yaml.YAMLError) -> tuple[int, str]:
    """Return the line number of a YAML error (0 if unknown) and a description of its cause.

    If there is an invisible character near the error, the description names that character.
    """
    mark = getattr(error, "problem_mark", None)
    problem = str(getattr(error, "problem", None) or getattr(error, "reason", None) or error)
    if isinstance(error, yaml.reader.ReaderError) and isinstance(error.character, int):
        return text.count("\n", 0, error.position) + 1, f"{problem}: remove {_name(chr(error.character))}"
    if mark is None:
        return 0, problem
    lines = text.split("\n")
    line = lines[min(mark.line, len(lines) - 1)]
    if line.lstrip(" ").startswith("\t"):
        return mark.line + 1, "the line is indented with a tab; use spaces"
    if line.startswith("```"):
        return mark.line + 1, "the line is a Markdown code fence; remove it"
    for index in range(min(mark.line, len(lines) - 1), max(mark.line - _LINES_BACK, 0) - 1, -1):
        found = _IN_SYNTAX.search(lines[index])
        if found is not None:
            return index + 1, f"column {found.end()} has {_advice(found[0][-1])} ({problem})"
    # If a line is indented too far, the parser stops at its first colon. A later colon is part of an unquoted value.
    is_too_deep = problem == _MISPLACED_COLON and line.find(":") == mark.column
    if is_too_deep or _MISALIGNED.fullmatch(problem):
        return mark.line + 1, f"check the indentation of this line and the lines above it ({problem})"
    return mark.line + 1, problem


def invisible_hint(*texts: object) -> str:
    """Return a message suffix that names the first invisible character in the strings, or an empty string."""
    found = _INVISIBLE.search(" ".join(text for text in texts if isinstance(text, str)))
    return "" if found is None else f"; it contains {_advice(found[0])}"


def _advice(character: str) -> str:
    is_space = unicodedata.category(character) == "Zs"
    return f"{_name(character)}: {'replace it with a normal space' if is_space else 'remove it'}"


def _name(character: str) -> str:
    return f"U+{ord(character):04X} ({unicodedata.name(character, 'control character').lower()})"
