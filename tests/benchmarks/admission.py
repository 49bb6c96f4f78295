"""``python -m tests.benchmarks.admission``: how long a review takes while the operator rolls out to 1,000 nodes.

A fresh control plane, simulated kubelets, the operator's replicas with their webhooks served (two, as `deploy/` has
them: one leads), and a process that asks them as an API server does through their Service: over HTTPS, on connections
that are kept, each replica's share of 200 reviews of a 100 KiB NodeWright at once, once a second, from before the
rollout begins until it is complete; once in between a NodeWright with 1,000 packages. A round's clock starts when its
first review is sent, and each review's when it is. Targets: p99 under a second, and under 100 ms for the 1,000
packages.
"""

import argparse
import asyncio
import base64
import json
import multiprocessing
import re
import ssl
import statistics
import sys
import time
from dataclasses import dataclass
from itertools import cycle, islice
from multiprocessing.synchronize import Event
from pathlib import Path
from typing import Any, Final

from rich.console import Console
from rich.table import Table

from controller_runtime.testing.control_plane import ControlPlane
from nodewright.api import keys
from nodewright.operator.admission.handlers import VALIDATE_NODEWRIGHT
from nodewright.operator.admission.serving import SERVICE
from nodewright.simulator.installation import NAMESPACE, install
from nodewright.simulator.processes import Processes
from tests.benchmarks import probes
from tests.benchmarks.cases import KUBELETS, Case
from tests.benchmarks.floor_run import wait_untainted
from tests.benchmarks.operator_process import start_with_webhooks, wait_leading
from tests.benchmarks.rollout import roll_out

TARGET_P99_MS, TARGET_LARGE_MS = 1000.0, 100.0
HOST: Final = f"{SERVICE}.{NAMESPACE}.svc"
PAUSE_SECONDS: Final = 1.0
_LETTERS: Final = "abcdefghijklmnopqrstuvwxyz"


@dataclass(frozen=True, slots=True)
class Asked:
    """Milliseconds of all reviews, and of those with 1,000 packages; what was not answered as it should have been."""

    reviews: list[float]
    large: list[float]
    rounds: int
    failures: list[str]

    def row(self, name: str) -> tuple[str, ...]:
        """For the table."""
        shown = (percentile(self.reviews, 50), percentile(self.reviews, 99), max(self.reviews))
        large = f"{statistics.median(self.large):.0f} / {max(self.large):.0f}" if self.large else ""
        return (name, str(len(self.reviews)), str(self.rounds), *(f"{each:.0f}" for each in shown), large)


@dataclass(frozen=True, slots=True)
class Cost:
    """The rollout's wall seconds, the leader's peak MiB, cores kept busy by strangers, and the replicas' CPU
    milliseconds a review.
    """

    wall: float
    peak: float
    strangers: float
    cpu_a_review: float


def percentile(values: list[float], percent: int) -> float:
    """The value that so many percent of the values do not exceed. Raises ValueError if there are none."""
    if not values:
        raise ValueError("nothing was measured")
    ordered = sorted(values)
    return ordered[max(0, -(-len(ordered) * percent // 100) - 1)]


def nodewright(packages: int, config_bytes: int = 0) -> dict[str, Any]:
    """A NodeWright for no node, with so many packages in a chain."""
    made: dict[str, Any] = {}
    before = ""
    for number in range(packages):
        name = "p" + "".join(_LETTERS[number // 26**place % 26] for place in range(3))
        made[name] = {"version": "1.2.3", "image": f"registry.example/{name}"}
        if before:
            made[name]["dependsOn"] = {before: "1.2.3"}
        if config_bytes:
            made[name]["configMap"] = {"a.conf": "x" * config_bytes}
        before = name
    spec = {"nodeSelectors": {"matchLabels": {"no": "node"}}, "packages": made}
    return {
        "apiVersion": keys.API_VERSION,
        "kind": keys.NODEWRIGHT_KIND,
        "metadata": {"name": "asked"},
        "spec": spec,
    }


def review(item: dict[str, Any]) -> bytes:
    """As an API server sends it for a creation."""
    request = {
        "uid": "0f1e2d3c-0000-4000-8000-000000000000",
        "kind": {"group": keys.GROUP, "version": keys.VERSION, "kind": keys.NODEWRIGHT_KIND},
        "name": item["metadata"]["name"],
        "operation": "CREATE",
        "object": item,
        "oldObject": None,
        "dryRun": False,
    }
    return json.dumps({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}).encode()


class Connection:
    """One connection that is kept, as an API server keeps it. It costs the asking process a fifth of what a review
    costs the operator, so that the latency is the operator's.
    """

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer

    async def ask(self, request: bytes) -> bytes:
        """The body of the answer. Raises OSError or EOFError when the connection is cut."""
        self._writer.write(request)
        head = await self._reader.readuntil(b"\r\n\r\n")
        length = re.search(rb"(?i)content-length: *([0-9]+)", head)
        if length is None:
            raise ConnectionError(f"an answer without a length: {head!r}")
        return await self._reader.readexactly(int(length[1]))


async def ask(ports: list[int], ca: str, at_once: int, ended: Event) -> Asked:
    """Ask in rounds until it has ended; the ports take turns."""
    trust = ssl.create_default_context(cadata=ca)
    small, large = post(review(nodewright(10, 100 * 1024 // 10))), post(review(nodewright(1000)))
    found = Asked([], [], 0, [])
    rounds = 0
    connections = [
        Connection(*await asyncio.open_connection("127.0.0.1", port, ssl=trust, server_hostname=HOST))
        for port in islice(cycle(ports), at_once)
    ]

    async def one(connection: Connection, request: bytes) -> float:
        began = time.perf_counter()
        try:
            text = await connection.ask(request)
            if not json.loads(text)["response"]["allowed"]:
                found.failures.append(text.decode())
        except (OSError, EOFError, ValueError) as error:
            found.failures.append(repr(error))
        return (time.perf_counter() - began) * 1000

    while not ended.is_set():
        found.reviews.extend(await asyncio.gather(*(one(each, small) for each in connections)))
        found.large.append(await one(connections[0], large))
        rounds += 1
        await asyncio.sleep(PAUSE_SECONDS)
    return Asked(found.reviews, found.large, rounds, found.failures)


def post(body: bytes) -> bytes:
    """The request, whole."""
    lines = (
        f"POST {VALIDATE_NODEWRIGHT}?timeout=10s HTTP/1.1",
        f"Host: {HOST}",
        "Content-Type: application/json",
        f"Content-Length: {len(body)}",
    )
    return "\r\n".join((*lines, "", "")).encode() + body


def _asker(ports: list[int], ca: str, at_once: int, ended: Event, answer: "multiprocessing.SimpleQueue[Asked]") -> None:
    answer.put(asyncio.run(ask(ports, ca, at_once, ended)))


def _during(ports: list[int], ca: str, at_once: int, run: Any) -> Asked:
    """Ask in a process of its own while `run` runs."""
    context = multiprocessing.get_context("spawn")
    ended, answer = context.Event(), context.SimpleQueue()
    process = context.Process(target=_asker, args=(ports, ca, at_once, ended, answer), daemon=True)
    process.start()
    try:
        run()
    finally:
        ended.set()
    found: Asked = answer.get()
    process.join(30)
    return found


def _ca_of(cluster: ControlPlane, within: float) -> str:
    deadline = time.monotonic() + within
    path = f"/api/v1/namespaces/{NAMESPACE}/secrets/{SERVICE}-tls"
    while (secret := cluster.request("GET", path)) is None:
        if time.monotonic() > deadline:
            raise TimeoutError(f"there is no Secret of the webhooks after {within:.0f} s")
        time.sleep(0.1)
    return base64.b64decode(secret["data"]["ca.crt"]).decode()


def measure(nodes: int, at_once: int, quiet_seconds: float, replicas: int) -> tuple[Asked, Asked, Cost]:
    """Reviews of an operator that has nothing to do, and of one that rolls out, and what that took."""
    case = Case(name=str(nodes), nodes=nodes)
    with ControlPlane(**case.kcm_limits()) as cluster, Processes() as processes:
        kubeconfig = install(cluster)
        kubelets = processes.start_kubelets(cluster.admin_kubeconfig, nodes=nodes, arguments=KUBELETS)
        started = [start_with_webhooks(processes, kubeconfig, name="operator")]
        wait_leading(cluster, processes, within=60.0)
        started += [start_with_webhooks(processes, kubeconfig, name=f"standby-{each}") for each in range(1, replicas)]
        operators, ports = [each[0] for each in started], [each[1] for each in started]
        ca = _ca_of(cluster, 30.0)
        time.sleep(2.0 * replicas)
        cpu = sum(map(probes.cpu_seconds, operators))
        quiet = _during(ports, ca, at_once, lambda: time.sleep(quiet_seconds))
        cpu = sum(map(probes.cpu_seconds, operators)) - cpu
        ours = {f"operator {number}": each for number, each in enumerate(operators)}
        meter = probes.Meter({**probes.servers_of(Path(cluster.folder)), "kubelets": kubelets, **ours})
        walls: list[float] = []
        wait_untainted(case, cluster)
        busy = _during(ports, ca, at_once, lambda: walls.append(asyncio.run(roll_out(case, cluster, processes))))
        each = cpu * 1000 / (len(quiet.reviews) + at_once)
        return quiet, busy, Cost(walls[0], probes.peak_rss_mib(operators[0]), meter.strangers(0.0), each)


def main(arguments: list[str] | None = None) -> int:
    """Parses the command line and runs; 1 if a target was missed or a review was not answered."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.admission", description=__doc__)
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--at-once", type=int, default=200, help="reviews at once")
    parser.add_argument("--replicas", type=int, default=2, help="of the operator, which share the reviews")
    parser.add_argument("--quiet-seconds", type=float, default=10.0, help="how long it is asked before the rollout")
    options = parser.parse_args(arguments)
    console = Console(highlight=False, width=None if sys.stdout.isatty() else 160)
    console.print(probes.machine())
    quiet, busy, cost = measure(options.nodes, options.at_once, options.quiet_seconds, options.replicas)
    table = Table("", "reviews", "rounds", "p50 ms", "p99 ms", "most ms", "1,000 packages: median / most ms")
    table.add_row(*quiet.row("nothing else to do"))
    table.add_row(*busy.row(f"rollout to {options.nodes} nodes"))
    console.print(table)
    p99, large = percentile(busy.reviews, 99), statistics.median(busy.large)
    console.print(
        f"rollout {cost.wall:.1f} s, operator's peak {cost.peak:.0f} MiB and {cost.cpu_a_review:.2f} CPU ms a review, "
        f"strangers {cost.strangers:.2f} cores (the asking process among them)"
    )
    for name, is_met in (
        (f"p99 under {TARGET_P99_MS:.0f} ms during the rollout", p99 < TARGET_P99_MS),
        (f"1,000 packages under {TARGET_LARGE_MS:.0f} ms (median)", large < TARGET_LARGE_MS),
    ):
        console.print(f"{name}: {'reached' if is_met else 'not reached'}")
    failures = [*quiet.failures, *busy.failures]
    for each in failures[:3]:
        console.print(each, style="red", markup=False)
    console.print(f"{len(failures)} reviews were not answered with a yes")
    return 1 if failures or p99 >= TARGET_P99_MS or large >= TARGET_LARGE_MS else 0


if __name__ == "__main__":
    sys.exit(main())
