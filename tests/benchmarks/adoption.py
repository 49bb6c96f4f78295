"""A fleet of the older operator taken over on a real control plane: how long, and how many writes a node (MIG-4).

Run `python -m tests.benchmarks.adoption [nodes]`; without a number it takes over 5,000. The nodes have no kubelet:
nothing runs on them, since every package was complete.
"""

import asyncio
import json
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from controller_runtime.testing.control_plane import ControlPlane
from controller_runtime.transport import Absent, Client, PatchType, Resource, load_config
from nodewright.simulator.installation import install
from nodewright.simulator.processes import Processes
from tests import audit_log
from tests.benchmarks import probes
from tests.benchmarks.operator_process import start_operator, wait_leading
from tests.benchmarks.rollout import NODEWRIGHTS, USER

CRDS: Final = Path(__file__).parents[2] / "crds" / "legacy"
OLD: Final = "skyhook.nvidia.com"
NAME: Final = "fleet"
NODE: Final = Resource(group="", version="v1", plural="nodes", kind="Node", namespaced=False)
SKYHOOK: Final = Resource(group=OLD, version="v1alpha1", plural="skyhooks", kind="Skyhook", namespaced=False)
AT_ONCE: Final = 32
WITHIN: Final = 1800.0


def old_node(number: int) -> dict[str, Any]:
    """A node that the older operator has finished, with all that it keeps there."""
    entry = {"name": "tuning", "version": "1.0.0", "image": "ghcr.io/example/tuning", "stage": "config"}
    state = json.dumps({"tuning|1.0.0": {**entry, "state": "complete"}})
    texts = {f"nodeState_{NAME}": state, f"status_{NAME}": "complete", f"version_{NAME}": "v0.9.1"}
    conditions = [
        {"type": f"{OLD}/{NAME}/NotReady", "status": "False", "reason": "Complete"},
        {"type": f"{OLD}/{NAME}/Erroring", "status": "False", "reason": "NotErroring"},
        {"type": "Ready", "status": "True", "reason": "KubeletReady"},
    ]
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": f"node-{number:05}",
            "labels": {"pool": "gpu", f"{OLD}/status_{NAME}": "complete"},
            "annotations": {f"{OLD}/{key}": text for key, text in texts.items()},
        },
        "status": {"conditions": conditions},
    }


async def _make(client: Client, count: int) -> None:
    slots = asyncio.Semaphore(AT_ONCE)

    async def one_node(number: int) -> None:
        async with slots:
            await client.create(NODE, old_node(number))

    async with asyncio.TaskGroup() as group:
        for number in range(count):
            group.create_task(one_node(number))
    package = {"version": "1.0.0", "image": "ghcr.io/example/tuning"}
    spec = {"nodeSelectors": {"matchLabels": {"pool": "gpu"}}, "packages": {"tuning": package}}
    body = {"apiVersion": f"{OLD}/v1alpha1", "kind": "Skyhook", "metadata": {"name": NAME}, "spec": spec}
    await client.create(SKYHOOK, body)
    await client.patch(SKYHOOK, NAME, {"status": {"status": "complete"}}, PatchType.MERGE, subresource="status")


async def _taken_over(client: Client, count: int, processes: Processes) -> float:
    """Seconds until the NodeWright is stamped and reads complete."""
    began, stamped = time.monotonic(), 0.0
    while time.monotonic() - began < WITHIN:
        processes.check_running("operator")
        try:
            cr: Mapping[str, Any] = json.loads(await client.get(NODEWRIGHTS, NAME))
        except Absent:
            cr = {}
        if not stamped and "nodewright.nvidia.com/legacy-migrated-at" in cr.get("metadata", {}).get("annotations", {}):
            stamped = time.monotonic() - began
        if stamped and cr.get("status", {}).get("completeNodes") == f"{count}/{count}":
            print(f"{count} nodes: adopted after {stamped:.1f} s, complete after {time.monotonic() - began:.1f} s")
            return stamped
        await asyncio.sleep(0.5)
    raise TimeoutError(f"not taken over within {WITHIN:.0f} s.\n{processes.log_tail('operator')}")


def main(count: int) -> None:
    """Measure and print."""
    with ControlPlane(audit=True) as cluster, Processes() as processes:
        kubeconfig = install(cluster)
        cluster.apply(CRDS)

        async def run() -> int:
            async with Client(await load_config(cluster.admin_kubeconfig), user_agent="adoption") as client:
                await _make(client, count)
                operator = start_operator(processes, kubeconfig, profile=None)
                wait_leading(cluster, processes, within=60.0)
                await _taken_over(client, count, processes)
                return operator

        operator = asyncio.run(run())
        requests = audit_log.requests_of(cluster.audit_log, USER)
        on_nodes = [each for each in requests if each.is_write and each.resource.startswith("nodes")]
        jobs = [each for each in requests if each.is_write and each.resource.startswith("jobs")]
        adopting = sum(each.resource == "nodes/status" for each in on_nodes)
        print(
            f"{len(on_nodes) / count:.2f} writes a node, {adopting / count:.2f} of them with conditions; "
            f"{len(jobs)} Jobs written; "
            f"CPU {probes.cpu_seconds(operator):.1f} s, at most {probes.peak_rss_mib(operator):.0f} MiB"
        )


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 5000)
