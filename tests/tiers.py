"""Runs `make test`, `make test-rest` or `make test-all`: `python -m tests.tiers test`.

A tier is a list of nox sessions. They run in two lanes, also after a failure, and a summary of each suite's result,
time, CPU time and skipped tests comes last. The sessions leave their JUnit reports in `REPORTS`, which is where the
counts come from.
"""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from pathlib import Path
from xml.etree import ElementTree

ROOT = Path(__file__).resolve().parents[1]
REPORTS = ROOT / "build/reports"
NO_GO = "No Go on the PATH"
SEED = "NODEWRIGHT_SAMPLE_SEED"
# Linux also gives each session of processes a share of its own, hence the file in /proc.
_LOWEST_PRIORITY = ("sh", "-c", '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 19 "$@"', "sh")


@dataclass(frozen=True)
class Step:
    """Lanes of sessions that run concurrently. The step ends when all but `background` have ended."""

    sessions: tuple[str, ...]
    """Run in order, with their output in sight."""
    background: str | None = None
    """Runs beside later steps too, at the lowest priority, so it must not depend on the real clock."""
    beside: tuple[str, ...] = ()
    """Run in order. They mostly wait for a cluster."""

    @property
    def all_sessions(self) -> tuple[str, ...]:
        return (*self.sessions, *self.beside, *filter(None, [self.background]))


# mypy uses one core, so it comes first, while the control plane starts. `short` then uses all cores to the end.
_TEST = Step(("lint", "types", "short"), beside=("short-cluster",))
# The simulation runs in virtual time, so it shares the cores with the cluster suite best.
_REST = Step(("rest-simulation", "rest"), beside=("rest-cluster", "chart"))
TIERS = {
    "test": (_TEST,),
    "test-rest": (_REST,),
    "test-all": (
        # The simulation runs in virtual time, and takes the CPU that the other suites leave.
        replace(_TEST, background="histories-long"),
        replace(_REST, background="stories-long"),
        Step(("contract", "cluster-slow", "chart-slow", "cluster-embedded", "cluster-oldest", "faults")),
        Step(("unit-slow", "lowest", "other-pythons", "agent-oldest", "release", "workflows", "shellcheck")),
        Step(("package-managers",)),
    ),
}


@dataclass
class Result:
    """How one session ended."""

    session: str
    code: int
    seconds: float
    passed: int = 0
    failed: list[str] = field(default_factory=list)
    skipped: Counter[str] = field(default_factory=Counter)
    """Skipped tests by reason."""
    not_run: list[str] = field(default_factory=list)
    """Why the session, or a part of it, was left out."""
    cpu_seconds: float = 0.0
    """Of the session and the processes that it waited for."""

    @property
    def verdict(self) -> str:
        if self.code != 0:
            return "FAILED"
        return "SKIPPED" if not self.passed and (self.skipped or self.not_run) else "passed"


def read_result(session: str, code: int, seconds: float, reports: Path) -> Result:
    """The result with what the session left in its folder of `reports`."""
    result, folder = Result(session, code, seconds), reports / session
    if (by_nox := reports / f"{session}.json").exists():
        parts = json.loads(by_nox.read_text("utf-8"))["sessions"]
        result.not_run = [part["reason"] or "no reason given" for part in parts if part["result"] == "skipped"]
    for path in sorted(folder.glob("*.xml")):
        for case in ElementTree.parse(path).iter("testcase"):
            if case.find("failure") is not None or case.find("error") is not None:
                result.failed.append(f"{case.get('classname')}::{case.get('name')}")
            elif (skip := case.find("skipped")) is not None:
                result.skipped[skip.get("message", "")] += 1
            else:
                result.passed += 1
    return result


def summary(tier: str, results: Sequence[Result], seconds: float) -> str:
    """A line for each suite with its failures and skips below it, then the verdict."""
    lines = [f"Summary of make {tier}" + (f" {SEED}={os.environ[SEED]}" if SEED in os.environ else "")]
    for each in results:
        counts = {"passed": each.passed, "failed": len(each.failed), "skipped": each.skipped.total()}
        counted = ", ".join(f"{count} {what}" for what, count in counts.items() if count)
        times = f"{_minutes(each.seconds):>8} {each.cpu_seconds:>5.0f} CPU s"
        lines.append(f"  {each.session:<22} {each.verdict:<8} {times}  {counted}".rstrip())
        lines += [f"      failed: {name}" for name in each.failed[:10]]
        lines += [f"      {count} skipped: {reason}" for reason, count in each.skipped.most_common()]
        lines += [f"      not run: {reason}" for reason in each.not_run]
    failed, skipped = ([each.session for each in results if each.verdict == it] for it in ("FAILED", "SKIPPED"))
    without_go = [each.session for each in results if any(NO_GO in why for why in (*each.skipped, *each.not_run))]
    verdict = f"FAILED ({', '.join(failed)})" if failed else "INCOMPLETE" if skipped or without_go else "passed"
    cpu_seconds = sum(each.cpu_seconds for each in results)
    lines.append(f"make {tier}: {verdict} after {_minutes(seconds)} and {cpu_seconds:.0f} CPU seconds.")
    if skipped:
        lines.append(f"These suites did not run: {', '.join(skipped)}.")
    if without_go:
        lines.append(f"Go is missing, so the tests on a real control plane were skipped in: {', '.join(without_go)}.")
    return "\n".join(lines)


def _minutes(seconds: float) -> str:
    return "{}m {:02}s".format(*divmod(round(seconds), 60))


def _nox(session: str) -> list[str]:
    return [sys.executable, "-m", "nox", "-s", session, "--report", str(REPORTS / f"{session}.json")]


def run_tier(tier: str, steps: Sequence[Step], reports: Path, command: Callable[[str], list[str]] = _nox) -> int:
    """Run every session and print the summary; 1 if any failed."""
    reports.mkdir(parents=True, exist_ok=True)
    for session in (each for step in steps for each in step.all_sessions):
        shutil.rmtree(reports / session, ignore_errors=True)
        (reports / f"{session}.json").unlink(missing_ok=True)
    began = time.monotonic()
    results = _run_steps(steps, _Runner(reports, command))
    print(f"\n{summary(tier, results, time.monotonic() - began)}", flush=True)
    return int(any(each.code != 0 for each in results))


class _Runner:
    """Runs sessions from several threads, each in a process group of its own."""

    def __init__(self, reports: Path, command: Callable[[str], list[str]]) -> None:
        self._reports, self._command = reports, command
        self._lock, self._running, self._stopped = threading.Lock(), set(), False

    def log(self, session: str) -> Path:
        return self._reports / f"{session}.log"

    def run_logged(self, session: str, prefix: Sequence[str] = ()) -> Result:
        with self.log(session).open("wb") as output:
            return self.run(session, prefix, stdout=output, stderr=subprocess.STDOUT)

    def run(self, session: str, prefix: Sequence[str] = (), **options) -> Result:
        with self._lock:
            if self._stopped:
                raise CancelledError
            began, command = time.monotonic(), [*prefix, *self._command(session)]
            process = subprocess.Popen(command, cwd=ROOT, stdin=subprocess.DEVNULL, start_new_session=True, **options)
            self._running.add(process.pid)
        _, status, usage = os.wait4(process.pid, 0)
        with self._lock:
            self._running.remove(process.pid)
        process.returncode = os.waitstatus_to_exitcode(status)
        result = read_result(session, process.returncode, time.monotonic() - began, self._reports)
        return replace(result, cpu_seconds=usage.ru_utime + usage.ru_stime)

    def stop(self) -> None:
        """Start no more sessions, and send one SIGINT to those that run, so that pytest stops its clusters."""
        with self._lock:
            self._stopped = True
            for group in self._running:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(group, signal.SIGINT)


def _run_steps(steps: Sequence[Step], runner: _Runner) -> list[Result]:
    results, behind = [], {}
    with ThreadPoolExecutor(1) as first, ThreadPoolExecutor(1) as second, ThreadPoolExecutor(1) as third:
        try:
            for step in steps:
                if step.background is not None:
                    behind[step.background] = third.submit(runner.run_logged, step.background, _LOWEST_PRIORITY)
                shown = [first.submit(runner.run, each) for each in step.sessions]
                logged = {each: second.submit(runner.run_logged, each) for each in step.beside}
                results += [each.result() for each in shown]
                results += _awaited(logged, runner)
            return [*results, *_awaited(behind, runner)]
        finally:
            runner.stop()


def _awaited(logged: Mapping[str, Future[Result]], runner: _Runner) -> Iterator[Result]:
    """Wait for each session, and print its log."""
    for session, future in logged.items():
        print(f"Waiting for {session}, whose output is in {runner.log(session)}", flush=True)
        yield future.result()
        print(runner.log(session).read_text("utf-8", errors="replace"), flush=True)


def main() -> int:
    if len(sys.argv) != 2 or sys.argv[1] not in TIERS:
        sys.exit(f"usage: python -m tests.tiers {'|'.join(TIERS)}")
    for stop in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, signal.default_int_handler)
    if sys.argv[1] == "test-all":
        seed = os.environ.setdefault(SEED, str(int(time.time() // 86400)))  # consecutive days cover the tables
        print(f"The large tables are sampled. To repeat this sample: make test-all {SEED}={seed}", flush=True)
    try:
        return run_tier(sys.argv[1], TIERS[sys.argv[1]], REPORTS)
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
