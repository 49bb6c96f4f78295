"""Deployments on a fleet, run by the workloads of `simulate`."""

import asyncio
import json
from unittest import mock

from controller_runtime.testing.api_server import EmbeddedClient
from controller_runtime.testing.workload_pods import bare_pod, disruption_budget
from nodewright.simulator.made_pods import read_pods
from nodewright.simulator.simulated_workloads import SimulatedWorkloads


def app(name, *nodes: int, needs: int | None = None, namespace="default", **spec):
    """A pod on each of these nodes, and a budget that `needs` so many."""
    owner = {"kind": "ReplicaSet", "name": f"{name}-h", "controller": True}
    labels, items = {"app": name, "pod-template-hash": "h"}, []
    for number, node in enumerate(nodes):
        pod = bare_pod(f"{name}-{number}", namespace=namespace, node=f"n{node:03}", labels=labels, **spec)
        pod["metadata"]["ownerReferences"] = [owner]
        items.append(pod | {"status": {"phase": "Running"}})
    return items + ([disruption_budget(name, namespace=namespace, labels=labels, min_available=needs)] if needs else [])


class Apps:
    """Records the requests that concern the workloads."""

    def __init__(self, fleet, *apps):
        self._fleet = fleet
        self.evicted: dict[str, float] = {}
        self.rejections = self.restarts = self.withdrawals = self.reads = 0
        text = json.dumps({"kind": "List", "items": [item for each in apps for item in each]})
        made, client = read_pods(text, fleet.scenario.nodes), EmbeddedClient(fleet.server, clock=fleet.clock)
        workloads = SimulatedWorkloads(fleet.server, client, fleet.clock, made, mock.Mock())
        self._after, fleet.server.after = fleet.server.after, self._answered
        workloads.load()
        fleet.start(workloads.run(), "apps")

    def _answered(self, request, answer):
        if request.path.endswith("/eviction"):
            self.rejections += answer.status == 429
            if answer.status < 300:
                self.evicted[request.path.split("/")[-2]] = self._fleet.loop.time()
        elif "/deployments" in request.path:
            if request.user_agent not in self._fleet.agents:
                return
            self.reads += request.method == "GET"
            if request.method == "PATCH":
                self.withdrawals += b"withdrawn" in request.body
                self.restarts += b"withdrawn" not in request.body
        self._after(request, answer)

    def edit(self, name, patch):
        self._fleet.hand.ask("PATCH", f"/apis/apps/v1/namespaces/default/deployments/{name}", patch)

    def remove_budget(self, name):
        self._fleet.hand.ask("DELETE", f"/apis/policy/v1/namespaces/default/poddisruptionbudgets/{name}")


async def begin(fleet, budget=1, *, name="os", wait=0.0, **spec):
    """Create a NodeWright that reboots every node."""
    await asyncio.sleep(30)
    fleet.name = name
    package = {"version": "1.0.0", "image": "registry.example/os", "interrupt": {"type": "reboot"}}
    limit = {"interruptionBudget": {"count": budget}} if budget else {}
    fleet.hand.create_cr(name, {"packages": {name: package}, **limit, **spec})
    await asyncio.sleep(wait)


def crash(fleet):
    fleet.kill(fleet.processes[0], 5)
