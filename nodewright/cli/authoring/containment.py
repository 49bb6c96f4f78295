"""Finds commands in a step's shell script whose effect ends with the step's container (AGT-3).

This is a search for common spellings, not a shell parser.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

_READ_BYTES: Final = 1 << 18
"""An installer may have a large archive appended to its script."""

_SHELL: Final = re.compile(r"#!.*\b(?:a|ba|da|k|z)?sh\b")
_TEXT: Final = re.compile(
    r"""\\. | '[^']*' | "(?:\\.|[^"\\])*+" | (?<!\S)\#[^\n]*
    | (?<!<)<<-?[ ]*['"]?([A-Za-z_]\w*+).*?(?:\n\t*\1(?=\n)|\Z)""",
    re.DOTALL | re.VERBOSE,
)
"""Matches what is not a command: an escaped character, quoted text, a comment or a here-document."""

_COMMAND: Final = re.compile(
    r"""(?:^|[;&|(){`])[ \t]*+(?:(?:if|elif|then|else|do|while|until|!|sudo|exec)[ \t]++)*+
    (?:/usr)?(?:/s?bin/)?(?P<name>mount|umount|nohup|setsid)[ \t]++(?!-l[ \t]*(?:$|\|))[^\s|;&()>]""",
    re.MULTILINE | re.VERBOSE,
)


def contained_commands(script: Path) -> Iterator[str]:
    """Yield a warning for the first use of each such command."""
    with script.open("rb") as file:
        text = file.read(_READ_BYTES).decode("utf-8", "replace")
    if not _SHELL.match(text):
        return
    commands = _TEXT.sub(lambda found: (" " if found[0].startswith(("#", "\\\n")) else "_") * len(found[0]), text)
    first: dict[str, int] = {}
    for found in _COMMAND.finditer(commands):
        first.setdefault(found["name"], found.start("name"))
    for name, position in first.items():
        line = text.count("\n", 0, position) + 1
        if name.endswith("mount"):
            yield (
                f"line {line}: `{name}` changes the mounts of the step's container; "
                f"to change the host's, write: nsenter --target 1 --mount -- {name} ..."
            )
        else:
            yield f"line {line}: a process started with `{name}` ends with the step's container; use systemd-run"
