"""The host's record of what host packages own and of the originals (HST-4, HST-6).

One file serves all packages. It is replaced atomically, and only root can read it.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import os
from collections.abc import Mapping
from dataclasses import MISSING, fields
from pathlib import Path, PurePosixPath
from typing import Final

from nodewright.agent import durable
from nodewright.agent.declared.record import Record, Stored, digest
from nodewright.agent.errors import AgentError
from nodewright.agent.host import Host

DIRECTORY: Final = "/var/lib/nodewright"
BACKUPS: Final = f"{DIRECTORY}/backups"
_STATE: Final = f"{DIRECTORY}/host"
_FILE: Final = f"{_STATE}/ledger.json"
_FORMAT: Final = 1


class Ledger:
    """The stored state. Changes reach the disk with `save`."""

    def __init__(self, host: Host, types: Mapping[str, type[Stored]] | None) -> None:
        """Without `types`, the stored state is not read. A later agent may have written it."""
        self._host = host
        self.records: dict[str, Record] = {}
        self.declarations: dict[str, str] = {}
        """The digest of the declaration that each package last applied."""
        self.pending: list[str] = []
        """The refreshes, such as a reload of systemd, that written files still need."""
        self._directories: list[str] = []
        self._loaded_fields: dict[str, set[str]] = {}
        if types is not None and host.path(_FILE).exists():
            self._load(types)
        self._saved = self._text()

    def save(self) -> None:
        """Write the ledger durably, if it has changed."""
        if (text := self._text()) != self._saved:
            if not self._host.path(_STATE).is_dir():
                self._make_private(_STATE)
                text = self._text()  # it lists the new directories
            _write_private(self._host.path(_FILE), text.encode())
            self._saved = text

    def original(self, key: str) -> Path:
        """Return the file that holds the original content of an item."""
        return self._host.path(f"{_STATE}/{digest(key)}")

    def keep_original(self, key: str, content: bytes) -> None:
        """Store the original content of an item durably."""
        self._make_private(_STATE)
        _write_private(self.original(key), content)

    def keep_backup(self, name: str, content: bytes) -> str:
        """Store a backup, and return its path on the host. Beside the file, a program might read it as a drop-in."""
        self._make_private(BACKUPS)
        names = (f"{BACKUPS}/{name}.{number}" for number in itertools.count(1))
        free = next(each for each in names if not self._host.path(each).exists())
        _write_private(self._host.path(free), content)
        return free

    def make_directory(self, path: str) -> None:
        """Create a directory with its parents. `prune` removes them once they are empty."""
        if not self._host.path(path).is_dir():
            self._note_missing(path)
            self.save()
            durable.make_directory(self._host.path(path))

    def forget(self, key: str) -> None:
        """Drop the record of a restored item."""
        self.prune()
        del self.records[key]
        self.save()
        durable.remove(self.original(key))

    def prune(self) -> None:
        """Remove the empty directories that host packages created."""
        for each in sorted(self._directories, reverse=True):
            path = self._host.path(each, follow_last=False)
            with contextlib.suppress(OSError):
                path.rmdir()
                durable.sync_directory(path.parent)
            if not path.is_dir():
                self._directories.remove(each)

    def close(self) -> None:
        """Save the ledger, or remove it if it has nothing left to remember."""
        owners = {owner for record in self.records.values() for owner in record.owners}
        self.declarations = {owner: each for owner, each in self.declarations.items() if owner in owners}
        if self.records or self.pending:
            self.prune()
            self.save()
        elif self._host.path(DIRECTORY).exists():
            durable.remove_tree(self._host.path(_STATE))
            self._directories.append(DIRECTORY)
            self.prune()

    def _make_private(self, path: str) -> None:
        directory = self._host.path(path)
        if not directory.is_dir():
            self._note_missing(DIRECTORY)
            durable.make_directory(directory.parent)
            directory.mkdir(mode=0o700)
            durable.sync_directory(directory.parent)

    def _note_missing(self, path: str) -> None:
        for each in (path, *map(str, PurePosixPath(path).parents)):
            if each not in self._directories and not self._host.path(each).exists():
                self._directories.append(each)

    def _load(self, types: Mapping[str, type[Stored]]) -> None:
        try:
            stored = json.loads(self._host.path(_FILE).read_bytes())
            if stored["format"] != _FORMAT:
                raise AgentError(f"{_FILE} was written by a newer agent; use that agent's image")
            for each in stored["records"]:
                item = types[each["type"]](**each["item"])
                self.records[item.key] = Record(item, each["owners"], each["original"], each["notes"])
                self._loaded_fields[item.key] = set(each["item"])
            self.declarations, self.pending = stored["declarations"], stored["pending"]
            self._directories = stored["directories"]
        except (ValueError, KeyError, TypeError) as error:
            raise AgentError(
                f"{_FILE} is damaged or from a newer agent; repair it, or remove it to give up the saved originals"
            ) from error

    def _fields(self, item: Stored) -> dict[str, object]:
        """Add no field that has its default, so that an older agent can read the ledger until an item needs one."""
        defaults, kept = {each.name: each.default for each in fields(item)}, self._loaded_fields.get(item.key, ())
        return {
            name: value for name, value in vars(item).items() if name in kept or value != defaults.get(name, MISSING)
        }

    def _text(self) -> str:
        return json.dumps(
            {
                "format": _FORMAT,
                "records": [
                    {"type": each.item.TYPE, **vars(each), "item": self._fields(each.item)}
                    for each in self.records.values()
                ],
                "declarations": self.declarations,
                "pending": self.pending,
                "directories": self._directories,
            }
        )


def create_private(path: Path, content: bytes) -> None:
    """Create a file that only its owner can read from the start. An existing file or link is removed first."""
    durable.remove(path)
    with open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o400)) as file:
        file.write(content)


def _write_private(path: Path, content: bytes) -> None:
    with durable.replacing(path) as temporary:
        create_private(temporary, content)
    durable.sync_directory(path.parent)
