"""The in-memory cluster with what health checks read: allocatable resources, conditions and pods."""

import dataclasses
from typing import Any

from msgspec.structs import replace

from nodewright.api import keys
from nodewright.model.checked_pods import CheckedPod, CheckedPodStatus
from nodewright.model.health import NodeHealth, health_of
from nodewright.model.health_record import HealthRecord, stored_record
from nodewright.model.objects import Condition, ObjectMeta, PodSpec
from nodewright.model.snapshot import Snapshot
from tests.unit.engine.cluster import CR_NAME, package
from tests.unit.engine.world import World

GPU = "nvidia.com/gpu"
GPUS = {"name": "gpus", "allocatable": GPU}
PLUGIN = {"name": "plugin", "pod": {"namespace": "gpu", "selector": {"matchLabels": {"app": "plugin"}}}}
DRAINS = {"interrupt": {"type": "noop"}}


class HealthWorld(World):
    """Every node has eight GPUs."""

    def __init__(self, *names: str, **more: Any) -> None:
        self.plugins: dict[str, CheckedPod] | None = {}
        super().__init__(*names, **more)

    def add_node(self, name: str, **more: Any) -> None:
        super().add_node(name, **more)
        self.gpus(name, 8)

    def roll(
        self, version: str = "1.0.0", *, count: int | None = 1, pkg: Any = DRAINS, more: Any = None, **health: Any
    ) -> None:
        """Apply the NodeWright, and run all that needs no time."""
        budget = {} if count is None else {"interruptionBudget": {"count": count}}
        health = {"checks": [GPUS], "timeout": "10m", "stableFor": "1m", **health}
        self.cr(packages={"driver": package(version, **pkg)}, health=health, **budget, **(more or {}))
        self.run()

    def wait(self, seconds: float) -> None:
        """Let time pass, and reconcile at every deadline that a plan names and at no other time."""
        end = self.now + seconds
        self.run()
        while due := [at for cr in self.crs if (at := self.plan(cr).wake_at) is not None and at <= end]:
            self.now = max(self.now + 1, min(due))
            self.run()
        self.now = max(self.now, end)

    def gpus(self, node: str, count: int) -> None:
        self._report(node, allocatable={GPU: str(count)})

    def machine(self, node: str, provider_id: str) -> None:
        self.nodes[node] = replace(self.nodes[node], spec=replace(self.nodes[node].spec, provider_id=provider_id))

    def report(self, node: str, type_: str, status: str) -> None:
        others = tuple(each for each in self.nodes[node].status.conditions if each.type != type_)
        self._report(node, conditions=(*others, Condition(type_, status, last_transition_time=self.stamp())))

    def plugin(self, node: str, ready: str = "True") -> None:
        status = CheckedPodStatus("Running", (Condition("Ready", ready, last_transition_time=self.stamp()),))
        self.plugins = {
            **(self.plugins or {}),
            node: CheckedPod(ObjectMeta(f"plugin-{node}", "gpu"), PodSpec(node), status),
        }

    def health(self, node: str, cr: str = CR_NAME) -> NodeHealth | None:
        return health_of(cr, self.nodes[node])

    def phases(self, cr: str = CR_NAME) -> dict[str, str]:
        return {name: str(state.phase) for name in self.nodes if (state := self.health(name, cr))}

    def cordoned(self) -> list[str]:
        return [name for name, node in self.nodes.items() if node.spec.unschedulable]

    def record(self) -> HealthRecord | None:
        return stored_record(self.crs[CR_NAME], self.snapshot().objects)

    def says(self, type_: str) -> str | None:
        """The reason of a condition that is True."""
        found = self.condition(type_)
        return found["reason"] if found and found["status"] == "True" else None

    @property
    def revision(self) -> str:
        return self.crs[CR_NAME].published["revision"]

    def snapshot(self, cr: str = CR_NAME) -> Snapshot:
        def pods(_query: Any, node: str) -> list[CheckedPod] | None:
            return None if self.plugins is None else [pod for name, pod in self.plugins.items() if name == node]

        return dataclasses.replace(super().snapshot(cr), checked_pods=pods)

    def forget_health(self, node: str) -> None:
        self.annotate(node, **{keys.health_key(CR_NAME): None})

    def _report(self, node: str, **status: Any) -> None:
        old = self.nodes[node]
        self.nodes[node] = replace(old, status=replace(old.status, **status), metadata=self.moved(old.metadata))
