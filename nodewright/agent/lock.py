"""File locks that prevent two agents from working on the same package on a host at the same time (AGT-3a).

A Job can get two pods: the Job controller creates a second pod if the response to its first request is lost. The lock
is an `flock`, so the kernel releases it when the process ends. The lock file is never removed, because another agent
could still have the removed file locked. The lock file contains a description of the work that last succeeded. An agent
that had to wait for the lock reads this description, to avoid repeating the same work.

Packages that use the same image run concurrently, and share their flag and history files. Change these files only
inside the context manager `alone`.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import time
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO, Callable, Final

from nodewright.agent import durable
from nodewright.agent.host import Host
from nodewright.agent.output import Output
from nodewright.agent.shutdown import Shutdown

SAY_EVERY: Final = 30.0
"""Seconds between log lines while waiting for a lock."""

_LOOK_EVERY: Final = 0.2
_LOOK_SOON: Final = 0.02


class Lock:
    """A file lock that lets only one agent at a time work on a package."""

    def __init__(self, host: Host, root_dir: str, package: str, *, output: Output, shutdown: Shutdown) -> None:
        self._package = package
        self._name = f"{root_dir}/locks/{package}"
        self._path = host.path(self._name)
        self._output = output
        self._shutdown = shutdown

    def alone(self, work: str, run: Callable[[], bool]) -> bool:
        """Call `run` while holding the package's lock. Return whether the work succeeded.

        `work` describes what `run` does. If another agent completed the same `work` while this agent waited, `run` is
        not called. If locking fails, `run` is called without the lock.
        """
        with contextlib.ExitStack() as stack:
            try:
                durable.make_directory(self._path.parent)
                # Child processes do not inherit the descriptor, so a daemon started by a step does not hold the lock.
                file = stack.enter_context(self._path.open("a+b", buffering=0))
                waited = not _taken(file)
                if waited and not self._wait(file):
                    self._output.warn("not started because the agent was stopped while waiting for the lock")
                    return False
            except OSError as error:
                self._output.warn(f"{self._name} cannot be locked: {error.strerror}; continuing without the lock")
                return run()
            if waited and _noted(file) == work:
                self._output.say("the agent that held the lock already did this work; nothing to do")
                return True
            _note(file, "")
            succeeded = run()
            if succeeded:
                _note(file, work)
            return succeeded

    def _wait(self, file: BinaryIO) -> bool:
        """Wait for the lock. Return False if the agent is asked to stop first."""
        said: float | None = None
        while not _taken(file):
            if said is None or time.monotonic() - said >= SAY_EVERY:
                said = time.monotonic()
                self._output.say(f"waiting for another agent of {self._package} to release the lock {self._name}")
            if self._shutdown.wait(_LOOK_EVERY):
                return False
        return True


@contextlib.contextmanager
def alone(directory: Path, output: Output) -> Iterator[None]:
    """Hold a lock on the directory during the `with` block. If locking fails, run the block without the lock.

    Agents hold this lock only briefly, unless they are suspended or the disk hangs. A long wait for the lock is logged.
    """
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError):
            descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
            stack.callback(os.close, descriptor)
            said = time.monotonic()
            while not _taken(descriptor):
                if time.monotonic() - said >= SAY_EVERY:
                    said = time.monotonic()
                    output.say(f"waiting for another agent to release the lock on {directory}")
                time.sleep(_LOOK_SOON)
        yield


def _taken(file: BinaryIO | int) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _noted(file: BinaryIO) -> str:
    file.seek(0)
    return file.read().decode("utf-8", "replace")


def _note(file: BinaryIO, work: str) -> None:
    """Write `work` into the lock file, ignoring errors. If the text is lost, a waiting agent just repeats the work."""
    with contextlib.suppress(OSError):
        file.truncate(0)
        file.write(work.encode())
