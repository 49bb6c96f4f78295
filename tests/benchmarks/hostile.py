"""`python -m tests.benchmarks.hostile`: what the operator's process takes, and how fast it still answers, when others
do their worst.

Silent connections to each port, nodes with the largest annotations that a kubelet can write, a NodeWright of 1,000
packages; each on an embedded cluster of its own, with an operator as in production.
"""

import argparse
import asyncio
import contextlib
import json
import socket
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from rich.console import Console
from rich.table import Table

from controller_runtime.transport import Client, Conflict, load_config
from nodewright.operator.caches import api_resources as resources
from nodewright.simulator.embedded_process import EmbeddedProcess
from nodewright.simulator.installation import install
from nodewright.simulator.processes import Processes
from tests.benchmarks.operator_process import start_operator
from tests.benchmarks.probes import cpu_seconds, peak_rss_mib
from tests.cluster.harness import free_port

LARGEST: Final = 250 * 1024
"""Bytes of annotations: the API server takes 256 KiB."""


@dataclass(frozen=True, slots=True)
class Operated:
    """The operator beside its cluster."""

    cluster: EmbeddedProcess
    pid: int
    ports: dict[str, int]
    passes: Path
    """See `timed_operator`."""
    processes: Processes
    kubeconfig: Path

    def answers(self) -> float:
        """Seconds until `/readyz` says yes to a new connection; a refused one is tried again for a minute."""
        begun = time.monotonic()
        while time.monotonic() - begun < 60:
            with contextlib.suppress(urllib.error.URLError, ConnectionError, TimeoutError):
                urllib.request.urlopen(f"http://127.0.0.1:{self.ports['probes']}/readyz", timeout=10).close()
                return time.monotonic() - begun
            time.sleep(0.05)
        raise TimeoutError("no answer for a minute")


@contextlib.contextmanager
def operated(before: Callable[[EmbeddedProcess], None]) -> Iterator[Operated]:
    """An operator that finds what `before` made."""
    ports = {name: free_port() for name in ("metrics", "probes", "webhooks")}
    with EmbeddedProcess() as cluster, Processes() as processes:
        kubeconfig = install(cluster)
        before(cluster)
        settings = {
            "METRICS_PORT": f"127.0.0.1:{ports['metrics']}",
            "METRICS_SECURE": "false",
            "PROBE_PORT": f"127.0.0.1:{ports['probes']}",
            "WEBHOOK_PORT": f"127.0.0.1:{ports['webhooks']}",
            "ENABLE_WEBHOOKS": "true",
        }
        passes = processes.log("passes")
        pid = start_operator(processes, kubeconfig, profile=None, more=settings, passes=passes)
        yield Operated(cluster, pid, ports, passes, processes, kubeconfig)


def silent_connections(count: int) -> tuple[str, ...]:
    """They say nothing, and nobody closes them but the operator."""
    with operated(lambda _cluster: None) as operator:
        operator.answers()
        before, silent = peak_rss_mib(operator.pid), []
        for name in operator.ports:
            for _ in range(count):
                with contextlib.suppress(OSError):
                    silent.append(socket.create_connection(("127.0.0.1", operator.ports[name]), timeout=5))
        took = operator.answers()
        row = _row(f"{count:,} silent connections to each port", before, operator, took)
        for each in silent:
            each.close()
    return row


def large_annotations(count: int) -> tuple[str, ...]:
    """Nodes of which each kubelet wrote as much as it can."""
    note = "x" * LARGEST

    def nodes(cluster: EmbeddedProcess) -> None:
        bodies = (
            {"metadata": {"name": f"n{i:04}", "annotations": {"kubelet.example/note": note}}} for i in range(count)
        )
        asyncio.run(_create(cluster, bodies))

    return _with(f"{count:,} nodes with {LARGEST // 1024} KiB of annotations", nodes)


def many_packages(count: int) -> tuple[str, ...]:
    """One NodeWright."""
    packages = {f"p{i:04}x": {"version": "1.0.0", "image": f"registry.example/p{i}"} for i in range(count)}

    def objects(cluster: EmbeddedProcess) -> None:
        asyncio.run(_create(cluster, [{"metadata": {"name": f"n{i}"}} for i in range(10)]))
        path = cluster.folder / "wide.json"
        kind = {"apiVersion": "nodewright.nvidia.com/v1alpha1", "kind": "NodeWright", "metadata": {"name": "wide"}}
        path.write_text(json.dumps({**kind, "spec": {"packages": packages}}), encoding="utf-8")
        cluster.apply(path)

    return _with(f"a NodeWright of {count:,} packages on 10 nodes", objects)


def _with(what: str, before: Callable[[EmbeddedProcess], None]) -> tuple[str, ...]:
    with operated(lambda _cluster: None) as plain:
        plain.answers()
        usual = peak_rss_mib(plain.pid)
    with operated(before) as operator:
        took = operator.answers()
        time.sleep(5)  # what it does with them
        return _row(what, usual, operator, took)


def _row(what: str, before: float, operator: Operated, took: float) -> tuple[str, ...]:
    peak, cpu = peak_rss_mib(operator.pid), cpu_seconds(operator.pid)
    return (what, f"{before:.0f}", f"{peak:.0f}", f"{took:.2f}", f"{cpu:.1f}")


async def _create(cluster: EmbeddedProcess, bodies: Any) -> None:
    config = await load_config(cluster.admin_kubeconfig)
    async with Client(config, user_agent="hostile") as client:
        for body in bodies:
            with contextlib.suppress(Conflict):
                await client.create(resources.NODE, {"apiVersion": "v1", "kind": "Node", **body}, timeout=60)


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.hostile", description=__doc__)
    parser.add_argument("--count", type=int, default=5000, help="connections, and nodes")
    count = parser.parse_args().count
    table = Table("what", "peak MiB before", "peak MiB", "/readyz after s", "CPU s")
    for row in (silent_connections(count), many_packages(1000), large_annotations(count)):
        table.add_row(*row)
    Console(width=140).print(table)


if __name__ == "__main__":
    main()
