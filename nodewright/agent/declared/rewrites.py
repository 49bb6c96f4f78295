"""Keeps edited keys in a file that the platform writes again at each boot (CFG-2).

The host has no parser at boot. So the agent keeps two copies, the platform's version and the edited one, and the
program's unit gets a step before its start: if the file is the platform's version again, the edited one replaces it.
Any other version stays, and drift detection reports the missing keys.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from nodewright.agent.declared import entries
from nodewright.agent.declared.entries import Entry
from nodewright.agent.declared.files import HEADER
from nodewright.agent.declared.item import Difference, Item, Record
from nodewright.agent.declared.machine import Machine
from nodewright.agent.errors import AgentError
from nodewright.agent.formats import data, documents

_DIRECTORY: Final = "/var/lib/nodewright-boot"
_PLAIN: Final = re.compile(r"[-\w./@]+", re.ASCII)


def is_plain(*names: str) -> bool:
    """Whether systemd and the shell take the names literally (HST-8)."""
    return all(_PLAIN.fullmatch(name) for name in names)


@dataclass(frozen=True)
class Copies(Item):
    """The two copies of a file, and the unit's step. `before_write` creates them and keeps them current.

    The package's interrupt reloads systemd, and so does a boot.
    """

    TYPE = "boot copies"
    LIVE = False
    ALWAYS_SAVED = True

    unit: str = ""

    @property
    def paths(self) -> tuple[str, str, str]:
        """The platform's version, the edited one, and the drop-in with the step."""
        copy = f"{_DIRECTORY}/{self.unit}"
        return f"{copy}.original", f"{copy}.edited", f"/etc/systemd/system/{self.unit}.d/zz-nodewright-keys.conf"

    def conflicts(self, other: Item) -> bool:
        return False

    def check(self, machine: Machine, leaving: Sequence[Record]) -> None:
        if not is_plain(self.target, self.unit):
            raise AgentError(f"a unit cannot name {self.target}; move the file to a path of letters and digits")
        for each in self.paths:
            entries.check_writable(machine, each)

    def tidy(self, machine: Machine) -> None:
        for each in self.paths:
            entries.tidy(machine, each)

    def read(self, machine: Machine) -> Any:
        return True

    def compare(self, machine: Machine, record: Record) -> Difference | None:
        _, edited, drop_in = self.paths
        if not machine.path(edited).exists() or machine.text(drop_in) == self._drop_in():
            return None
        return Difference(self.label, f"{drop_in} changed or absent", "as written", is_live=True)

    def apply(self, machine: Machine, record: Record) -> None:
        if machine.text(self.paths[2]) != self._drop_in():
            entries.write(machine, self.paths[2], Entry(self._drop_in().encode(), mode=0o644))

    def restore(self, machine: Machine, record: Record) -> None:
        for each in self.paths:
            entries.write(machine, each, Entry())

    def removal(self, record: Record) -> Difference | None:
        return None

    def _drop_in(self) -> str:
        (original, edited, path), target = self.paths, self.target
        step = (
            f'[ ! -s {edited} ] || [ ! -s {original} ] || [ "$$(cat {original})" != "$$(cat {target})" ] || '
            f'{{ echo "{path} sets the keys of NodeWright in {target} again"; cat {edited} >{target}; }}'
        )
        comment = f"# Sets keys again if {target} is back at its original. Remove {edited} to keep the original.\n"
        return f"{HEADER}{comment}[Service]\nExecStartPre=-/bin/sh -c '{step}'\n"


def before_write(machine: Machine, target: str, before: Entry, after: Entry) -> None:
    """Bring the copies of a file up to date, if it has that item."""
    record = machine.ledger.records.get(f"{Copies.TYPE} {target}")
    if record is None or not isinstance(record.item, Copies) or not (before.content and after.content):
        return
    paths = record.item.paths
    original, edited = (entries.read(machine, each).content for each in paths[:2])
    record.item.apply(machine, record)
    if not (original and edited and _has_edits(target, before.content, original, edited)):
        entries.write(machine, paths[0], Entry(before.content, mode=0o600))
    entries.write(machine, paths[1], Entry(after.content, mode=0o600))


def _has_edits(target: str, content: bytes, original: bytes, edited: bytes) -> bool:
    """Whether the content is based on the edited copy. If not, the platform has written a new version."""
    with contextlib.suppress(documents.UnreadableError):
        now, old, new = (
            documents.load(each, documents.format_of(target, each)) for each in (content, original, edited)
        )
        paths = [path for each in (old, new) for path, _ in data.leaves(each)]
        ours = [path for path in paths if not data.same(data.get(old, path), data.get(new, path))]
        return bool(ours) and all(data.same(data.get(now, path), data.get(new, path)) for path in ours)
    return False
