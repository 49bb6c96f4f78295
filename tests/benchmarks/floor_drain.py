"""What a floor with an interrupt does to a node beside its Jobs: cordon, evictions, uncordon, with the fewest requests
there are.
"""

import asyncio

import msgspec

from controller_runtime.testing.controllers.views import NODE, POD, Pod
from controller_runtime.transport import Absent, Client, PatchType, TooManyRequests
from tests.benchmarks.workloads import NAMESPACE

RETRY_SECONDS = 1.0
LOOK_SECONDS = 0.3


class _Pods(msgspec.Struct):
    items: list[Pod]


async def cordon(client: Client, node: str, *, on: bool) -> None:
    """`kubectl cordon` and `uncordon`."""
    await client.patch(NODE, node, {"spec": {"unschedulable": True if on else None}}, PatchType.MERGE)


async def drain(client: Client, node: str) -> None:
    """Evict what is there, again while the budget refuses it, and wait until it is gone."""
    evicted: set[str] = set()
    while True:
        raw = await client.list(POD, namespace=NAMESPACE, field_selector=f"spec.nodeName={node}")
        pods = msgspec.json.decode(raw, type=_Pods).items
        if not pods:
            return
        refused = False
        for pod in pods:
            if pod.metadata.uid in evicted or pod.metadata.deletion_timestamp is not None:
                continue
            name = pod.metadata.name
            body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": NAMESPACE}}
            try:
                await client.create_subresource(POD, name, "eviction", body, namespace=NAMESPACE)
            except TooManyRequests:
                refused = True
            except Absent:
                pass
            else:
                evicted.add(pod.metadata.uid)
        await asyncio.sleep(RETRY_SECONDS if refused else LOOK_SECONDS)
