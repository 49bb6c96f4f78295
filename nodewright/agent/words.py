"""Plurals for the agent's messages. The agent cannot import `nodewright.words`, which is not in its image."""


def counted(number: int, what: str) -> str:
    """Return the number with its noun: `1 file`, `2 files`."""
    return f"{number} {what}" if number == 1 else f"{number} {what}s"
