"""`python -m tests.benchmarks.soak --minutes 120`: rollouts without end, and what the operator's process holds after
each.

Every round edits two NodeWrights, now and then replaces a third by one of another name, and exchanges nodes for new
ones: whatever is kept by name, version or UID and never let go shows as growth. The exit code is 1 when memory grew by
more than `MOST_GROWTH` after the first quarter, or when tasks, files, sockets or threads were left over.

Relies on the embedded cluster, or with `--real` on a control plane.
"""

import argparse
import asyncio
import json
import os
import signal
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

from rich.console import Console
from rich.table import Table

from controller_runtime.testing.control_plane import Cluster, ControlPlane
from controller_runtime.testing.kubelets import Kubelets, Timing
from controller_runtime.transport import Client, NotFound, PatchType, load_config
from nodewright.api import keys
from nodewright.operator.caches.api_resources import NODEWRIGHT
from nodewright.simulator.embedded_process import EmbeddedProcess
from nodewright.simulator.installation import install
from nodewright.simulator.processes import AGENT_IMAGE, Processes
from tests.benchmarks.probes import cpu_seconds
from tests.cluster.harness import free_port

NODES: Final = 16
EXCHANGED: Final = 2
"""So many nodes go in each round, and as many of other names come."""
ROUND_SECONDS: Final = 300.0
"""A round that takes longer has failed."""
MOST_GROWTH: Final = 0.05
SPARE: Final = 12
"""So many tasks or open files more than at the end of the first quarter may be under way by chance."""
_OPERATOR: Final = """
import asyncio, gc, json, os, runpy, signal, sys
told = sys.argv.pop(1)
def tell(*_):
    tasks = len(asyncio.all_tasks())
    if child := os.fork():  # a copy counts what is alive: the operator's own garbage is for the operator to collect
        os.waitpid(child, 0)
        return
    gc.collect()
    with open(told, "w") as file:
        json.dump({"tasks": tasks, "objects": len(gc.get_objects())}, file)
    os._exit(0)
signal.signal(signal.SIGUSR1, tell)
runpy.run_module("nodewright.operator", run_name="__main__", alter_sys=True)
"""


@dataclass(frozen=True, slots=True)
class Sample:
    """What the process held when it had nothing to do."""

    minutes: float
    rounds: int
    rss_mib: float
    files: int
    threads: int
    tasks: int
    objects: int
    cpu_seconds: float


def left_over(samples: Sequence[Sample]) -> list[str]:
    """What grew since the end of the first quarter, as sentences; medians, since one sample may meet a request."""
    quarter = max(len(samples) // 4, 1)
    before, after = samples[quarter - 1 : 2 * quarter], samples[-quarter:]

    def median(of: Sequence[Sample], name: str) -> float:
        values = sorted(getattr(each, name) for each in of)
        return float(values[len(values) // 2])

    found: list[str] = []
    for name in ("rss_mib", "objects"):
        old, new = median(before, name), median(after, name)
        if new > old * (1 + MOST_GROWTH):
            found.append(f"{name} grew from {old:,.0f} to {new:,.0f}")
    for name in ("files", "threads", "tasks"):
        old, new = median(before, name), median(after, name)
        if new > old + SPARE:
            found.append(f"{name} grew from {old:.0f} to {new:.0f}")
    return found


class Soak:
    """The rounds, on a cluster with an operator."""

    def __init__(self, client: Client, kubelets: Kubelets) -> None:
        self._client = client
        self._kubelets = kubelets
        self._made = 0
        self._nodes: list[str] = []
        self._guest = ""

    async def exchange_nodes(self, count: int) -> None:
        """Delete the oldest nodes beyond `NODES` after `count` new ones have come."""
        for _ in range(count):
            self._made += 1
            self._nodes.append(f"node-{self._made:05d}")
            await self._kubelets.add_node(self._nodes[-1])
        while len(self._nodes) > NODES:
            await self._kubelets.delete_node(self._nodes.pop(0))

    async def round(self, number: int) -> None:
        """Edit everything, and return when all of it is complete. Raises TimeoutError."""
        drivers = _package("driver", f"1.0.{number}", interrupt={"type": "noop"})
        settings = {
            **_package("settings", "1.0.0", configMap={"a.conf": f"round {number}"}),
            **_package("tools", "2.0.0"),
        }
        wanted = {"drivers": drivers, "settings": settings}
        if number % 4 == 1:
            if self._guest:
                await self._client.delete(NODEWRIGHT, self._guest)
            self._guest = f"guest-{number}"
        wanted[self._guest] = _package("guest", "1.0.0", uninstall={"enabled": True})
        async with asyncio.timeout(ROUND_SECONDS):
            for name, packages in wanted.items():
                await self._apply(name, packages)
            await self.exchange_nodes(EXCHANGED)
            for name in wanted:
                await self._until_complete(name)

    async def _apply(self, name: str, packages: dict[str, Any]) -> None:
        spec = {"nodeSelectors": {}, "interruptionBudget": {"percent": 50}, "packages": packages}
        body = {"apiVersion": keys.API_VERSION, "kind": keys.NODEWRIGHT_KIND, "metadata": {"name": name}, "spec": spec}
        try:
            await self._client.patch(NODEWRIGHT, name, {"spec": spec}, PatchType.MERGE)
        except NotFound:
            await self._client.create(NODEWRIGHT, body)

    async def _until_complete(self, name: str) -> None:
        nodes = len(self._nodes)
        while True:
            found = json.loads(await self._client.get(NODEWRIGHT, name))
            wanted = {
                "status": "complete",
                "observedGeneration": found["metadata"]["generation"],
                "completeNodes": f"{nodes}/{nodes}",
            }
            if wanted.items() <= found.get("status", {}).items():
                return
            await asyncio.sleep(1.0)


def _package(name: str, version: str, **more: Any) -> dict[str, Any]:
    return {name: {"version": version, "image": f"registry.example/{name}", **more}}


def _sample(pid: int, told: Path, begun: float, rounds: int) -> Sample:
    told.unlink(missing_ok=True)
    os.kill(pid, signal.SIGUSR1)
    deadline = time.monotonic() + 30
    while not told.exists() or not told.read_text(encoding="utf-8").endswith("}"):
        if time.monotonic() > deadline:
            raise TimeoutError("the operator does not tell what it holds")
        time.sleep(0.05)
    held, process = json.loads(told.read_text(encoding="utf-8")), Path(f"/proc/{pid}")
    status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
    return Sample(
        minutes=round((time.monotonic() - begun) / 60, 1),
        rounds=rounds,
        rss_mib=round(int(status["VmRSS"].split()[0]) / 1024, 1),
        files=len(list((process / "fd").iterdir())),
        threads=int(status["Threads"]),
        cpu_seconds=cpu_seconds(pid),
        **held,
    )


async def _soak(
    cluster: Cluster, processes: Processes, pid: int, told: Path, options: argparse.Namespace
) -> list[Sample]:
    begun, samples = time.monotonic(), list[Sample]()
    async with Client(await load_config(cluster.admin_kubeconfig), user_agent="soak") as client:
        kubelets = Kubelets(client, timing=Timing(step_seconds=0.2, speed=10.0), heartbeat_seconds=30.0)
        serving = asyncio.create_task(kubelets.run(), name="kubelets")
        try:
            await kubelets.wait_ready()
            soak = Soak(client, kubelets)
            await soak.exchange_nodes(NODES)
            number = 0
            while time.monotonic() - begun < options.minutes * 60:
                number += 1
                next_round = time.monotonic() + options.every
                try:
                    await soak.round(number)
                except TimeoutError:
                    await asyncio.to_thread(processes.check_running, "operator")  # with its log, if that is why
                    raise
                await asyncio.sleep(max(next_round - time.monotonic(), 10.0))  # late writes, and quiet
                await asyncio.to_thread(processes.check_running, "operator")
                samples.append(await asyncio.to_thread(_sample, pid, told, begun, number))
                sys.stdout.write(json.dumps(asdict(samples[-1])) + "\n")
                sys.stdout.flush()
        finally:
            serving.cancel()
            with suppress(asyncio.CancelledError):
                await serving
    return samples


def main() -> int:
    """Run and tell; the process's exit code."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.soak", description=__doc__)
    parser.add_argument("--minutes", type=float, default=120.0)
    parser.add_argument("--every", type=float, default=60.0, help="seconds from one round to the next")
    parser.add_argument("--real", action="store_true", help="on a control plane instead of the embedded cluster")
    options = parser.parse_args()
    with ExitStack() as stack:
        cluster = stack.enter_context(ControlPlane() if options.real else EmbeddedProcess())
        processes = stack.enter_context(Processes())
        kubeconfig, told = install(cluster), processes.log("held")
        environment = {
            "AGENT_IMAGE": AGENT_IMAGE,
            "METRICS_PORT": f"127.0.0.1:{free_port()}",
            "METRICS_SECURE": "false",
            "PROBE_PORT": f"127.0.0.1:{free_port()}",
            "ENABLE_WEBHOOKS": "false",
            "JOB_TTL_SUCCEEDED": "1m",
        }
        command = ["-c", _OPERATOR, str(told), "--kubeconfig", str(kubeconfig)]
        pid = processes.start("operator", command, environment=environment)
        samples = asyncio.run(_soak(cluster, processes, pid, told, options))
    table = Table(*Sample.__dataclass_fields__)
    for sample in samples[:: max(len(samples) // 12, 1)]:
        table.add_row(*(f"{value:,}" for value in asdict(sample).values()))
    found = left_over(samples)
    console = Console(width=140)
    console.print(table)
    console.print("\n".join(found) or "Nothing grew.")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
