"""A rollout and its floor at the same time, each with its own control plane on half of the cores.

On a shared host the machine's speed drifts by more than the two differ, so long runs that take turns say little. Here
both meet the same drift. They swap their cores every few seconds, and the cores of the one that ends first are kept
busy.

    python -m tests.benchmarks.side_by_side 1000x3
"""

import argparse
import contextlib
import os
import sys
import time
from collections.abc import Iterator
from concurrent.futures import Future, ProcessPoolExecutor, wait
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final

from tests.benchmarks.cases import parse_cases
from tests.benchmarks.floor_run import measure_floor
from tests.benchmarks.rollout import measure_rollout

SWAP_SECONDS: Final = 5.0


def _threads(pid: int) -> Iterator[int]:
    """Those of a process and of all that descend from it."""
    with contextlib.suppress(OSError):  # it has just ended
        for task in Path(f"/proc/{pid}/task").iterdir():
            yield int(task.name)
            for child in (task / "children").read_text().split():
                yield from _threads(int(child))


def _pin(pid: int, cores: list[int]) -> None:
    for thread in _threads(pid):
        with contextlib.suppress(ProcessLookupError):
            os.sched_setaffinity(thread, cores)


def _spin(seconds: float) -> None:
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        pass


def _share(pools: list[ProcessPoolExecutor], pids: list[int], runs: list[Future[Any]]) -> None:
    """Give each run its half of the cores until both have ended."""
    cores = sorted(os.sched_getaffinity(0))
    half = len(cores) // 2
    halves = [cores[:half], cores[half : 2 * half]]
    while not all(run.done() for run in runs):
        halves.reverse()
        for pool, pid, run, its in zip(pools, pids, runs, halves, strict=True):
            _pin(pid, its)
            if run.done():
                pool.submit(_spin, SWAP_SECONDS)
        wait(runs, timeout=SWAP_SECONDS)


def main() -> int:
    """Run one case and print both results."""
    parser = argparse.ArgumentParser(description="A rollout and its floor at the same time.")
    parser.add_argument("case", help="as in `python -m tests.benchmarks --cases`: 1000x3")
    (case,) = parse_cases(parser.parse_args().case)
    if len(os.sched_getaffinity(0)) < 2:
        parser.error("it takes two cores")
    with ExitStack() as stack:
        pools = [stack.enter_context(ProcessPoolExecutor(1)) for _ in range(2)]
        pids = [pool.submit(os.getpid).result() for pool in pools]
        rolling = pools[0].submit(measure_rollout, case, idle_seconds=0)
        flooring = pools[1].submit(measure_floor, case, records=True)
        _share(pools, pids, [rolling, flooring])
    rollout, floor = rolling.result(), flooring.result()
    lines = [
        f"{name}: wall {run.wall_seconds:.1f} s, all CPU {run.all_cpu_seconds:.0f} s {run.servers_cpu_seconds}, "
        f"calibration {run.calibration_ms:.2f} ms"
        for name, run in (("rollout", rollout), ("floor", floor))
    ]
    lines += [f"requests: {rollout.requests}", f"after `complete`: {rollout.late_writes}"]
    lines += [f"ratio: {rollout.wall_seconds / floor.wall_seconds:.2f}"]
    sys.stdout.write("\n".join(lines) + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
