"""Other people's pods on the nodes of a simulation, their budgets, and whoever makes evicted ones again; below all
faults.

A scenario's `workloads` are replica sets, whose pods come back on a node that takes some, and single pods, one of each
kind that a drain has to tell apart (INT-4, INT-5). Relies on `hand`; `world` runs it, and `drains` reads the kinds.
"""

import asyncio
from typing import Any, Final

from nodewright.model.objects import WorkloadPod
from tests.faults.reading import KEY
from tests.simulation.hand import Hand
from tests.simulation.journal import Journal

NAMESPACE: Final = "work"
SYSTEM: Final = "kube-system"
GUARD: Final = {"guard": "yes"}
"""The labels that `podNonInterruptLabels` ask for."""
BUDGETS: Final = f"/apis/policy/v1/namespaces/{NAMESPACE}/poddisruptionbudgets"
SINGLE: Final = ("bare", "empty-dir", "daemon", "mirror", "system", "tolerates", "guard")
"""Kinds of single pods; a pod's label `kind` says it."""
PATIENCE: Final = 240.0
"""After so long people take away what a drain waits for."""


class Workloads:
    """The workloads of one world."""

    def __init__(self, hand: Hand, journal: Journal, wanted: list[dict[str, Any]]) -> None:
        self._hand = hand
        self._journal = journal
        self._sets = [one for one in wanted if one["kind"] == "set"]
        self._single = [one for one in wanted if one["kind"] != "set"]
        self._owners: dict[str, dict[str, Any]] = {}
        self._count = 0
        self._looked = 0.0

    def begin(self) -> None:
        """Owners, budgets, pods; the nodes are there."""
        for name in (NAMESPACE, SYSTEM):
            self._make("/api/v1/namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        self._owner("DaemonSet", "daemon", {})
        for one in self._sets:
            self._owner("ReplicaSet", one["name"], {"replicas": one["replicas"]})
            if one["least"] is not None:
                self.budget(one["name"], one["least"])
        for one in self._single:
            self.land(one["kind"], one["node"])
        self._refill(all_nodes=True)

    async def run(self) -> None:
        """Make again what went, each second, until cancelled."""
        while True:
            await asyncio.sleep(1.0)
            self._refill(all_nodes=False)

    def land(self, kind: str, node: str) -> str:
        """A single pod appears on a node, which no scheduler was asked about; its path."""
        self._count += 1
        name = f"{kind}-{self._count}"
        spec: dict[str, Any] = {}
        meta: dict[str, Any] = {"name": name, "labels": {"kind": kind}}
        match kind:
            case "empty-dir":
                spec["volumes"] = [{"name": "scratch", "emptyDir": {}}]
                meta["ownerReferences"] = [self._reference("daemon", "ReplicaSet")]
            case "daemon":
                meta["ownerReferences"] = [self._reference("daemon", "DaemonSet")]
            case "mirror":
                meta["annotations"] = {"kubernetes.io/config.mirror": "abc"}
            case "tolerates":
                spec["tolerations"] = [{"key": "node.kubernetes.io/unschedulable", "operator": "Exists"}]
            case "guard":
                meta["labels"] = {**GUARD, "kind": kind}
                meta["ownerReferences"] = [self._reference("daemon", "ReplicaSet")]
        namespace = SYSTEM if kind == "system" else NAMESPACE
        self._pod(namespace, meta, node, spec)
        return f"/api/v1/namespaces/{namespace}/pods/{name}"

    def go(self, path: str) -> None:
        """A pod is gone at once."""
        self._hand.ask("DELETE", path, {"gracePeriodSeconds": 0}, "application/json")

    def budget(self, name: str, least: int, *, called: str = "") -> None:
        """A budget of a set, new or changed; a second one where it is `called` something else."""
        called = called or name
        spec = {"minAvailable": least, "selector": {"matchLabels": {"app": name}}}
        answer = self._hand.ask("PATCH", f"{BUDGETS}/{called}", {"spec": spec})
        if answer.get("kind") == "Status":
            body = {
                "apiVersion": "policy/v1",
                "kind": "PodDisruptionBudget",
                "metadata": {"name": called},
                "spec": spec,
            }
            self._make(BUDGETS, body)

    def no_budget(self, called: str) -> None:
        """It is gone."""
        self._hand.ask("DELETE", f"{BUDGETS}/{called}")

    def relent(self, since: float, *, restarts_clocks: bool) -> None:
        """What people do in the end, `PATIENCE` after `since` and each minute from then on: take away what drains wait
        for.

        A drain that ran out of time goes on when its pods go, or when its clock is started anew (INT-9).
        """
        now = self._journal.time()
        if now < since + PATIENCE or now < self._looked + 60.0:
            return
        self._looked = now
        for one in self._hand.ask("GET", BUDGETS).get("items") or ():
            self.no_budget(one["metadata"]["name"])
        late = {
            node.name: [key for key in node.metadata.annotations if key.startswith(f"{KEY}/drainStart_")]
            for node in self._journal.now.nodes.values()
        }
        for pod in list(self._journal.workloads.values()):
            single = pod.metadata.labels.get("kind") in ("bare", "empty-dir", "guard")
            if single or (late.get(pod.spec.node_name) and not restarts_clocks):
                self.go(f"/api/v1/namespaces/{pod.metadata.namespace}/pods/{pod.metadata.name}")
        for name, keys in late.items():
            if keys and restarts_clocks:
                self._hand.node(name, {"metadata": {"annotations": dict.fromkeys(keys)}})

    # --- parts ---------------------------------------------------------------------------------------------------

    def _refill(self, *, all_nodes: bool) -> None:
        for one in self._sets:
            there = [pod for pod in self._journal.workloads.values() if self._is_of(pod, one["name"])]
            for _ in range(one["replicas"] - len(there)):
                free = [name for name in self._takers() if all_nodes or not self._is_cordoned(name)]
                if not free:
                    return
                at = {name: sum(pod.spec.node_name == name for pod in there) for name in free}
                node = min(free, key=lambda name: (at[name], name))
                self._count += 1
                meta = {
                    "name": f"{one['name']}-{self._count}",
                    "labels": {"app": one["name"]},
                    "ownerReferences": [self._reference(one["name"], "ReplicaSet")],
                }
                self._pod(NAMESPACE, meta, node, {"terminationGracePeriodSeconds": one["grace"]})
                made = self._journal.workloads.get(f"{NAMESPACE}/{meta['name']}")
                if made is None:
                    return
                there.append(made)

    @staticmethod
    def _is_of(pod: WorkloadPod, name: str) -> bool:
        return pod.metadata.labels.get("app") == name and pod.metadata.deletion_timestamp is None and not pod.finished

    def _takers(self) -> list[str]:
        """Nodes without a taint, which a scheduler would look at."""
        nodes = self._journal.now.nodes
        return sorted(
            name for name, node in nodes.items() if not [t for t in node.spec.taints if t.effect == "NoExecute"]
        )

    def _is_cordoned(self, name: str) -> bool:
        return bool(self._journal.now.nodes[name].spec.unschedulable)

    def _pod(self, namespace: str, meta: dict[str, Any], node: str, spec: dict[str, Any]) -> None:
        containers = [{"name": "app", "image": "registry.example/app:1"}]
        body = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {**meta, "namespace": namespace},
            "spec": {"nodeName": node, "terminationGracePeriodSeconds": 5, "containers": containers, **spec},
        }
        self._make(f"/api/v1/namespaces/{namespace}/pods", body)

    def _owner(self, kind: str, name: str, spec: dict[str, Any]) -> None:
        labels = {"app": name}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", "image": "app:1"}]}}
        body = {
            "apiVersion": "apps/v1",
            "kind": kind,
            "metadata": {"name": name},
            "spec": {"selector": {"matchLabels": labels}, "template": template, **spec},
        }
        plural = kind.lower() + "s"
        self._owners[name] = self._make(f"/apis/apps/v1/namespaces/{NAMESPACE}/{plural}", body)

    def _reference(self, name: str, kind: str) -> dict[str, Any]:
        """To an owner; what pretends to be a set's without one that the collector knows keeps its pods all the same."""
        owner = self._owners[name]
        version = "apps/v1" if owner["kind"] == kind else "example.com/v1"
        return {
            "apiVersion": version,
            "kind": kind,
            "name": name,
            "uid": owner["metadata"]["uid"],
            "controller": True,
        }

    def _make(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        answer = self._hand.ask("POST", path, body, "application/json")
        refused = answer.get("kind") == "Status" and answer.get("reason") != "AlreadyExists"
        assert not refused, answer
        return answer
