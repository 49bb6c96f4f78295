"""The mode `inspect`: looks at the host within a time limit, and reports (INS-1, INS-2).

It takes no lock, so it never delays a stage. It writes no flag, history or log to the host.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import sys
from collections.abc import Iterator, Mapping
from dataclasses import fields
from pathlib import Path
from typing import BinaryIO, Final

from nodewright.agent import __version__, config, report
from nodewright.agent.arguments import Invocation
from nodewright.agent.declared import contract, stage
from nodewright.agent.errors import AgentError
from nodewright.agent.host import Host
from nodewright.agent.modes import Mode
from nodewright.agent.output import Output
from nodewright.agent.report import Change, Options, Report
from nodewright.agent.settings import Settings
from nodewright.agent.shutdown import Shutdown
from nodewright.agent.tracing import Tracer

_LOGGED_BYTES: Final = 64 * 1024
_NOT_RUN: Final = 126
"""From this exit code on, a shell reports a program that could not start or was killed."""


def run(invocation: Invocation, environment: Mapping[str, str]) -> int:
    """Inspect the package and return the exit code."""
    given = json.loads(environment.get(report.VARIABLE, "{}"))
    options = Options(**{each.name: given[each.name] for each in fields(Options) if each.name in given})
    inspect = stage.inspect if contract.VARIABLE in environment else _run_checks
    try:
        with _limited(options.seconds):
            found = inspect(invocation, environment, options, _BoundedOutput())
    except (Exception, _Stopped) as error:  # noqa: BLE001 - a failure to run is never drift
        found = Report("unknown", message=str(error) or type(error).__name__)
    with contextlib.suppress(OSError), stage.TERMINATION_LOG.open("r+b") as file:
        file.write(found.encoded(options.limit).encode())
    sys.stdout.write(f"{found.encoded(report.LONGEST_LOG_LINE)}\n")
    return report.EXIT_CODES[found.result]


def _run_checks(invocation: Invocation, environment: Mapping[str, str], options: Options, output: Output) -> Report:
    """Run the checks of an image package."""
    host = Host(invocation.root_mount)
    package = config.load(host.path(invocation.copy_dir))
    modes = ("apply-check", "config-check", *(["post-interrupt-check"] if options.interrupted else []))
    steps = [step for mode in modes for step in package.modes.get(mode, ())]
    if not steps:
        raise AgentError(f"the package has no steps for {' or '.join(modes)}; add one, or remove driftDetection")
    runner = Mode(
        invocation,
        package,
        package=package.name,
        host=host,
        settings=Settings.from_environment(environment),
        environment=environment,
        output=output,
        tracer=Tracer({}, __version__),
        shutdown=Shutdown(),
    )
    changes = []
    for step, code in runner.exit_codes(steps):
        if code in step.returncodes:
            continue
        if not 0 <= code < _NOT_RUN:
            raise AgentError(f"check {step.name} could not run to its end (exit code {code})")
        changes.append(Change(f"checks[{step.name}]", f"exit code {code}", "passing", interrupt=True))
    return Report("differs" if changes else "same", list(dict.fromkeys(changes)))


class _Stopped(BaseException):
    """Passes every handler that would take the end of a check for its result."""


@contextlib.contextmanager
def _limited(seconds: int) -> Iterator[None]:
    """End the block and its programs after that many seconds, or on SIGTERM."""

    def stop(number: int, _frame: object) -> None:
        _kill_children()
        raise _Stopped(f"the checks took over {seconds} s" if number == signal.SIGALRM else "the pod was stopped")

    before = {number: signal.signal(number, stop) for number in (signal.SIGALRM, signal.SIGTERM)}
    signal.alarm(seconds)
    try:
        yield
    finally:
        signal.alarm(0)
        for number, handler in before.items():
            signal.signal(number, handler)


def _kill_children() -> None:
    """Kill the programs that this process has started. Each leads its own process group."""
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError, IndexError):
            if int((path / "stat").read_bytes().rpartition(b")")[2].split()[1]) == os.getpid():
                os.killpg(int(path.name), signal.SIGKILL)


class _BoundedOutput(Output):
    """Logs only the beginning of what checks print. All of it goes to stdout, so that the report is the last line."""

    _room = _LOGGED_BYTES

    def _write(self, stream: BinaryIO, line: bytes) -> None:
        if self._room > 0:
            super()._write(sys.stdout.buffer, line[: self._room])
            self._room -= len(line) + 32
            if self._room <= 0:
                super()._write(sys.stdout.buffer, b"nodewright-agent: further output is dropped")
