"""Runs the operator and simulated kubelets as local processes, each with a log.

The control plane's ``Keeper`` ensures that no process outlives the caller. Fault tests, the benchmark and the
playground use this module to start, kill, pause and stop an operator. All calls are synchronous.
"""

import os
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Final, Self

from controller_runtime.testing.control_plane import Keeper

AGENT_IMAGE: Final = "ghcr.io/nvidia/nodewright/agent:6.4.2"
_CHECKOUT: Final = Path(__file__).resolve().parents[2]
_NO_PORTS: Final = {"METRICS_PORT": "0", "PROBE_PORT": "0", "WEBHOOK_PORT": "0", "ENABLE_WEBHOOKS": "false"}


class ProcessError(RuntimeError):
    """A process ended or did not become ready; the message ends with the tail of its log."""


class Processes:
    """A context manager for named processes. On exit they get SIGTERM in reverse start order, then SIGKILL."""

    def __init__(self) -> None:
        self._folder = Path(tempfile.mkdtemp(prefix="nodewright-processes-"))
        self._keeper = Keeper(self._folder, remove_folder=True)
        self._names: list[str] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        try:
            for name in reversed(self._names):
                self.stop(name)
        finally:
            self._keeper.close()
            shutil.rmtree(self._folder, ignore_errors=True)

    def start_operator(
        self, kubeconfig: Path, *, name: str = "operator", environment: Mapping[str, str] | None = None
    ) -> int:
        """Start ``nodewright operator`` with ``kubeconfig`` and return its process ID without waiting.

        The operator uses the production defaults, except that its ports and webhooks are off and ``AGENT_IMAGE`` is
        set. ``environment`` overrides these settings. If an earlier process had the same ``name``, the new process
        appends to the log of that process.
        """
        settings = {"AGENT_IMAGE": AGENT_IMAGE, **_NO_PORTS, **(environment or {})}
        return self.start(name, ["-m", "nodewright", "operator", "--kubeconfig", str(kubeconfig)], environment=settings)

    def start_operator_with_nodes(
        self, kubeconfig: Path, arguments: Sequence[str], *, environment: Mapping[str, str]
    ) -> int:
        """Start the module ``playground_nodes`` under the name ``operator``, and wait until its nodes exist."""
        command = ["-m", "nodewright.simulator.playground_nodes", str(kubeconfig), *arguments]
        settings = {"AGENT_IMAGE": AGENT_IMAGE, **_NO_PORTS, **environment}
        return self._start_and_wait("operator", command, 120.0, settings)

    def start_kubelets(
        self,
        kubeconfig: Path,
        *,
        nodes: int,
        arguments: Sequence[str] = (),
        name: str = "kubelets",
        within: float = 120.0,
    ) -> int:
        """Start simulated kubelets, wait until all ``nodes`` nodes exist, and return the process ID.

        ``arguments`` go to the module ``controller_runtime.testing.kubelets``. Raises ``ProcessError`` after ``within``
        seconds.
        """
        command = [
            "-m",
            "controller_runtime.testing.kubelets",
            "--kubeconfig",
            str(kubeconfig),
            "--nodes",
            str(nodes),
            *arguments,
        ]
        return self._start_and_wait(name, command, within, {})

    def _start_and_wait(self, name: str, command: Sequence[str], within: float, environment: Mapping[str, str]) -> int:
        began = self.log(name).stat().st_size if self.log(name).exists() else 0
        pid = self.start(name, command, environment=environment)
        deadline = time.monotonic() + within
        while b"ready" not in self.log(name).read_bytes()[began:].split():
            self.check_running(name)
            if time.monotonic() > deadline:
                raise ProcessError(f"{name}: not ready within {within:.0f} s.\n{self.log_tail(name)}")
            time.sleep(0.05)
        return pid

    def start(self, name: str, arguments: Sequence[str], *, environment: Mapping[str, str] | None = None) -> int:
        """Start the current Python interpreter with ``arguments`` and extra ``environment``. Return the process ID."""
        path = os.pathsep.join(filter(os.path.isabs, [str(_CHECKOUT), *os.getenv("PYTHONPATH", "").split(os.pathsep)]))
        inherited = {**os.environ, "PYTHONPATH": path, "PYTHONSAFEPATH": "1", "PYTHONUNBUFFERED": "1"}
        pid = self._keeper.start(
            name, [sys.executable, *arguments], log=self.log(name), environment={**inherited, **(environment or {})}
        )
        if name not in self._names:
            self._names.append(name)
        return pid

    def log(self, name: str) -> Path:
        """Return the path of the process's log, which has the output of all runs under this name.

        The file is removed when the ``with`` block ends.
        """
        return self._folder / f"{name}.log"

    def log_tail(self, name: str, lines: int = 20) -> str:
        """Return the last lines of the process's log."""
        text = self.log(name).read_text(encoding="utf-8", errors="replace")
        return "\n".join([f"--- {name}, last lines of its log", *text.splitlines()[-lines:]])

    def exit_code(self, name: str) -> int | None:
        """Return the exit code (negative for a signal), or None while the process runs."""
        return self._keeper.exit_code(name)

    def check_running(self, *names: str) -> None:
        """Raise ``ProcessError`` if any of the processes in ``names`` has ended. The error names the first of them."""
        for name in names:
            code = self.exit_code(name)
            if code is not None:
                raise ProcessError(f"{name} exited with code {code}.\n{self.log_tail(name)}")

    def kill(self, name: str) -> None:
        """Kill the process with SIGKILL and wait until it is gone."""
        self._keeper.kill(name)

    def pause(self, name: str) -> None:
        """Suspend the process with SIGSTOP."""
        self._keeper.signal(name, signal.SIGSTOP)

    def resume(self, name: str) -> None:
        """Resume a paused process."""
        self._keeper.signal(name, signal.SIGCONT)

    def stop(self, name: str, *, within: float = 30.0) -> int:
        """Stop the process with SIGTERM, or SIGKILL after ``within`` seconds.

        Return the exit code, also if the process had already ended.
        """
        self._keeper.signal(name, signal.SIGTERM)
        self._keeper.signal(name, signal.SIGCONT)  # a paused process would not handle SIGTERM
        deadline = time.monotonic() + within
        while (code := self.exit_code(name)) is None:
            if time.monotonic() > deadline:
                self.kill(name)
            time.sleep(0.02)
        return code
