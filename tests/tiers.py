"""Runs `make test` or `make test-all`: `python -m tests.tiers test`.

A tier is a list of nox sessions. They run one after another beside a simulation, also after a failure, and a summary of
each suite's result, time and skipped tests comes last. The sessions leave their JUnit reports in `REPORTS`, which is
where the counts come from.
"""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from xml.etree import ElementTree

ROOT = Path(__file__).resolve().parents[1]
REPORTS = ROOT / "build/reports"
NO_GO = "No Go on the PATH"


@dataclass(frozen=True)
class Step:
    """Sessions to run in order. `background` runs beside them at the lowest priority, so it must not depend on the real
    clock.
    """

    sessions: tuple[str, ...]
    background: str | None = None


# The simulation runs in virtual time, and takes the CPU that mypy and the waiting clusters leave.
_TEST = Step(("lint", "types", "unit", "promises", "cluster-control-plane", "chart"), background="simulation-short")
TIERS = {
    "test": (_TEST,),
    "test-all": (
        _TEST,
        Step(
            ("contract", "cluster-slow", "chart-slow", "cluster-embedded", "cluster-oldest", "faults"),
            background="simulation-long",
        ),
        Step(("unit-slow", "lowest", "other-pythons", "release", "workflows")),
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
    lines = [f"Summary of make {tier}"]
    for each in results:
        counts = {"passed": each.passed, "failed": len(each.failed), "skipped": each.skipped.total()}
        counted = ", ".join(f"{count} {what}" for what, count in counts.items() if count)
        lines.append(f"  {each.session:<22} {each.verdict:<8} {_minutes(each.seconds):>8}  {counted}".rstrip())
        lines += [f"      failed: {name}" for name in each.failed[:10]]
        lines += [f"      {count} skipped: {reason}" for reason, count in each.skipped.most_common()]
        lines += [f"      not run: {reason}" for reason in each.not_run]
    failed, skipped = ([each.session for each in results if each.verdict == it] for it in ("FAILED", "SKIPPED"))
    without_go = [each.session for each in results if any(NO_GO in why for why in (*each.skipped, *each.not_run))]
    verdict = f"FAILED ({', '.join(failed)})" if failed else "INCOMPLETE" if skipped or without_go else "passed"
    lines.append(f"make {tier}: {verdict} after {_minutes(seconds)}.")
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
    shutil.rmtree(reports, ignore_errors=True)
    reports.mkdir(parents=True)
    began, results = time.monotonic(), []
    for step in steps:
        with contextlib.ExitStack() as stack:
            if step.background is not None:
                finish = stack.enter_context(_in_background(step.background, command(step.background), reports))
            for session in step.sessions:
                started = time.monotonic()
                with _process(command(session)) as process:
                    results.append(read_result(session, process.wait(), time.monotonic() - started, reports))
            if step.background is not None:
                results.append(finish())
    print(f"\n{summary(tier, results, time.monotonic() - began)}", flush=True)
    return int(any(each.code != 0 for each in results))


@contextlib.contextmanager
def _process(command: Sequence[str], **options) -> Iterator[subprocess.Popen]:
    """A process group that gets one SIGINT if the tier is interrupted, so that pytest stops its clusters."""
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.DEVNULL, start_new_session=True, **options) as process:
        try:
            yield process
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGINT)
                process.wait()


@contextlib.contextmanager
def _in_background(session: str, command: Sequence[str], reports: Path) -> Iterator[Callable[[], Result]]:
    """Start the session at the lowest priority; yields a function that waits for it and prints its output."""
    # Linux also gives each session of processes a share of its own, hence the file in /proc.
    lowest = ["sh", "-c", '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 19 "$@"', "sh", *command]
    log, began = reports / f"{session}.log", time.monotonic()
    with (
        log.open("wb") as output,
        ThreadPoolExecutor(1) as waiter,
        _process(lowest, stdout=output, stderr=subprocess.STDOUT) as process,
    ):
        ended = waiter.submit(lambda: (process.wait(), time.monotonic() - began))

        def finish() -> Result:
            print(f"Waiting for {session}, whose output is in {log}", flush=True)
            code, seconds = ended.result()
            print(log.read_text("utf-8", errors="replace"), flush=True)
            return read_result(session, code, seconds, reports)

        yield finish


def main() -> int:
    if len(sys.argv) != 2 or sys.argv[1] not in TIERS:
        sys.exit(f"usage: python -m tests.tiers {'|'.join(TIERS)}")
    for stop in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, signal.default_int_handler)
    try:
        return run_tier(sys.argv[1], TIERS[sys.argv[1]], REPORTS)
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
