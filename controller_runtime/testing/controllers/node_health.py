"""Computes a node's taints from its conditions, and the conditions of a node whose heartbeats have stopped.

The controller in `nodes` writes the results.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from enum import Enum, auto

from controller_runtime.testing.controllers.times import stamp
from controller_runtime.testing.controllers.views import Node, Taint, find

NOT_READY = "node.kubernetes.io/not-ready"
UNREACHABLE = "node.kubernetes.io/unreachable"
UNSCHEDULABLE = "node.kubernetes.io/unschedulable"
OUT_OF_SERVICE = "node.kubernetes.io/out-of-service"
NO_SCHEDULE, NO_EXECUTE = "NoSchedule", "NoExecute"

_TAINTS = {
    ("Ready", "False"): NOT_READY,
    ("Ready", "Unknown"): UNREACHABLE,
    ("MemoryPressure", "True"): "node.kubernetes.io/memory-pressure",
    ("DiskPressure", "True"): "node.kubernetes.io/disk-pressure",
    ("PIDPressure", "True"): "node.kubernetes.io/pid-pressure",
    ("NetworkUnavailable", "True"): "node.kubernetes.io/network-unavailable",
}
_OWN = frozenset([*_TAINTS.values(), UNSCHEDULABLE])
_FROM_KUBELET = ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure")


class ZoneState(Enum):
    """How many of a zone's nodes are not ready: few, many (partial disruption) or all (full disruption)."""

    NORMAL = auto()
    PARTIAL = auto()
    FULL = auto()
    """No node is ready."""


@dataclass(slots=True)
class Pulse:
    """The last heartbeat of a node, and when the controller saw it."""

    heartbeat: str | None
    renewal: str | None
    heard: datetime

    def hear(self, heartbeat: str | None, renewal: str | None, now: datetime) -> None:
        """Record the current heartbeat times of the Node and its Lease."""
        if heartbeat != self.heartbeat or (renewal is not None and renewal != self.renewal):
            self.heard = now
        self.heartbeat, self.renewal = heartbeat, renewal


def ready_status(node: Node) -> str | None:
    """The status of the node's Ready condition; None without one."""
    condition = find(node.status.conditions, "Ready")
    return None if condition is None else condition.status


def unknown_conditions(node: Node, now: datetime) -> list[dict[str, str | None]]:
    """Return the conditions to set to Unknown on a node whose heartbeats have stopped.

    Conditions that are already Unknown are left out.
    """
    bodies: list[dict[str, str | None]] = []
    for type_ in _FROM_KUBELET:
        old = find(node.status.conditions, type_)
        if old is not None and old.status == "Unknown":
            continue
        body = {"type": type_, "status": "Unknown", "lastTransitionTime": stamp(now)}
        if old is None:
            never = {"reason": "NodeStatusNeverUpdated", "message": "Kubelet never posted node status."}
            bodies.append({**body, **never, "lastHeartbeatTime": node.metadata.creation_timestamp})
        else:
            stopped = {"reason": "NodeStatusUnknown", "message": "Kubelet stopped posting node status."}
            bodies.append({**body, **stopped})
    return bodies


def no_schedule_taints(node: Node, now: datetime) -> tuple[Taint, ...] | None:
    """Return the node's taints, with the NoSchedule taints updated to match its conditions and cordon.

    Unrelated taints are kept. Return None if nothing needs to change.
    """
    wanted = {
        _TAINTS[key]: None
        for condition in node.status.conditions
        if (key := (condition.type, condition.status)) in _TAINTS
    }
    if node.spec.unschedulable:
        wanted[UNSCHEDULABLE] = None
    has = {taint.key for taint in node.spec.taints if taint.effect == NO_SCHEDULE and taint.key in _OWN}
    if has == wanted.keys():
        return None
    keep = [
        taint
        for taint in node.spec.taints
        if taint.effect != NO_SCHEDULE or taint.key not in _OWN or taint.key in wanted
    ]
    new = [Taint(key=key, effect=NO_SCHEDULE, time_added=stamp(now)) for key in wanted if key not in has]
    return (*keep, *new)


def no_execute_key(node: Node) -> str | None:
    """Return the key of the NoExecute taint that the node's readiness requires: `not-ready` or `unreachable`."""
    return _TAINTS.get(("Ready", ready_status(node) or ""))


def has_no_execute(node: Node, keys: Iterable[str] = (NOT_READY, UNREACHABLE)) -> bool:
    """Whether the node has a NoExecute taint with one of these keys."""
    wanted = set(keys)
    return any(taint.effect == NO_EXECUTE and taint.key in wanted for taint in node.spec.taints)


def with_no_execute(node: Node, key: str | None, now: datetime) -> tuple[Taint, ...]:
    """Return the node's taints, with the NoExecute taint `key` added.

    `key` is the key of the `not-ready` or the `unreachable` taint. The other of these two taints is removed. If `key`
    is None, both are removed.
    """
    keep = [
        taint
        for taint in node.spec.taints
        if taint.effect != NO_EXECUTE or taint.key not in (NOT_READY, UNREACHABLE) or taint.key == key
    ]
    if key is None or any(taint.key == key and taint.effect == NO_EXECUTE for taint in keep):
        return tuple(keep)
    return (*keep, Taint(key=key, effect=NO_EXECUTE, time_added=stamp(now)))


def zone_of(node: Node) -> str:
    """Return the node's zone, or an empty value if it has none."""
    labels = node.metadata.labels
    zone = (labels.get(f"topology.kubernetes.io/{key}", "") for key in ("region", "zone"))
    return ":".join(zone).strip(":")


def zone_state(*, ready: int, not_ready: int, unhealthy_share: float) -> ZoneState:
    """Classify a zone by its ready and unready nodes.

    The disruption is full if no node is ready. It is partial if more than two nodes are unready and they make up at
    least `unhealthy_share` of the zone.
    """
    if ready == 0 and not_ready > 0:
        return ZoneState.FULL
    if not_ready > 2 and not_ready / (ready + not_ready) >= unhealthy_share:
        return ZoneState.PARTIAL
    return ZoneState.NORMAL
