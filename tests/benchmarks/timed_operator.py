"""`python -m tests.benchmarks.timed_operator FILE …`: the operator, which writes into the file the CPU milliseconds of
each plan, and how many of them were the garbage collector's; and into a file beside it when the API server accepted
each node's `complete`.

The event loop stands still for as long. By the clock a pass takes longer wherever the operator shares its core with a
control plane.
"""

import gc
import runpy
import sys
import time
from pathlib import Path
from statistics import quantiles

from nodewright.api.status import Status
from nodewright.engine.plan import Engine
from nodewright.model.node_plan import NodePlan
from nodewright.model.plan import Plan
from nodewright.model.snapshot import Snapshot
from nodewright.operator.writes.node_writes import NodeWrites
from nodewright.operator.writes.write_memory import Tally


def summary(file: Path) -> str:
    """What the passes so far took."""
    passes = [tuple(map(float, line.split())) for line in file.read_text(encoding="utf-8").splitlines()]
    cuts = quantiles([took for took, _ in passes], n=100, method="inclusive")
    longest, collecting = max(passes)
    return (
        f"{len(passes)} passes: p50 {cuts[49]:.0f}, p99 {cuts[98]:.0f}, longest {longest:.0f} CPU ms"
        f" ({collecting:.0f} of them garbage collection)"
    )


def completions(file: Path) -> dict[str, float]:
    """By node, when its `complete` was written, as `time.monotonic`, which is the same for all processes."""
    lines = _beside(file).read_text(encoding="utf-8").splitlines()
    return {name: float(moment) for name, moment in map(str.split, reversed(lines))}


def _beside(file: Path) -> Path:
    return file.with_suffix(".complete")


def main() -> None:
    """Run the operator with the other arguments."""
    plan, patch, collecting = Engine.plan, NodeWrites.patch, 0.0

    def collection(phase: str, _info: dict[str, int]) -> None:
        nonlocal collecting
        collecting += time.thread_time() if phase == "stop" else -time.thread_time()

    gc.callbacks.append(collection)
    path = Path(sys.argv.pop(1))
    with (
        path.open("a", buffering=1, encoding="utf-8") as file,
        _beside(path).open("a", buffering=1, encoding="utf-8") as complete,
    ):

        def timed(self: Engine, snapshot: Snapshot, now: float) -> Plan:
            begun, collected = time.thread_time(), collecting
            made = plan(self, snapshot, now)
            file.write(f"{(time.thread_time() - begun) * 1000:.1f} {(collecting - collected) * 1000:.1f}\n")
            return made

        async def noted(self: NodeWrites, plan: NodePlan, tally: Tally) -> bool:
            answer = await patch(self, plan, tally)
            if plan.patch is not None and Status.COMPLETE in plan.patch.labels.values():
                complete.write(f"{plan.node.name} {time.monotonic()}\n")
            return answer

        Engine.plan = timed  # type: ignore[method-assign]
        NodeWrites.patch = noted  # type: ignore[method-assign]
        runpy.run_module("nodewright.operator", run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main()
