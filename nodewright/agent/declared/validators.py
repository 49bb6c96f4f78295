"""Runs the command in `validate` on a copy of a file's new content (CFG-3)."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import Final

from nodewright.agent import durable
from nodewright.agent.declared.entries import Entry
from nodewright.agent.declared.ledger import create_private
from nodewright.agent.declared.machine import Machine
from nodewright.agent.errors import AgentError

SKIPPED: Final = "only validate, which needs the running system"
_DIRECTORY: Final = "/run/nodewright-validate"
"""Only root can enter it, it is in memory, and no program takes a file there for a drop-in (HST-8)."""


def run(machine: Machine, command: Sequence[str], target: str, entry: Entry) -> None:
    """Raise AgentError unless the command accepts the entry. The copy has the target's name, mode and owner."""
    seen = ("validated", *command, target, entry.fingerprint)
    if not command or not machine.live or entry.content is None or seen in machine.facts:
        return
    directory, name = machine.path(_DIRECTORY), PurePosixPath(target).name
    durable.remove_tree(directory)
    directory.mkdir(mode=0o700, parents=True)
    try:
        create_private(directory / name, entry.content)
        with contextlib.suppress(PermissionError):
            os.chown(directory / name, entry.uid, entry.gid)
        (directory / name).chmod(entry.mode)
        result = machine.ask(*(each.replace("{path}", f"{_DIRECTORY}/{name}") for each in command))
    finally:
        durable.remove_tree(directory)
    if result.code != 0:
        problem = str(result.error()).replace(f"{_DIRECTORY}/{name}", target)
        raise AgentError(f"validate rejected the new content, so the file is unchanged: {problem}")
    machine.facts[seen] = True
