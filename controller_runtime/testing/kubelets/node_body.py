"""Builds the request bodies with which a simulated kubelet registers and patches its Node. It does no I/O."""

import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import msgspec

from controller_runtime.testing.kubelets.container_run import timestamp

_encode = msgspec.json.Encoder().encode

READY = ("KubeletReady", "kubelet is posting ready status")
NOT_READY = ("KubeletNotReady", "container runtime is down")
SHUTTING_DOWN = ("KubeletNotReady", "node is shutting down")
UNKNOWN = ("NodeStatusUnknown", "Kubelet stopped posting node status.")
PRESSURES = (
    ("MemoryPressure", "KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
    ("DiskPressure", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
    ("PIDPressure", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeTemplate:
    """The properties of a simulated node.

    The kubelet sets labels and taints only at registration, so it does not undo later changes to them.
    """

    labels: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)
    taints: Sequence[Mapping[str, str]] = ()
    capacity: Mapping[str, str] = field(
        default_factory=lambda: {"cpu": "8", "memory": "32Gi", "pods": "110", "ephemeral-storage": "100Gi"}
    )
    kubelet_version: str = "v1.36.3"
    endpoint: tuple[str, int] | None = None
    """The address and port from which the API server reads container logs. If None, the node gets a made-up address."""


def new_boot_id() -> str:
    """A fresh boot ID."""
    return str(uuid.uuid4())


def address_of(index: int) -> str:
    """Return the IP address of the node with this number, from the range 10.64.0.0/10."""
    number = index + 1
    return f"10.{64 + (number >> 16) % 64}.{(number >> 8) & 255}.{number & 255}"


def registration(name: str, template: NodeTemplate, *, boot_id: str, address: str, now: float) -> dict[str, Any]:
    """Return the Node object that the kubelet creates when it registers. `now` is Unix time."""
    labels = {
        "kubernetes.io/hostname": name[:63].rstrip("-."),  # the length limit of a label value
        "kubernetes.io/os": "linux",
        "kubernetes.io/arch": "amd64",
        **template.labels,
    }
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": labels, "annotations": dict(template.annotations)},
        "spec": {"taints": [dict(taint) for taint in template.taints]},
        "status": {
            "capacity": dict(template.capacity),
            "allocatable": dict(template.capacity),
            **_addresses(name, address, template.endpoint),
            "nodeInfo": {
                "architecture": "amd64",
                "bootID": boot_id,
                "containerRuntimeVersion": "containerd://2.0.0",
                "kernelVersion": "6.8.0",
                "kubeProxyVersion": "",
                "kubeletVersion": template.kubelet_version,
                "machineID": uuid.uuid5(uuid.NAMESPACE_DNS, name).hex,
                "operatingSystem": "linux",
                "osImage": "Simulated",
                "systemUUID": str(uuid.uuid5(uuid.NAMESPACE_DNS, name)),
            },
            "conditions": [
                *_pressures(timestamp(now)),
                ready_condition("True", READY, now=now),
            ],
        },
    }


def _addresses(name: str, address: str, endpoint: tuple[str, int] | None) -> dict[str, Any]:
    if endpoint is None:
        return {"addresses": [{"type": "InternalIP", "address": address}, {"type": "Hostname", "address": name}]}
    # No host name: the API server would prefer it to the IP address and try to resolve it.
    return {
        "addresses": [{"type": "InternalIP", "address": endpoint[0]}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": endpoint[1]}},
    }


def ready_condition(status: str, why: tuple[str, str], *, now: float) -> dict[str, Any]:
    """Return a Ready condition that changed to `status` at `now`. `why` is its reason and message."""
    stamp = timestamp(now)
    times = {"lastHeartbeatTime": stamp, "lastTransitionTime": stamp}
    return {"type": "Ready", "status": status, "reason": why[0], "message": why[1], **times}


def heartbeat(now: float) -> bytes:
    """Return the strategic merge patch for a node heartbeat. The patch depends only on `now`, not on the node."""
    stamp = timestamp(now)
    types = [*(name for name, _, _ in PRESSURES), "Ready"]
    return _encode({"status": {"conditions": [{"type": name, "lastHeartbeatTime": stamp} for name in types]}})


def status_patch(status: str, why: tuple[str, str], *, now: float, boot_id: str | None = None) -> bytes:
    """Return the strategic merge patch for a change of readiness or a new boot ID."""
    body: dict[str, Any] = {"conditions": [ready_condition(status, why, now=now)]}
    if boot_id is not None:
        body["nodeInfo"] = {"bootID": boot_id}
    return _encode({"status": body})


def _pressures(stamp: str) -> list[dict[str, Any]]:
    times = {"lastHeartbeatTime": stamp, "lastTransitionTime": stamp}
    return [{"type": name, "status": "False", "reason": why, "message": text, **times} for name, why, text in PRESSURES]
