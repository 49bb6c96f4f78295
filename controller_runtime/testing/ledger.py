"""The execution ledger: a record of what ran on the simulated nodes, independent of the cluster's objects.

Fault tests use the ledger to check that no stage ran twice or was skipped. The kubelets add an entry when a container
starts and when it ends. If the ledger has a file, each entry is also appended to the file as one JSON line, in a single
`write` call. Killing the simulator therefore loses no entries.
"""

import os
from enum import StrEnum
from pathlib import Path
from types import TracebackType
from typing import Self

import msgspec


class Event(StrEnum):
    """The type of event that a ledger entry records."""

    START = "start"
    END = "end"
    REFUSED = "refused"
    REBOOT = "reboot"


class Entry(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """One line of the ledger. `time` is Unix time in seconds.

    `outcome` is empty when a container starts. When a container ends, it is `succeeded`, `failed:<exit code>`,
    `killed:<cause>` (deleted, deadline, evicted, gone, shutdown) or `lost` (reboot).
    """

    time: float
    event: Event
    node: str
    pod_uid: str = ""
    pod: str = ""
    job: str = ""
    cr: str = ""
    package: str = ""
    version: str = ""
    stage: str = ""
    run: str = ""
    container: str = ""
    attempt: int = 0
    outcome: str = ""
    message: str = ""


class Ledger:
    """An append-only list of entries, optionally also written to a file. It is never truncated."""

    def __init__(self, path: Path | None = None) -> None:
        self.entries: list[Entry] = []
        self._encoder = msgspec.json.Encoder()
        self._file = (
            None if path is None else os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o644)
        )

    def record(self, entry: Entry) -> None:
        """Append one entry.

        Raises OSError if the file cannot be written, because an incomplete ledger proves nothing.
        """
        self.entries.append(entry)
        if self._file is not None:
            os.write(self._file, self._encoder.encode(entry) + b"\n")

    def close(self) -> None:
        """Close the file; the entries stay readable."""
        if self._file is not None:
            os.close(self._file)
            self._file = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


def read_ledger(path: Path) -> list[Entry]:
    """Read the entries of a ledger file, skipping an incomplete last line."""
    lines = path.read_bytes().split(b"\n")[:-1]
    decoder = msgspec.json.Decoder(Entry)
    return [decoder.decode(line) for line in lines]
