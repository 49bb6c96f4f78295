"""`python -m tests.benchmarks.fleet`: one large rollout on a real control plane, then a change of leaders and a new
start.

All nodes at once, three packages in a chain. Told are wall, CPU and memory; how long after its last Job a node reads
complete; what passes took; how late the event loop was, which is also how long the operator waited for a core; how
large status is. Then a standby takes over from a leader that is stopped, and an operator starts where nobody leads:
both until the first write. Everything runs on this machine, so only an idle one tells anything by its seconds. The exit
code is 0 when everything ran, whatever was reached.
"""

import argparse
import asyncio
import re
import sys
import time
import urllib.request
from collections.abc import Mapping
from dataclasses import dataclass, field

import msgspec
from rich.console import Console
from rich.table import Table

from controller_runtime.cache import Informer, ObjectMeta
from controller_runtime.cache.store import Change
from controller_runtime.testing.control_plane import ControlPlane
from controller_runtime.transport import Client, load_config
from nodewright.api import keys
from nodewright.operator.caches import api_resources as resources
from nodewright.simulator.installation import install
from nodewright.simulator.processes import Processes
from tests.benchmarks import probes, timed_operator
from tests.benchmarks.admission import percentile
from tests.benchmarks.cases import KUBELETS, PACKAGES, Case
from tests.benchmarks.floor_run import wait_untainted
from tests.benchmarks.handover import hand_over
from tests.benchmarks.operator_process import free_ports, start_operator, wait_leading
from tests.benchmarks.rollout import roll_out

CR = "bench"
_BUCKET = re.compile(r'^controller_runtime_py_loop_lag_seconds_bucket\{le="([^"]+)"\} ([0-9.e+]+)$', re.MULTILINE)


class _JobStatus(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    succeeded: int = 0
    completion_time: str = ""


class _Job(msgspec.Struct, frozen=True, gc=False):
    metadata: ObjectMeta
    status: _JobStatus = _JobStatus()


class _Node(msgspec.Struct, frozen=True, gc=False):
    metadata: ObjectMeta


@dataclass(slots=True)
class Ends:
    """When each node's last Job was seen to have ended, and when the node was seen to be complete."""

    package: str
    """The last one of the chain."""
    last_job: dict[str, float] = field(default_factory=dict)
    complete: dict[str, float] = field(default_factory=dict)
    watches: str = ""
    """What happened to the two watches that saw it: a fault or a second list makes `complete` look late."""

    def job(self, change: Change[_Job]) -> None:
        """A change of a Job."""
        if change.new is None or not change.new.status.completion_time:
            return
        labels = change.new.metadata.labels
        if labels.get(keys.LABEL_PACKAGE, "").startswith(self.package) and labels.get(keys.LABEL_STAGE) == "config":
            self.last_job.setdefault(labels.get(keys.LABEL_NODE, ""), time.monotonic())

    def node(self, change: Change[_Node]) -> None:
        """A change of a Node."""
        if change.new is not None and change.new.metadata.annotations.get(keys.status_key(CR)) == "complete":
            self.complete.setdefault(change.new.metadata.name, time.monotonic())

    def delays(self, complete: Mapping[str, float]) -> str:
        """The seconds from each node's last Job to its moment in `complete`; a node that came first counts as 0."""
        delays = [max(0.0, complete[name] - ended) for name, ended in self.last_job.items() if name in complete]
        usual = f"p50 {percentile(delays, 50):.2f}, p99 {percentile(delays, 99):.2f}"
        return f"{usual}, longest {max(delays):.2f} s ({len(delays)} nodes)"


async def _rollout(case: Case, cluster: ControlPlane, processes: Processes, ends: Ends) -> float:
    """Roll out under the eyes of `ends`; wall seconds."""
    async with Client(await load_config(cluster.admin_kubeconfig), user_agent="nodewright-bench-ends") as client:
        jobs = Informer(client, resources.JOB, _Job, label_selector=f"{keys.LABEL_NAME}={CR}", gather=False)
        nodes = Informer(client, resources.NODE, _Node, gather=False)
        jobs.store.subscribe(ends.job)
        nodes.store.subscribe(ends.node)
        watches = [asyncio.create_task(each.run()) for each in (jobs, nodes)]
        try:
            await jobs.wait_synced()
            await nodes.wait_synced()
            wall = await roll_out(case, cluster, processes)
            await asyncio.sleep(5.0)
            ends.watches = "; ".join(
                f"{each.resource}: {', '.join(f'{what} {count}' for what, count in sorted(each.counts.items()))}"
                for each in (jobs, nodes)
            )
            return wall
        finally:
            for watch in watches:
                watch.cancel()
            await asyncio.gather(*watches, return_exceptions=True)


def _lag(port: int, percent: float) -> float:
    """The bucket of the event loop's lag, in seconds, that so many percent of the measurements are in."""
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as answer:
        buckets = [(float(le), float(count)) for le, count in _BUCKET.findall(answer.read().decode())]
    total = buckets[-1][1]
    return next(le for le, count in buckets if count >= total * percent / 100)


def measure(case: Case, *, retain: int | None = None) -> list[tuple[str, str]]:
    """What was measured, line by line. `retain` is the operator's `JOB_RETAIN`, if not its default."""
    with ControlPlane(**case.kcm_limits()) as cluster, Processes() as processes:
        kubeconfig = install(cluster)
        kubelets = processes.start_kubelets(
            cluster.admin_kubeconfig, nodes=case.nodes, arguments=KUBELETS, within=900.0
        )
        (port,) = free_ports(1)
        settings = {"METRICS_PORT": f"127.0.0.1:{port}", "METRICS_SECURE": "false"}
        if retain is not None:
            settings["JOB_RETAIN"] = str(retain)
        operator = start_operator(
            processes,
            kubeconfig,
            profile=None,
            more={**settings, "POD_NAME": "operator"},
            passes=processes.log("passes"),
        )
        wait_leading(cluster, processes, within=120.0)
        wait_untainted(case, cluster)
        meter, ends = probes.Meter({**probes.servers_of(cluster.folder), "kubelets": kubelets}), Ends(case.chain[-1])
        with probes.Calibration() as calibration:
            wall = asyncio.run(_rollout(case, cluster, processes, ends))
        cpu, servers = probes.cpu_seconds(operator), meter.read()
        found = cluster.request("GET", resources.NODEWRIGHT.path(CR))
        assert found is not None
        rows = [
            ("wall", f"{wall:.0f} s, {case.jobs / wall:.1f} Jobs a second"),
            ("operator's CPU", f"{cpu:.0f} s"),
            ("others' CPU", ", ".join(f"{name} {seconds:.0f}" for name, seconds in servers.items())),
            ("strangers", f"{meter.strangers(cpu):.2f} cores (the observer among them)"),
            ("calibration", f"{calibration.milliseconds:.2f} ms"),
            ("operator's peak memory", f"{probes.peak_rss_mib(operator):.0f} MiB"),
            (
                "event loop late by",
                f"p50 {_lag(port, 50):g}, p99 {_lag(port, 99):g}, all {_lag(port, 100):g} s at most",
            ),
            ("planning", timed_operator.summary(processes.log("passes"))),
            ("last Job to `complete`", ends.delays(ends.complete)),
            ("… to the answer to that write", ends.delays(timed_operator.completions(processes.log("passes")))),
            ("the observer's watches", ends.watches),
            ("status", f"{len(msgspec.json.encode(found['status'])) / 1024:.0f} KiB"),
        ]
        return rows + asyncio.run(hand_over(cluster, processes, kubeconfig, leader=operator, cr=CR))


def main(arguments: list[str] | None = None) -> int:
    """Parses the command line and runs; the process's exit code."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.fleet", description=__doc__)
    parser.add_argument("--nodes", type=int, default=5000)
    parser.add_argument("--packages", type=int, default=3, choices=range(1, len(PACKAGES) + 1))
    parser.add_argument("--retain", type=int, help="JOB_RETAIN; halve it with the nodes for the same work a node")
    options = parser.parse_args(arguments)
    case = Case(name="fleet", nodes=options.nodes, packages=options.packages)
    console = Console(highlight=False, width=None if sys.stdout.isatty() else 160)
    console.print(probes.machine())
    table = Table("", f"{case.nodes} nodes, {case.jobs} Jobs")
    for row in measure(case, retain=options.retain):
        table.add_row(*row)
    console.print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main())
