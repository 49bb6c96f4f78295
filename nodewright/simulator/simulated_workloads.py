"""Simulates workload pods: creates them, replaces evicted pods, and records which budgets blocked evictions.

This module stands in for the ReplicaSet controller and the scheduler. An evicted pod that has a controller is recreated
on a node that its nodeSelector and tolerations allow. Among these nodes, the replacement goes to the node that runs the
fewest pods of the same owner. If no node is eligible, the replacement waits. The pod of a restarted Deployment is
deleted once its replacement is ready.
"""

import asyncio
import re
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from controller_runtime.cache import Change, Informer
from controller_runtime.clock import Clock
from controller_runtime.testing.api_server import ApiRequest, ApiResponse, ApiServer, EmbeddedClient, RefusalError
from controller_runtime.testing.controllers.eviction import tolerates
from controller_runtime.testing.controllers.views import NODE, POD, Node, Pod, Taint, Toleration, controller_of
from nodewright.api import keys
from nodewright.model.blocking_pod import BlockingPod
from nodewright.model.deployments import REPLACED_POD
from nodewright.simulator.made_pods import Body, MadePods
from nodewright.simulator.timeline import Timeline

AGAIN_SECONDS: Final = 2.0
"""The delay before an evicted pod is recreated, and between attempts to find a node for it."""
_NOT_MADE_AGAIN: Final = ("", "Node")
_CORDON: Final = Taint(key="node.kubernetes.io/unschedulable", effect="NoSchedule")
_DEPLOYMENT: Final = re.compile(r"/apis/apps/v1/namespaces/([^/]+)/deployments/([^/]+)")
_BUDGET: Final = re.compile(r"The disruption budget (\S+) (?:needs|is still)")


class SimulatedWorkloads:
    """Runs the workload pods of a simulation, and records blocked evictions in the timeline.

    Call `load` before the cluster starts, and `run` afterwards.
    """

    def __init__(
        self, server: ApiServer, client: EmbeddedClient, clock: Clock, made: MadePods, timeline: Timeline
    ) -> None:
        self._server = server
        self._timeline = timeline
        self._made = made
        self._pods = Informer(client, POD, Pod, clock=clock)
        self._nodes = Informer(client, NODE, Node, clock=clock)
        self._bodies: dict[str, Body] = {}
        """The manifest of each pod, by UID."""
        self._waiting: list[Body] = []
        self._uids: dict[tuple[str, str, str], str] = {}
        self._count = 0
        self._outdated: dict[str, str] = {}
        """The `namespace/name` of the pods of restarted Deployments, by UID of their ReplicaSet."""
        self._asked: set[tuple[str, str]] = set()
        """The node and the pod of each eviction that the operator has requested."""
        self._pods.store.subscribe(self._changed)
        self._nodes.store.subscribe(self._node_changed)
        server.after = self._answered

    def load(self, existing: tuple[str, ...] = ()) -> None:
        """Create the namespaces, owners, budgets and pods. Raises RefusalError if the API server rejects one.

        `existing` names the namespaces that the cluster already has.
        """
        for name in self._made.namespaces:
            if name not in existing:
                self._server.load({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        for owner in self._made.owners:
            meta = self._load(owner)["metadata"]
            self._uids[owner["kind"], meta["namespace"], meta["name"]] = meta["uid"]
        for budget in self._made.budgets:
            self._server.load(budget)
        for pod in self._made.pods:
            self._make(pod)

    async def run(self) -> None:
        """Recreate evicted pods."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._pods.run(), name="workloads: pods")
            group.create_task(self._nodes.run(), name="workloads: nodes")
            group.create_task(self._end_pods(), name="workloads: ends")
            await self._nodes.wait_synced()
            await self._pods.wait_synced()
            while True:
                await asyncio.sleep(AGAIN_SECONDS)
                waiting, self._waiting = self._waiting, []
                for body in waiting:
                    self._place(body)

    async def _end_pods(self) -> None:
        loop = asyncio.get_running_loop()
        began = loop.time()
        for key, seconds in sorted(self._made.ends.items(), key=lambda each: each[1]):
            await asyncio.sleep(max(0.0, began + seconds - loop.time()))
            self._delete(key, b'{"gracePeriodSeconds":0}')

    def _delete(self, key: str, options: bytes = b"{}") -> None:
        namespace, _, name = key.partition("/")
        path = POD.path(namespace=namespace, name=name)
        self._server.handle(ApiRequest(method="DELETE", path=path, body=options, content_type="application/json"))

    def _load(self, body: Body) -> Body:
        meta = body["metadata"]
        owners = [
            {**one, "uid": self._uids.get((one["kind"], meta["namespace"], one["name"]), one["uid"])}
            for one in meta.get("ownerReferences") or ()
        ]
        return self._server.load({**body, "metadata": {**meta, "ownerReferences": owners}})

    def _restart(self, namespace: str, deployment: str) -> None:
        for pod in self._pods.store.values():
            meta, owner = pod.metadata, controller_of(pod.metadata)
            if (
                owner
                and (meta.namespace, owner.name.rpartition("-")[0]) == (namespace, deployment)
                and meta.uid in self._bodies
            ):
                self._outdated[owner.uid] = f"{namespace}/{meta.name}"
                self._waiting.append(self._bodies.pop(meta.uid))

    def _withdraw_restart(self, namespace: str, deployment: str) -> None:
        """Drop a replacement that has found no node."""
        for body in list(self._waiting):
            meta = body["metadata"]
            pod = self._pods.store.get(f"{namespace}/{meta['name']}") if meta["namespace"] == namespace else None
            owner = controller_of(pod.metadata) if pod else None
            if pod and owner and owner.name.rpartition("-")[0] == deployment and self._outdated.pop(owner.uid, None):
                self._waiting.remove(body)
                self._bodies[pod.metadata.uid] = body

    def _make(self, body: Body) -> None:
        made, meta = self._load(body), body["metadata"]
        if f"{meta['namespace']}/{meta['name']}" not in self._made.ends:  # a pod that ends is not recreated
            self._bodies[made["metadata"]["uid"]] = body

    def _changed(self, change: Change[Pod]) -> None:
        pod = change.new or change.old
        if pod is None or pod.metadata.uid not in self._bodies:
            return
        going = change.new is None or change.new.metadata.deletion_timestamp is not None
        owner = controller_of(pod.metadata)
        if not going:
            is_ready = any(each.type == "Ready" and each.status == "True" for each in pod.status.conditions)
            if is_ready and owner is not None and owner.uid in self._outdated:
                self._delete(self._outdated.pop(owner.uid))
            return
        kind = "" if owner is None else owner.kind
        if kind in ("StatefulSet", "DaemonSet") and change.new is not None:
            return  # it is replaced only after it is gone
        body = self._bodies.pop(pod.metadata.uid)
        if kind not in _NOT_MADE_AGAIN:
            self._waiting.append(body)

    def _place(self, body: Body) -> None:
        node = self._free_node(body)
        if node is None:
            self._waiting.append(body)
            return
        meta = dict(body["metadata"])
        if not any(one["kind"] == "StatefulSet" for one in meta.get("ownerReferences") or ()):
            self._count += 1
            meta["name"] = f"{re.sub(r'-again-[0-9]+$', '', meta['name'])[:230]}-again-{self._count}"
        try:
            self._make({**body, "metadata": meta, "spec": {**body["spec"], "nodeName": node}})
        except RefusalError:  # a pod with that name still exists
            self._waiting.append(body)

    def _free_node(self, body: Body) -> str | None:
        """Choose a node for a replacement pod: the eligible node that runs the fewest pods of the same owner.

        Return None if no node is eligible.
        """
        owners = body["metadata"].get("ownerReferences") or ()
        if any(one["kind"] == "DaemonSet" for one in owners):
            return str(body["spec"]["nodeName"])
        owner = next((one["name"] for one in owners), "")
        there: dict[str, int] = {}
        for one in self._bodies.values():
            if any(each["name"] == owner for each in one["metadata"].get("ownerReferences") or ()):
                there[one["spec"]["nodeName"]] = there.get(one["spec"]["nodeName"], 0) + 1
        selector = body["spec"].get("nodeSelector") or {}
        tolerations = msgspec.convert(body["spec"].get("tolerations") or (), tuple[Toleration, ...])
        free = [
            (node.spec.unschedulable, there.get(node.metadata.name, 0), node.metadata.name)
            for node in self._nodes.store.values()
            if _takes_pod(node, selector, tolerations)
        ]
        return min(free)[-1] if free else None

    # --- which budgets hold --------------------------------------------------------------------------------------

    def _node_changed(self, change: Change[Node]) -> None:
        """Record which PodDisruptionBudgets block the node's reboot.

        A blocked reboot causes no rejected eviction that could be recorded. The budgets are therefore read from the
        Node annotation that lists the blocking pods (SAF-12).
        """
        if change.new is None:
            return
        before, after = self._holding_reboot(change.old), self._holding_reboot(change.new)
        for _, pod in sorted(before - after):
            self._timeline.let_go(pod)
        for budget, pod in sorted(after - before):
            self._timeline.held(budget, change.new.metadata.name, pod)

    def _holding_reboot(self, node: Node | None) -> set[tuple[str, str]]:
        """Return the (budget, pod) pairs that block the node although the operator has not tried to evict the pod."""
        if node is None:
            return set()
        texts = (text for key, text in node.metadata.annotations.items() if key.startswith(keys.DRAIN_BLOCKED_PREFIX))
        pods = (pod for text in texts for pod in BlockingPod.parse_all(text) if pod.budget)
        return {(pod.budget, pod.key) for pod in pods if (node.metadata.name, pod.key) not in self._asked}

    def _answered(self, request: ApiRequest, answer: ApiResponse) -> None:
        if request.method == "PATCH" and answer.status == 200 and (found := _DEPLOYMENT.fullmatch(request.path)):
            notes = msgspec.json.decode(answer.body)["metadata"].get("annotations") or {}
            (self._restart if REPLACED_POD in notes else self._withdraw_restart)(found[1], found[2])
        if request.method != "POST" or not request.path.endswith("/eviction"):
            return
        namespace, name = request.path.split("/")[4], request.path.split("/")[6]
        pod = self._pods.store.get(f"{namespace}/{name}")
        if pod is None:
            return
        self._asked.add((pod.spec.node_name, f"{namespace}/{name}"))
        if answer.status == 429:
            cause = _BUDGET.search(answer.body.decode(errors="replace"))
            if cause is not None:
                self._timeline.held(f"{namespace}/{cause[1]}", pod.spec.node_name, f"{namespace}/{name}")
        elif answer.status < 300 or answer.status == 404:
            self._timeline.let_go(f"{namespace}/{name}")


def _takes_pod(node: Node, selector: Mapping[str, str], tolerations: Sequence[Toleration]) -> bool:
    ready = next((condition.status for condition in node.status.conditions if condition.type == "Ready"), "")
    if ready != "True" or any(node.metadata.labels.get(key) != value for key, value in selector.items()):
        return False
    taints = [taint for taint in node.spec.taints if taint.effect in ("NoSchedule", "NoExecute")]
    taints += [_CORDON] if node.spec.unschedulable else []
    return all(any(tolerates(each, taint) for each in tolerations) for taint in taints)
