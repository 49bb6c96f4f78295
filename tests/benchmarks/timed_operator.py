"""`python -m tests.benchmarks.timed_operator FILE …`: the operator, which writes into the file the CPU milliseconds of each plan, and how
many of them were the garbage collector's.

The event loop stands still for as long. By the clock a pass takes longer wherever the operator shares its core with a control plane.
"""

import gc
import runpy
import sys
import time
from pathlib import Path
from statistics import quantiles

from nodewright.engine.plan import Engine
from nodewright.model.plan import Plan
from nodewright.model.snapshot import Snapshot


def summary(file: Path) -> str:
    """What the passes so far took."""
    passes = [tuple(map(float, line.split())) for line in file.read_text(encoding="utf-8").splitlines()]
    cuts = quantiles([took for took, _ in passes], n=100, method="inclusive")
    longest, collecting = max(passes)
    return (
        f"{len(passes)} passes: p50 {cuts[49]:.0f}, p99 {cuts[98]:.0f}, longest {longest:.0f} CPU ms"
        f" ({collecting:.0f} of them garbage collection)"
    )


def main() -> None:
    """Run the operator with the other arguments."""
    plan, collecting = Engine.plan, 0.0

    def collection(phase: str, _info: dict[str, int]) -> None:
        nonlocal collecting
        collecting += time.thread_time() if phase == "stop" else -time.thread_time()

    gc.callbacks.append(collection)
    with Path(sys.argv.pop(1)).open("a", buffering=1, encoding="utf-8") as file:

        def timed(self: Engine, snapshot: Snapshot, now: float) -> Plan:
            begun, collected = time.thread_time(), collecting
            made = plan(self, snapshot, now)
            file.write(f"{(time.thread_time() - begun) * 1000:.1f} {(collecting - collected) * 1000:.1f}\n")
            return made

        Engine.plan = timed  # type: ignore[method-assign]
        runpy.run_module("nodewright.operator", run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main()
