"""``python -m tests.benchmarks.workloads``: pods of one ReplicaSet under a budget, bound to nodes as a scheduler would,
until SIGTERM.

A control plane of tests has no scheduler: this binds each pod to the schedulable node with the fewest. Prints `ready`
when all run and the budget counts them. Floor and rollout have the same one beside them.
"""

import argparse
import asyncio
import contextlib
import sys
from collections import Counter
from pathlib import Path
from typing import Any

import msgspec

from controller_runtime.cache import Informer
from controller_runtime.testing import workload_pods
from controller_runtime.testing.controllers.views import NODE, POD, Node, Pod
from controller_runtime.transport import ApiError, Client, load_config

NAMESPACE = "default"
NAME = "web"


class _Budget(msgspec.Struct, rename="camel"):
    expected_pods: int = 0
    disruptions_allowed: int = 0


class _BudgetObject(msgspec.Struct):
    status: _Budget = msgspec.field(default_factory=_Budget)


async def serve(config: Any, *, replicas: int, percent: int) -> None:
    """Until cancelled."""
    async with Client(config, user_agent="nodewright-bench-workloads") as client, asyncio.TaskGroup() as group:
        pods, nodes = Informer(client, POD, Pod, namespace=NAMESPACE), Informer(client, NODE, Node)
        group.create_task(pods.run())
        group.create_task(nodes.run())
        await pods.wait_synced()
        await nodes.wait_synced()
        labels = {"app": NAME}
        owner = workload_pods.owned_pods("ReplicaSet", NAME, namespace=NAMESPACE, node="", replicas=replicas)
        budget = workload_pods.disruption_budget(NAME, namespace=NAMESPACE, labels=labels, min_available=0)
        budget["spec"] = {"maxUnavailable": f"{percent}%", "selector": {"matchLabels": labels}}
        await workload_pods.create(client, budget, owner)
        group.create_task(_say_ready(client, replicas))
        bound: set[str] = set()
        while True:
            await _bind(client, pods, nodes, bound)
            await asyncio.sleep(0.1)


async def _bind(client: Client, pods: Informer[Pod], nodes: Informer[Node], bound: set[str]) -> None:
    there = Counter(pod.spec.node_name for pod in pods.store.values())
    free = [node.metadata.name for node in nodes.store.values() if not node.spec.unschedulable]
    waiting = [pod for pod in pods.store.values() if not pod.spec.node_name and pod.metadata.uid not in bound]
    for pod in waiting if free else ():
        node = min(free, key=lambda name: (there[name], name))
        there[node] += 1
        target = {"metadata": {"name": pod.metadata.name}, "target": {"kind": "Node", "name": node}}
        with contextlib.suppress(ApiError):  # it went meanwhile
            await client.create_subresource(POD, pod.metadata.name, "binding", target, namespace=NAMESPACE)
        bound.add(pod.metadata.uid)


async def _say_ready(client: Client, replicas: int) -> None:
    resource = workload_pods.RESOURCES["PodDisruptionBudget"]
    while True:
        await asyncio.sleep(0.5)
        raw = await client.get(resource, NAME, namespace=NAMESPACE)
        status = msgspec.json.decode(raw, type=_BudgetObject).status
        if status.expected_pods == replicas and status.disruptions_allowed > 0:
            break
    sys.stdout.write("ready\n")
    sys.stdout.flush()


async def _main(options: argparse.Namespace) -> None:
    await serve(await load_config(options.kubeconfig), replicas=options.replicas, percent=options.percent)


def main() -> int:
    """Parse the command line and serve."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.workloads", description=__doc__)
    parser.add_argument("--kubeconfig", type=Path, required=True)
    parser.add_argument("--replicas", type=int, required=True)
    parser.add_argument("--percent", type=int, default=10)
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(_main(parser.parse_args()))
    return 0


if __name__ == "__main__":
    sys.exit(main())
