"""A supervisor process (the keeper) that starts a control plane's servers and kills them when its parent exits.

It runs as a script with only the standard library, and ``Keeper`` controls it through a pipe. No server outlives a test
run:

- If the launcher ends, even by ``kill -9``, the keeper kills the servers and removes the folder. It detects this by the
  end of its pipe or by a new parent, because a fork of the launcher could keep the pipe open.
- If the keeper is killed, the kernel kills the servers through PR_SET_PDEATHSIG (Linux).

The launcher cannot start the servers itself. PR_SET_PDEATHSIG fires when the forking *thread* ends, so a server started
from a worker thread would die with it. The keeper has a single thread, which also makes the call between fork and exec
safe.
"""

from __future__ import annotations

import contextlib
import ctypes
import json
import os
import select
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

_PR_SET_PDEATHSIG = 1
_ANSWER_WITHIN = 30.0
_LOOK_MILLISECONDS = 250


class KeeperError(RuntimeError):
    """A command to the process that supervises the servers (the keeper) failed, or that process has exited."""


class Keeper:
    """Starts and controls a keeper, the process that supervises the servers. Safe to use from several threads."""

    def __init__(self, folder: Path, *, remove_folder: bool) -> None:
        self._lock = threading.Lock()
        arguments = [str(os.getpid()), str(folder), "remove" if remove_folder else "keep"]
        self._process = subprocess.Popen(
            [sys.executable, "-I", "-S", str(Path(__file__).resolve()), *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,  # Ctrl-C must reach only the launcher, which orders the shutdown
            cwd="/",
        )

    @property
    def pid(self) -> int:
        """The process ID of the keeper, which supervises the servers."""
        return self._process.pid

    def start(self, name: str, command: Sequence[str], *, log: Path, environment: Mapping[str, str]) -> int:
        """Start a server, append its output to ``log``, and return its process ID.

        Raises ``KeeperError`` if a server with that name is running.
        """
        answer = self._ask(order="start", name=name, command=list(command), log=str(log), environment=dict(environment))
        return int(answer["pid"])

    def signal(self, name: str, number: signal.Signals) -> None:
        """Send a signal to a server. Do nothing if it has exited."""
        self._ask(order="signal", name=name, number=int(number))

    def kill(self, name: str) -> None:
        """Kill a server, even a paused one, and wait until it is gone."""
        self._ask(order="kill", name=name)

    def exit_code(self, name: str) -> int | None:
        """Return a server's exit code (negative for a signal), or None while it runs."""
        code: int | None = self._ask(order="exit_code", name=name)["exit_code"]
        return code

    def close(self) -> None:
        """Stop all servers and their supervisor (the keeper), and wait until they have exited.

        Also remove the control plane's folder if ``remove_folder`` was set.
        """
        with self._lock, contextlib.ExitStack() as stack:
            for stream in (self._process.stdin, self._process.stdout):
                if stream is not None and not stream.closed:
                    stack.callback(stream.close)
            stack.callback(self._process.wait)
            if self._process.stdin is not None and not self._process.stdin.closed:
                with contextlib.suppress(BrokenPipeError):
                    self._process.stdin.close()

    def _ask(self, **order: object) -> dict[str, Any]:
        with self._lock:
            stdin, stdout = self._process.stdin, self._process.stdout
            if stdin is None or stdout is None or stdin.closed:
                raise KeeperError("The control plane's supervisor process (keeper) was closed.")
            try:
                stdin.write(json.dumps(order).encode() + b"\n")
                stdin.flush()
            except BrokenPipeError:
                raise KeeperError("The supervisor process (keeper) has exited, which killed the servers.") from None
            ready, _, _ = select.select([stdout], [], [], _ANSWER_WITHIN)
            line = stdout.readline() if ready else b""
        if not line:
            raise KeeperError("The control plane's supervisor process (keeper) does not respond.")
        answer: dict[str, Any] = json.loads(line)
        if "error" in answer:
            raise KeeperError(answer["error"])
        return answer


class _Servers:
    """The keeper's child processes, by name."""

    def __init__(self) -> None:
        self._children: dict[str, subprocess.Popen[bytes]] = {}
        self._end_with_me = _death_signal()

    def obey(self, order: Mapping[str, Any]) -> dict[str, Any]:
        name = order["name"]
        match order["order"]:
            case "start":
                return {"pid": self._start(name, order["command"], order["log"], order["environment"])}
            case "signal":
                self._children[name].send_signal(order["number"])  # does nothing to a child that was reaped
            case "kill":
                self._children[name].kill()
                self._children[name].wait()
            case "exit_code":
                return {"exit_code": self._children[name].poll()}
            case unknown:
                raise ValueError(f"unknown command {unknown}")
        return {}

    def _start(self, name: str, command: Sequence[str], log: str, environment: Mapping[str, str]) -> int:
        running = self._children.get(name)
        if running is not None and running.poll() is None:
            raise ValueError(f"{name} is running")
        with Path(log).open("ab") as output:
            child = subprocess.Popen(
                command,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                process_group=0,
                preexec_fn=self._end_with_me,  # safe: this process has one thread
            )
        self._children[name] = child
        return child.pid

    def kill_all(self) -> None:
        for child in self._children.values():
            child.kill()
        for child in self._children.values():
            child.wait()


def _death_signal() -> Callable[[], None] | None:
    if sys.platform != "linux":
        return None
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    keeper = os.getpid()

    def end_with_keeper() -> None:
        prctl(_PR_SET_PDEATHSIG, int(signal.SIGKILL), 0, 0, 0)
        if os.getppid() != keeper:  # it died before the line above
            os._exit(1)

    return end_with_keeper


def _serve(launcher: int, servers: _Servers) -> None:
    """Execute one command per line of standard input, until the input or the ``launcher`` process ends."""
    poll = select.poll()
    poll.register(0, select.POLLIN)
    pending = b""
    while os.getppid() == launcher:  # not by `os.pidfd_open`, which builds of Python such as conda's lack
        if not poll.poll(_LOOK_MILLISECONDS):
            continue
        received = os.read(0, 65536)
        if not received:
            return
        *lines, pending = (pending + received).split(b"\n")
        for line in lines:
            try:
                answer = servers.obey(json.loads(line))
            except (OSError, ValueError, KeyError) as error:
                answer = {"error": f"{type(error).__name__}: {error}"}
            os.write(1, json.dumps(answer).encode() + b"\n")


def _main(launcher: int, folder: Path, *, remove_folder: bool) -> None:
    signal.signal(signal.SIGTERM, lambda _number, _frame: sys.exit(0))
    servers = _Servers()
    try:
        with contextlib.suppress(BrokenPipeError):
            _serve(launcher, servers)
    finally:
        servers.kill_all()
        if remove_folder:
            shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    _main(int(sys.argv[1]), Path(sys.argv[2]), remove_folder=sys.argv[3] == "remove")
