"""Writes the timestamped output of the agent and its steps to stdout, stderr and a log on the host (AGT-6)."""

from __future__ import annotations

import contextlib
import os
import re
import sys
import time
from collections.abc import Iterator
from datetime import datetime, timezone
from pathlib import Path
from typing import BinaryIO, Final

from nodewright.agent import durable
from nodewright.agent.host import Host
from nodewright.agent.settings import Settings

KEPT_LOGS: Final = 5
"""The number of logs kept per step; the oldest are removed (AGT-6)."""

_US: Final = "nodewright-agent: "
_DATE: Final = r"\d{4}-?\d\d-?\d\d[0-9TZ:.+_-]*"
_MODE: Final = 0o644


class Output:
    """Writes output lines. A failure to write never fails a step."""

    def __init__(self, host: Host | None = None, directory: str | None = None) -> None:
        self._host = host
        self._directory = directory
        """The log directory on the host, or None to write no logs."""
        self._log: BinaryIO | None = None

    @classmethod
    def of_package(cls, host: Host, settings: Settings, package: str, version: str) -> Output:
        """Create the `Output` for a package's steps. It also writes log files on the host, if the settings allow."""
        return cls(host, f"{settings.log_dir}/{package}/{version}" if settings.write_logs else None)

    def say(self, text: str) -> None:
        """Write one of the agent's own messages to stdout."""
        for line in text.splitlines():
            self.out(_ours(line))

    def warn(self, text: str) -> None:
        """Write one of the agent's own warnings to stderr."""
        for line in text.splitlines():
            self.err(_ours(line))

    def out(self, line: bytes) -> None:
        """Write one line of a step's stdout, given without its newline."""
        self._write(sys.stdout.buffer, line)

    def err(self, line: bytes) -> None:
        """Write one line of a step's stderr, given without its newline."""
        self._write(sys.stderr.buffer, line)

    @contextlib.contextmanager
    def log_of(self, step: str) -> Iterator[None]:
        """Inside the `with` block, also write all output to a new log file for the step."""
        self._log = self._open(step)
        try:
            yield
        finally:
            if self._log is not None:
                with contextlib.suppress(OSError):
                    os.fsync(self._log.fileno())
                    self._log.close()
                self._log = None

    def _write(self, stream: BinaryIO, line: bytes) -> None:
        stamped = b"%s %s\n" % (_now().encode(), line)
        try:
            stream.write(stamped)
            stream.flush()
        except OSError:
            _nobody_reads(stream)
        if self._log is not None:
            try:
                self._log.write(stamped)
            except OSError as error:
                log, self._log = self._log, None
                with contextlib.suppress(OSError):
                    log.close()
                self.warn(f"can no longer write to the log file on the host: {error}")

    def _open(self, step: str) -> BinaryIO | None:
        if self._host is None or self._directory is None:
            return None
        try:
            directory = self._host.path(self._directory)
            durable.make_directory(directory)
            began = datetime.now(timezone.utc).strftime("%Y%m%dT%H%M%S.%fZ")
            descriptor = os.open(
                directory / f"{step}-{began}.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, _MODE
            )
            with contextlib.suppress(OSError):  # another package of the image may be cleaning up too
                _keep_newest(directory, step)
            return os.fdopen(descriptor, "ab", buffering=0)
        except OSError as error:
            self.warn(f"cannot create the log of {step} on the host: {error}")
            return None


def _nobody_reads(stream: BinaryIO) -> None:
    """Redirect a broken stream to /dev/null. Otherwise Python's final flush would fail and change the exit code."""
    nowhere = os.open(os.devnull, os.O_WRONLY)
    os.dup2(nowhere, stream.fileno())
    os.close(nowhere)


def _ours(line: str) -> bytes:
    return f"{_US}{line}".encode("utf-8", "backslashreplace")


def _now() -> str:
    return datetime.now(timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def _keep_newest(directory: Path, step: str) -> None:
    """Remove all but the newest `KEPT_LOGS` logs of the step.

    The step's name must match exactly. For example, the logs of `tune-disk` do not count as logs of `tune`.
    """
    of_step = re.compile(rf"{re.escape(step)}-{_DATE}\.log")
    logs = [path for path in directory.iterdir() if of_step.fullmatch(path.name)]
    # The host's clock may have been set back, so logs dated in the future count as the oldest.
    now = time.time_ns()
    logs.sort(key=lambda path: ((at := path.stat().st_mtime_ns) <= now, at, path.name), reverse=True)
    for path in logs[KEPT_LOGS:]:
        path.unlink()
