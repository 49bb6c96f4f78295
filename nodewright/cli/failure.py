"""The errors that end a command, each with a one-sentence message and an exit code (CLI-1)."""

from typing import Final

from nodewright.words import printable

FAILED: Final = 1
USAGE: Final = 2
INTERRUPTED: Final = 130


class CommandFailed(Exception):  # noqa: N818 - named after the event
    """The command failed. `str()` is the message for the user."""

    code = FAILED

    def __str__(self) -> str:
        return printable(super().__str__())


class WrongUsage(CommandFailed):
    """The command line is invalid."""

    code = USAGE
