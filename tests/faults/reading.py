"""How the claims read objects: spelled out from the contract (CON-7, CON-10, CON-13 to CON-15), not taken from the
operator.
"""

import hashlib
from collections.abc import Collection
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, Final

import msgspec

from nodewright.model.objects import Job, Node, NodeWrightObject

KEY: Final = "nodewright.nvidia.com"
ORDER: Final = {
    "apply": 0, "upgrade": 0, "config": 1, "interrupt": 2, "post-interrupt": 3, "uninstall": 4,
    "uninstall-interrupt": 5,
}  # fmt: skip
Entry = dict[str, Any]


@dataclass(slots=True)
class Signals:
    """What the test did that explains a second run: UIDs of Jobs and pods it deleted, Unix times when it killed the API
    server.
    """

    deleted: set[str] = field(default_factory=set)
    outages: list[float] = field(default_factory=list)


class Claimed(msgspec.Struct, frozen=True):
    """For what a Job was made."""

    uid: str
    name: str
    cr: str
    package: str
    version: str
    stage: str
    run: str
    node: str
    node_uid: str
    generation: int

    @property
    def entry_key(self) -> str:
        """Of its entry in node state."""
        return f"{self.package}|{self.version}"


def claimed(job: Job) -> Claimed:
    """Read a Job's labels and annotations."""
    meta = job.metadata
    package = _decoded(meta.annotations.get(f"{KEY}/package", "{}"))
    return Claimed(
        uid=meta.uid,
        name=meta.name,
        cr=meta.labels.get(f"{KEY}/name", ""),
        package=package.get("name", ""),
        version=package.get("version", ""),
        stage=meta.labels.get(f"{KEY}/stage", ""),
        run=meta.annotations.get(f"{KEY}/run", ""),
        node=meta.labels.get(f"{KEY}/node", ""),
        node_uid=meta.annotations.get(f"{KEY}/node-uid", ""),
        generation=int(meta.labels.get(f"{KEY}/generation", "0")),
    )


def boot_id_on(job: Job) -> str:
    """The boot ID that a reboot's Job is to end (SAF-5); empty for any other Job."""
    return job.metadata.annotations.get(f"{KEY}/boot-id", "")


def holds(job: Job) -> bool:
    """Whether the Job holds a slot (JOB-12): unfinished, and not failed for good, of which `FailureTarget` is the
    verdict (JOB-6).
    """
    return not job.finished and job.condition("FailureTarget") is None


def entries(node: Node | None, cr: str) -> dict[str, Entry]:
    """Node state."""
    text = None if node is None else node.metadata.annotations.get(f"{KEY}/nodeState_{cr}")
    return _decoded(text) if text else {}


def pick(node: Node, cr: str) -> dict[str, Any] | None:
    """The node's pick."""
    text = node.metadata.annotations.get(f"{KEY}/pick_{cr}")
    return _decoded(text) if text else None


@lru_cache(maxsize=8192)
def _decoded(text: str) -> dict[str, Any]:
    decoded: dict[str, Any] = msgspec.json.decode(text)
    return decoded


def spec(cr: NodeWrightObject) -> dict[str, Any]:
    """The spec as plain values. They are shared: do not change them."""
    return _decoded_part(bytes(cr.spec))


def status(cr: NodeWrightObject) -> dict[str, Any]:
    """The status as plain values. They are shared: do not change them."""
    return _decoded_part(bytes(cr.status))


@lru_cache(maxsize=16)
def _decoded_part(raw: bytes) -> dict[str, Any]:
    decoded: dict[str, Any] = msgspec.json.decode(raw)
    return decoded


def selects(cr_spec: dict[str, Any], node: Node) -> bool:
    """ROL-1."""
    selector, labels = cr_spec.get("nodeSelectors", {}), node.metadata.labels

    def matches(key: str, operator: str, values: Collection[str] = ()) -> bool:
        found = labels.get(key) in values if values else key in labels
        return found if operator in ("In", "Exists") else not found

    return all(labels.get(key) == value for key, value in selector.get("matchLabels", {}).items()) and all(
        matches(**one) for one in selector.get("matchExpressions", ())
    )


def wanted(cr_spec: dict[str, Any]) -> set[str]:
    """The keys of the entries that a complete node has."""
    packages = cr_spec["packages"].items()
    return {f"{name}|{each['version']}" for name, each in packages if not each.get("uninstall", {}).get("apply")}


def config_digest(data: dict[str, str] | None) -> str:
    """What an entry records of a `configMap` (CON-10)."""
    return hashlib.sha256(msgspec.json.encode(data, order="sorted")).hexdigest()[:12] if data else ""


def ignored(node: Node) -> bool:
    """ROL-2."""
    return node.metadata.labels.get(f"{KEY}/ignore") == "true"


def is_ready(node: Node) -> bool:
    """Whether its `Ready` condition is True."""
    return any(one.type == "Ready" and one.status == "True" for one in node.status.conditions)


def is_done(entry: dict[str, Any] | None) -> bool:
    """Whether the entry is that of a complete package (LIF-9)."""
    if entry is None or entry["state"] != "complete" or entry.get("interruptPending"):
        return False
    return entry["stage"] in ("config", "post-interrupt")
