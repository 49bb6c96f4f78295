"""The benchmark's cases: how many nodes, how many packages in a chain, and whether the controller-manager keeps its
default limit.

A case is asked for by name: a number of nodes (`100`), nodes and packages (`100x3`), `chained`, `default-kcm`,
`interrupt` or `exponential`. Relied on by the rest of the benchmark.
"""

import os
import re
from dataclasses import dataclass
from typing import Any

KCM_QPS = 2000.0
KCM_BURST = 4000
JOB_SYNCS = 64
"""Limits of the controller-manager that do not hide what is measured."""
STEP_SECONDS = 0.2
"""How long a simulated container runs."""
HEARTBEAT_SECONDS = float(os.environ.get("NODEWRIGHT_BENCH_HEARTBEAT", "300"))
"""How often each kubelet posts its whole status, nodes spread over the time: a kubelet does so every 5 minutes while
nothing changes.
"""
KUBELETS = ("--step-seconds", str(STEP_SECONDS), "--heartbeat-seconds", str(HEARTBEAT_SECONDS))
"""Arguments of the simulated kubelets."""
COMPARED_KUBELETS = (*KUBELETS, "--every-status")
"""The same where a rollout is compared with a floor: else whoever floods the API server more is spared more writes of
pod status.
"""
POLICY = "bench"
PACKAGES = ("alpha", "beta", "gamma")
"""Names of the packages, in the order of the chain."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """One rollout and its floor. `packages` depend on each other in a chain."""

    name: str
    nodes: int
    packages: int = 1
    default_kcm: bool = False
    interrupt: bool = False
    """Packages have a noop interrupt: nodes are cordoned and drained, a tenth of them at a time."""
    pods: int = 0
    """Workload pods a node, of one ReplicaSet of which a budget lets a tenth be away."""
    exponential: bool = False
    """Batches of 1, 2, 4 … nodes, by a DeploymentPolicy."""

    @property
    def stages(self) -> tuple[str, ...]:
        """What each package goes through."""
        return ("apply", "config", "interrupt", "post-interrupt") if self.interrupt else ("apply", "config")

    @property
    def chain(self) -> tuple[str, ...]:
        """The packages, each depending on the one before."""
        return PACKAGES[: self.packages]

    @property
    def batches(self) -> tuple[int, ...]:
        """How many nodes are worked on at a time, batch by batch."""
        if self.interrupt:
            return (self.nodes // 10,) * 10
        sizes: list[int] = []
        while self.exponential and sum(sizes) < self.nodes:
            sizes.append(min(2 ** len(sizes), self.nodes - sum(sizes)))
        return tuple(sizes) or (self.nodes,)

    @property
    def jobs(self) -> int:
        """One for each stage of each package on each node."""
        return self.nodes * self.packages * len(self.stages)

    @property
    def deadline_seconds(self) -> float:
        """When a run counts as failed: ten times what it should need."""
        return 120.0 + (2.0 if self.default_kcm else 0.5) * self.jobs

    def kcm_limits(self) -> dict[str, Any]:
        """Arguments of `ControlPlane`."""
        if self.default_kcm:
            return {}
        return {"kcm_qps": KCM_QPS, "kcm_burst": KCM_BURST, "concurrent_job_syncs": JOB_SYNCS}

    def manifest(self) -> dict[str, Any]:
        """The NodeWright that is applied: every node, no budget."""
        packages: dict[str, Any] = {}
        for before, name in zip([None, *self.chain], self.chain, strict=False):
            depends = {"dependsOn": {before: "1.0.0"}} if before is not None else {}
            packages[name] = {"version": "1.0.0", "image": f"registry.example/{name}", **depends}
            if self.interrupt:
                packages[name]["interrupt"] = {"type": "noop"}
        limits: dict[str, Any] = {"interruptionBudget": {"percent": 10}} if self.interrupt else {}
        if self.exponential:
            limits["deploymentPolicy"] = POLICY
        return {
            "apiVersion": "nodewright.nvidia.com/v1alpha1",
            "kind": "NodeWright",
            "metadata": {"name": "bench"},
            "spec": {"nodeSelectors": {"matchLabels": {}}, "packages": packages, **limits},
        }

    def policy(self) -> dict[str, Any] | None:
        """The DeploymentPolicy that it goes by, if any."""
        if not self.exponential:
            return None
        strategy = {"exponential": {"initialBatch": 1, "growthFactor": 2}}
        return {
            "apiVersion": "nodewright.nvidia.com/v1alpha1",
            "kind": "DeploymentPolicy",
            "metadata": {"name": POLICY},
            "spec": {"default": {"budget": {"percent": 100}, "strategy": strategy}},
        }


def parse_cases(text: str) -> list[Case]:
    """Cases by name, separated by commas. Raises ValueError for one that does not exist."""
    return [_case(name.strip()) for name in text.split(",")]


def _case(name: str) -> Case:
    match name:
        case "chained":
            return Case(name=name, nodes=500, packages=3)
        case "default-kcm":
            return Case(name=name, nodes=100, default_kcm=True)
        case "interrupt":
            return Case(name=name, nodes=100, interrupt=True, pods=3)
        case "exponential":
            return Case(name=name, nodes=500, exponential=True)
    size = re.fullmatch(rf"([1-9][0-9]*)(?:x([1-{len(PACKAGES)}]))?", name)
    if size is None:
        raise ValueError(
            f"{name!r} is no case: give a number of nodes, nodes and up to {len(PACKAGES)} packages (100x3),"
            " `chained`, `default-kcm`, `interrupt` or `exponential`"
        )
    return Case(name=name, nodes=int(size[1]), packages=int(size[2] or 1))
