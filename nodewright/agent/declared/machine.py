"""What an item works with: the host's files, its own tools and the ledger."""

from __future__ import annotations

import os
import subprocess
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO, Final

from nodewright.agent import disks, mounts, process
from nodewright.agent.declared.ledger import Ledger
from nodewright.agent.declared.record import Record, Stored
from nodewright.agent.errors import AgentError
from nodewright.agent.host import Host
from nodewright.agent.output import Output

UNITS: Final = "units"
INITRAMFS: Final = "kernelModules"
_REFRESHES: Final = {
    UNITS: [("systemctl", "daemon-reload")],
    INITRAMFS: [("update-initramfs", "-u"), ("dracut", "--force")],
}
"""The commands that make written files count. The first one that the host has is used."""

PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_CLONE_NEWNS: Final = 0x20000
_ERROR_LINES: Final = 4
_SHORTEST_SECRET: Final = 4


@dataclass(frozen=True)
class Result:
    """How a program ended."""

    program: str
    code: int
    out: str
    err: str

    def error(self) -> AgentError:
        """Return an error with the program's own last words (HST-9)."""
        lines = [line.strip() for line in (self.err.strip() or self.out).splitlines() if line.strip()]
        return AgentError(f"{self.program} exited with {self.code}: {' '.join(lines[-_ERROR_LINES:]) or 'no output'}")


@dataclass
class Machine:
    """A host, for the duration of one run."""

    host: Host
    ledger: Ledger
    output: Output
    live: bool
    """Whether the host is running. If not, no program is started (HST-10)."""
    environment: Mapping[str, str] = field(default_factory=dict)
    sources: Mapping[str, bytes | None] = field(default_factory=dict)
    """The contents for `contentFrom`. None means that the source does not exist; one that is not listed is unknown."""
    secrets: Sequence[str] = ()
    """Texts to hide in the output of programs."""
    run_scripts: bool = True

    def record(self, item: Stored) -> Record:
        """Return the item's record, or a new one that is not in the ledger."""
        return self.ledger.records.get(item.key) or Record(item)

    def path(self, path: str) -> Path:
        """Return where the agent finds a path of the host."""
        return self.host.path(path)

    def name(self, path: Path) -> str:
        """Return the host's name for a result of `path`."""
        return str("/" / path.relative_to(self.host.root)) if path.is_relative_to(self.host.root) else str(path)

    def text(self, path: str) -> str:
        """Return the text of a file on the host, or "" if it does not exist."""
        found = self.path(path)
        return found.read_bytes().decode("utf-8", "replace") if found.is_file() else ""

    def has(self, program: str) -> bool:
        """Whether the host has the program."""
        return any(self.path(f"{directory}/{program}").is_file() for directory in PATH.split(":"))

    @property
    def runs_systemd(self) -> bool:
        """Whether systemd is the host's running init system."""
        return self.live and self.path("/run/systemd/system").is_dir()

    def ask(self, *command: str, environment: Mapping[str, str] | None = None) -> Result:
        """Run a tool of the host. Its output goes to files, so it can finish even if the agent is killed."""
        assert self.live
        with _memory_file() as out, _memory_file() as err:
            try:
                code = subprocess.call(
                    command,
                    env={**self.environment, "PATH": PATH, "LC_ALL": "C", **(environment or {})},
                    stdin=subprocess.DEVNULL,
                    stdout=out,
                    stderr=err,
                    start_new_session=True,
                    preexec_fn=lambda: _enter(self.host.root),
                )
            except (OSError, subprocess.SubprocessError) as error:
                raise AgentError(f"{command[0]} cannot be started on the host: {error}") from error
            return Result(command[0], code, _read(out), _read(err))

    def run(self, *command: str) -> str:
        """Run a tool of the host and return its output. Raises AgentError if it fails."""
        result = self.ask(*command)
        if result.code != 0:
            raise result.error()
        return result.out

    def script(self, name: str, interpreter: Sequence[str], text: str) -> Result:
        """Run a script on the host and log its output. The script is never stored on a disk."""
        assert self.live
        last: deque[str] = deque(maxlen=_ERROR_LINES)

        def log(line: bytes) -> None:
            last.append(self.redacted(line.decode("utf-8", "replace")))
            self.output.out(last[-1].encode())

        with _memory_file() as file:
            file.write(text.encode())
            file.flush()
            code = process.run(
                [*interpreter, f"/proc/{os.getpid()}/fd/{file.fileno()}"],
                environment={"PATH": PATH, **self.environment},
                root=self.host.root,
                directory="/",
                out=log,
                err=log,
                change_root=_enter,
            )
        return Result(name, code, "\n".join(last), "")

    def redacted(self, text: str) -> str:
        """Hide the lines of the package's Secrets in a text (HST-8)."""
        lines = {line.strip() for secret in self.secrets for line in secret.splitlines()}
        for line in sorted(lines, key=len, reverse=True):
            if len(line) >= _SHORTEST_SECRET:
                text = text.replace(line, "***")
        return text

    def flush(self) -> None:
        """Make what the host's tools wrote durable."""
        disks.flush(self.host.root, self.output.warn)

    def needs_refresh(self, name: str) -> None:
        """Record, before a write, that a refresh must follow."""
        if name and self.live and name not in self.ledger.pending:
            self.ledger.pending.append(name)
            self.ledger.save()

    def refresh(self, names: Iterable[str] = tuple(_REFRESHES)) -> None:
        """Run those of the refreshes that are pending."""
        for name in names:
            if self.live and name in self.ledger.pending:
                for command in [each for each in _REFRESHES[name] if self.has(each[0])][:1]:
                    self.output.say(f"running {' '.join(command)}")
                    if (result := self.ask(*command)).code != 0:
                        raise AgentError(f"{name}: {result.error()}")
                    self.flush()
                self.ledger.pending.remove(name)
                self.ledger.save()


def _enter(root: Path) -> None:
    """Make the host's root this process's root. If it is the root of PID 1, do so by joining that mount namespace.

    A mount that is made after a plain chroot would stay in the pod.
    """
    if root != Path("/"):
        if os.access("/proc/1/root", os.F_OK) and root.samefile("/proc/1/root"):
            mounts.libc("setns", os.open("/proc/1/ns/mnt", os.O_RDONLY | os.O_CLOEXEC), _CLONE_NEWNS)
        else:
            os.chroot(root)
    os.chdir("/")


def _memory_file() -> BinaryIO:
    return os.fdopen(os.memfd_create("nodewright"), "a+b")


def _read(file: BinaryIO) -> str:
    file.seek(0)
    return file.read().decode("utf-8", "replace")
