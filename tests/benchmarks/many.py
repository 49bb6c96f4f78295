"""`python -m tests.benchmarks.many`: many NodeWrights on the same nodes, one edited every second.

An embedded cluster on which fifty NodeWrights are complete on a thousand nodes each, and the operator as in production.
Every edit raises a budget, from which nothing follows but a write of status. Told are passes and requests for each
edit, how long a NodeWright waited for its pass, and when its status knew of the edit. Then the leader changes, and an
operator starts anew.
"""

import argparse
import asyncio
import re
import secrets
import sys
import time
import urllib.request
from collections import Counter
from dataclasses import dataclass
from typing import Any, Final

import msgspec
from rich.console import Console
from rich.table import Table

from controller_runtime.transport import Client, PatchType, load_config
from nodewright.api import keys
from nodewright.operator.caches import api_resources as resources
from nodewright.simulator.embedded_process import EmbeddedProcess
from nodewright.simulator.installation import NAMESPACE
from nodewright.workloads import configmaps
from tests.benchmarks import probes, timed_operator
from tests.benchmarks.admission import percentile
from tests.benchmarks.handover import hand_over
from tests.benchmarks.hostile import Operated, operated

PACKAGE: Final = {"version": "1.0.0", "image": "registry.example/tuning"}
ENTRY: Final = {"name": "tuning", **PACKAGE, "stage": "config", "state": "complete", "generation": 1}
SETTLE_SECONDS: Final = 10.0
_SAMPLE: Final = re.compile(r"^([a-z_]+)(?:\{([^}]*)\})? ([0-9.e+-]+)$", re.MULTILINE)
_KINDS: Final = {"controller_runtime_reconcile_total": "passes", "rest_client_requests_total": "requests"}
_AGE: Final = "workqueue_queue_duration_seconds_bucket"


@dataclass(frozen=True, slots=True)
class Counts:
    """What the operator's metrics say: passes, requests by method, and how many keys waited for how long, by bucket."""

    totals: Counter[str]
    ages: dict[float, float]

    @classmethod
    def of(cls, operator: Operated) -> "Counts":
        """As they are now."""
        totals, ages = Counter[str](), dict[float, float]()
        with urllib.request.urlopen(f"http://127.0.0.1:{operator.ports['metrics']}/metrics", timeout=30) as answer:
            for name, text, value in _SAMPLE.findall(answer.read().decode()):
                labels = dict(re.findall(r'(\w+)="([^"]*)"', text))
                if name in _KINDS:
                    totals[f"{_KINDS[name]} {labels.get('method', '')}".strip()] += int(float(value))
                elif name == _AGE and labels["name"] == "nodewright":
                    ages[float(labels["le"])] = float(value)
        return cls(totals, ages)

    def since(self, before: "Counts") -> "Counts":
        """What came since then."""
        return Counts(self.totals - before.totals, {le: n - before.ages.get(le, 0) for le, n in self.ages.items()})

    def age(self, percent: float) -> float:
        """The bucket that so many percent of the waits are in, in seconds."""
        return next(le for le, count in sorted(self.ages.items()) if count >= self.ages[float("inf")] * percent / 100)


def names(count: int) -> list[str]:
    """Of the NodeWrights."""
    return [f"cr-{number:02}" for number in range(count)]


def prepare(cluster: EmbeddedProcess, nodes: int, crs: int) -> None:
    """The NodeWrights, and nodes on which each has completed its package by a run of its own and left a ConfigMap."""

    async def create() -> None:
        async with Client(await load_config(cluster.admin_kubeconfig), user_agent="many") as client:
            owners = {name: await _create_nodewright(client, name) for name in names(crs)}
            for number in range(nodes):
                await _create_node(client, f"n{number:04}", owners)

    asyncio.run(create())


async def _create_nodewright(client: Client, name: str) -> dict[str, Any]:
    """Answers the reference to it."""
    spec = {"nodeSelectors": {"matchLabels": {}}, "packages": {"tuning": PACKAGE}}
    kind = {"apiVersion": keys.API_VERSION, "kind": keys.NODEWRIGHT_KIND}
    created = await client.create(resources.NODEWRIGHT, {**kind, "metadata": {"name": name}, "spec": spec})
    return {**kind, "name": name, "uid": msgspec.json.decode(created)["metadata"]["uid"], "controller": True}


async def _create_node(client: Client, name: str, owners: dict[str, dict[str, Any]]) -> None:
    states = {keys.node_state_key(cr): {"tuning|1.0.0": {**ENTRY, "run": secrets.token_hex(6)}} for cr in owners}
    annotations = {key: msgspec.json.encode(state).decode() for key, state in states.items()}
    meta: dict[str, Any] = {"name": name, "labels": {"kubernetes.io/hostname": name}, "annotations": annotations}
    await client.create(resources.NODE, {"apiVersion": "v1", "kind": "Node", "metadata": meta})
    async with asyncio.TaskGroup() as tasks:
        for cr, owner in owners.items():
            meta = {
                "name": keys.node_metadata_configmap_name(cr=cr, node=name),
                "labels": {keys.NODE_META_LABEL: cr},
                "ownerReferences": [owner],
            }
            data = {configmaps.ANNOTATIONS_FILE: name, configmaps.LABELS_FILE: name, configmaps.PACKAGES_FILE: cr}
            body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": data}
            tasks.create_task(client.create(resources.CONFIG_MAP, body, namespace=NAMESPACE))


async def edit(cluster: EmbeddedProcess, crs: int, edits: int) -> list[float]:
    """One edit a second; how long it took until each was in status."""
    delays: list[float] = []

    async def one(client: Client, name: str, percent: int) -> None:
        spec = {"spec": {"interruptionBudget": {"percent": percent}}}
        answer = await client.patch(resources.NODEWRIGHT, name, spec, PatchType.MERGE)
        generation, began = msgspec.json.decode(answer)["metadata"]["generation"], time.monotonic()
        while (await status(client, name)).get("observedGeneration", 0) < generation:
            if time.monotonic() - began > 60:
                raise TimeoutError(f"status of {name} knows nothing of its edit after 60 s")
            await asyncio.sleep(0.05)
        delays.append(time.monotonic() - began)

    async with (
        Client(await load_config(cluster.admin_kubeconfig), user_agent="many") as client,
        asyncio.TaskGroup() as tasks,
    ):
        for number in range(edits):
            tasks.create_task(one(client, names(crs)[number % crs], 1 + number % 99))
            await asyncio.sleep(1.0)
    return delays


async def status(client: Client, name: str) -> dict[str, Any]:
    """The NodeWright's."""
    found: dict[str, Any] = msgspec.json.decode(await client.get(resources.NODEWRIGHT, name)).get("status", {})
    return found


async def all_complete(cluster: EmbeddedProcess, crs: int, within: float) -> int:
    """Wait for it; the bytes of the largest status. Raises TimeoutError."""
    async with (
        Client(await load_config(cluster.admin_kubeconfig), user_agent="many") as client,
        asyncio.timeout(within),
    ):
        for name in names(crs):
            while (await status(client, name)).get("status") != "complete":  # noqa: ASYNC110 - no event tells it here
                await asyncio.sleep(1.0)
        return max([len(msgspec.json.encode(await status(client, name))) for name in names(crs)])


def measure(nodes: int, crs: int, edits: int) -> list[tuple[str, str]]:
    """What was measured, line by line."""
    with operated(lambda cluster: prepare(cluster, nodes, crs)) as operator:
        began = time.monotonic()
        largest = asyncio.run(all_complete(operator.cluster, crs, within=1800.0))
        rows = [("all complete after", f"{time.monotonic() - began:.0f} s")]
        time.sleep(SETTLE_SECONDS)
        before = Counts.of(operator)
        time.sleep(SETTLE_SECONDS)
        idle, cpu = Counts.of(operator).since(before), probes.cpu_seconds(operator.pid)
        before = Counts.of(operator)
        delays = asyncio.run(edit(operator.cluster, crs, edits))
        cpu = probes.cpu_seconds(operator.pid) - cpu
        found = Counts.of(operator).since(before)
        rows.append(("planning, from the start", timed_operator.summary(operator.passes)))
        rows.append(("peak memory", f"{probes.peak_rss_mib(operator.pid):.0f} MiB"))
        rows.append(("the largest status", f"{largest / 1024:.0f} KiB"))
        rows += asyncio.run(
            hand_over(operator.cluster, operator.processes, operator.kubeconfig, leader=operator.pid, cr=names(crs)[0])
        )
    each = ", ".join(f"{count / edits:.2f} {name}" for name, count in sorted(found.totals.items()))
    rows += [
        (
            f"{SETTLE_SECONDS:.0f} s without an edit",
            ", ".join(f"{n} {name}" for name, n in idle.totals.items()) or "silent",
        ),
        ("an edit", each),
        ("CPU of an edit", f"{cpu * 1000 / edits:.0f} ms"),
        ("waited for a pass", f"p50 {found.age(50):.3f}, p99 {found.age(99):.3f}, all {found.age(100):.3f} s at most"),
        ("in status after", f"p50 {percentile(delays, 50):.2f}, p99 {percentile(delays, 99):.2f} s"),
    ]
    return rows


def main(arguments: list[str] | None = None) -> int:
    """Parses the command line and runs; the process's exit code."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.many", description=__doc__)
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--nodewrights", type=int, default=50)
    parser.add_argument("--edits", type=int, default=100)
    options = parser.parse_args(arguments)
    console = Console(highlight=False, width=None if sys.stdout.isatty() else 160)
    console.print(probes.machine())
    table = Table("", f"{options.nodewrights} NodeWrights on {options.nodes} nodes")
    for row in measure(options.nodes, options.nodewrights, options.edits):
        table.add_row(*row)
    console.print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main())
