"""Runs one program, in a chroot of the host or in the container, and forwards each output line (AGT-3, AGT-6)."""

from __future__ import annotations

import errno
import os
import selectors
import subprocess
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO, Callable, Final

from nodewright.agent.errors import AgentError

_CHUNK: Final = 1 << 16
_LONGEST_LINE: Final = 1 << 16
_LOOK_EVERY: Final = 0.1
_AFTERWARDS: Final = 1.0
"""How many seconds to keep reading output from background processes after the program has exited."""

Line = Callable[[bytes], None]


def run(
    command: Sequence[str],
    *,
    environment: Mapping[str, str],
    root: Path,
    directory: str,
    out: Line,
    err: Line,
    change_root: Callable[[Path], None] | None = None,
) -> int:
    """Run the command and return its exit code, or the negated signal number if a signal ended it.

    `root` is the program's root directory. The command and the working directory (`directory`) are resolved inside
    `root`. The program runs in its own session, so it does not receive signals that are sent to the agent.
    `change_root` enters `root` instead of a plain chroot.
    """

    def enter() -> None:
        if root != Path("/"):
            (change_root or os.chroot)(root)
        os.chdir(directory)

    try:
        process = subprocess.Popen(
            list(command),
            env=dict(environment),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            bufsize=0,
            start_new_session=True,
            preexec_fn=enter,
        )
    except OSError as error:
        raise AgentError(f"{command[0]} cannot be started: {_why(error)}") from error
    except subprocess.SubprocessError as error:
        raise AgentError(f"cannot enter {directory} in {root}; the agent needs root and CAP_SYS_CHROOT") from error
    with process:
        assert process.stdout is not None
        assert process.stderr is not None
        _pass_on(process, {process.stdout: _Lines(out), process.stderr: _Lines(err)})
    return process.returncode


class _Lines:
    """Splits output into lines. A very long line is forwarded in pieces."""

    def __init__(self, line: Line) -> None:
        self._line = line
        self._rest = b""

    def feed(self, data: bytes) -> None:
        *lines, self._rest = (self._rest + data).split(b"\n")
        for line in lines:
            self._line(line)
        while len(self._rest) > _LONGEST_LINE:
            self._line(self._rest[:_LONGEST_LINE])
            self._rest = self._rest[_LONGEST_LINE:]

    def end(self) -> None:
        if self._rest:
            self._line(self._rest)
            self._rest = b""


def _pass_on(process: subprocess.Popen[bytes], streams: Mapping[IO[bytes], _Lines]) -> None:
    """Forward the program's stdout and stderr until the program ends.

    Return even if a background process that the program started keeps these streams open.
    """
    ended_at: float | None = None
    with selectors.DefaultSelector() as selector:
        for stream, lines in streams.items():
            selector.register(stream, selectors.EVENT_READ, lines)
        while selector.get_map():
            if ended_at is None and process.poll() is not None:
                ended_at = time.monotonic()
            if ended_at is not None and time.monotonic() - ended_at > _AFTERWARDS:
                break
            for key, _ in selector.select(_LOOK_EVERY):
                data = os.read(key.fd, _CHUNK)
                if data:
                    key.data.feed(data)
                else:
                    selector.unregister(key.fileobj)
    for lines in streams.values():
        lines.end()


def _why(error: OSError) -> str:
    if error.errno == errno.ENOEXEC:
        return "it is not an executable format; a script must begin with #!"
    if error.errno == errno.ENOENT:
        return "the file, or the interpreter in its #! line, does not exist"
    return os.strerror(error.errno) if error.errno else str(error)
