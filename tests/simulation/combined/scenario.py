"""A combined scenario as plain JSON, and the parts of manifests from which the generator and the table build it."""

from dataclasses import dataclass, field
from typing import Any

from controller_runtime.testing.virtual_time import EPOCH
from nodewright.model.times import rfc3339
from tests.simulation.scenario import Scenario

Spec = dict[str, Any]
MAIN = "gpu"
"""The NodeWright that events edit. Its package `driver` is the one that can be harmful."""
RENAMED = "renamed"
GPU = "nvidia.com/gpu"
POOL = {"pool": "a"}
BEGIN = 180
"""When the manifests are applied, in seconds after 08:00 UTC. What is `installed` is rolled out before that."""
CHECKS = {
    "gpus": {"allocatable": GPU},
    "agent": {"condition": {"type": "GpuHealthy", "status": "True"}},
    "plugin": {"pod": {"namespace": "kube-system", "selector": {"matchLabels": {"app": "plugin"}}}},
    "probe": {"hook": "probe"},
}
HOOKS = {
    "ticket": {"when": "BeforeNode", "endpoint": "desk"},
    "alerts": {"when": "BeforeBatch", "endpoint": "prometheus", "query": "ALERTS"},
    "probe": {"when": "Health", "endpoint": "desk"},
}
NEIGHBOURS = {
    "otherControllers": {
        "holds": [
            {"name": "nvsentinel", "annotation": "quarantineHealthEvent"},
            {
                "name": "gpu-operator",
                "label": "nvidia.com/gpu-driver-upgrade-state",
                "values": ["pod-restart-required"],
            },
        ],
        "labelsDuringChange": {"k8saas.nvidia.com/ManagedByNVSentinel": "false"},
    }
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Combined(Scenario):
    """`happenings` run in order. Each waits for its `moment`, if it has one, and then for `at` seconds."""

    world: str = "combined"
    installed: Spec = field(default_factory=dict)
    """The packages of MAIN that the fleet has at the beginning."""
    traits: dict[str, list[str]] = field(default_factory=dict)
    """What is unusual about a node: see `machines.TRAITS`."""
    policies: dict[str, Spec] = field(default_factory=dict)
    deployment_policy: Spec = field(default_factory=dict)
    harm: Spec = field(default_factory=dict)
    """The `effect` (see `machines.HARMS`) of the driver's `version` or `config`, on all nodes or on `nodes`."""
    noise: list[Spec] = field(default_factory=list)
    """Like `happenings`, but none waits for another."""
    remedy: str = "repair"
    """Which of the offered ways out of a failure the user prefers: see `user.REMEDIES`."""
    unattended: bool = False
    """The change is good, so it needs no help but approvals, unless a machine does (`Host.alarm`)."""
    self_healing: bool = False
    """The happenings contain the fix, so the user must not be needed."""
    replicas: int = 0
    """How many pods of the operator run on the nodes."""
    breaks_pods: str = ""
    """The driver's version under which no such pod starts."""
    rolls_back: bool = False
    """The user runs `rollback` when the first node fails."""
    after: str = ""
    """A moment that must come before the last happening waits for its own."""
    needs_moments: bool = False
    """Whether it is an error if a happening's moment never comes."""


def package(name: str, version: str = "1.0.0", **fields: Any) -> Spec:
    return {"version": version, "image": f"registry.example/{name}", **fields}


def driver(version: str, config: str = "a", *, interrupt: str = "reboot", uninstall: bool = False) -> Spec:
    return package(
        "driver",
        version,
        interrupt={"type": interrupt},
        configMap={"driver.conf": config},
        configInterrupts={"driver.conf": {"type": interrupt}},
        uninstall={"enabled": uninstall},
    )


def declaration(config: str) -> Spec:
    return {"files": [{"path": "/etc/driver.conf", "content": config}], "sysctls": {"vm.swappiness": 1}}


def declared(image: Spec) -> Spec:
    """A `driver` as a host package, which repairs drift and interrupts only if needed."""
    return {key: image[key] for key in ("version", "interrupt", "uninstall")} | {
        "host": declaration(image["configMap"]["driver.conf"]),
        "interruptPolicy": "IfNeeded",
        "driftDetection": {"interval": "5m", "mode": "Repair"},
    }


def with_updates(package: Spec) -> Spec:
    """A declared `driver` whose drifted file stands for an OS update, which is recurring work."""
    return package | {"host": package["host"] | {"osUpdates": {"scope": "Security"}}}


def nodewright(packages: Spec, **fields: Any) -> Spec:
    selectors = {"nodeSelectors": {"matchLabels": POOL}, "podNonInterruptLabels": {"matchLabels": {"app": "training"}}}
    return {**selectors, "priority": 100, "packages": packages, **fields}


def kernel(**fields: Any) -> Spec:
    """A NodeWright that precedes MAIN."""
    return nodewright({"kernel": package("kernel", interrupt={"type": "reboot"})}, **{"priority": 50, **fields})


def health(*checks: str, **fields: Any) -> Spec:
    return {
        "checks": [{"name": each, **CHECKS[each]} for each in checks],
        "timeout": "3m",
        "stableFor": "20s",
        **fields,
    }


def hooks(*names: str) -> list[Spec]:
    return [{"name": each, **HOOKS[each]} for each in names]


def windows(closes: int, reopens: int) -> list[Spec]:
    """Daily windows with a gap between these two minutes after 08:00."""
    return [
        {"start": "08:00", "duration": f"{closes}m"},
        {"start": rfc3339(EPOCH + reopens * 60)[11:16], "duration": "20h"},
    ]


def freeze(start: float, end: float) -> Spec:
    return {"name": "audit", "from": rfc3339(EPOCH + int(start)), "until": rfc3339(EPOCH + int(end))}
