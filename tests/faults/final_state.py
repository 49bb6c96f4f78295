"""What has to be true once everything has settled: every node has its outcome, and says so."""

from collections.abc import Callable
from typing import Any

from tests.faults.claims import short
from tests.faults.journal import ClusterState
from tests.faults.reading import KEY, entries, is_done, pick, selects, spec, status

Expectation = Callable[[str], set[str]]
"""From a node's name to the packages that fail for good there."""


def check_end(cluster: ClusterState, cr: str, failing: Expectation) -> None:
    """None lost, none forgotten (ROL-20): every selected node has its outcome, and carries Status, label and condition.

    A package fails where `failing` says so; what depends on it, directly or not, never starts there; everything else is
    complete.
    """
    found = cluster.crs[cr]
    packages, wrong = spec(found)["packages"], []
    for node in cluster.nodes.values():
        if not selects(spec(found), node):
            continue
        lost = failing(node.name)
        held = _dependents(packages, lost)
        state = entries(node, cr)
        for name, package in packages.items():
            entry = state.get(f"{name}|{package['version']}")
            if name in lost:
                good = entry is not None and entry["state"] == "erroring"
            elif name in held:
                good = entry is None or entry["state"] == "in_progress"
            else:
                good = is_done(entry)
            if not good:
                wrong.append(f"{node.name}: {name} reads {short(entry)}")
        expected = "erroring" if lost else "complete"
        annotation = node.metadata.annotations.get(f"{KEY}/status_{cr}")
        label = node.metadata.labels.get(f"{KEY}/status_{cr}")
        condition = next((c.status for c in node.status.conditions if c.type == f"{KEY}/{cr}/NotReady"), None)
        if (annotation, label, condition) != (expected, expected, "True" if lost else "False"):
            wrong.append(f"{node.name}: status {annotation}, label {label}, NotReady {condition}; expected {expected}")
        place = pick(node, cr)
        if place is None or bool(place.get("completed")) == bool(lost):
            wrong.append(f"{node.name}: pick {place}")
    published = status(found).get("nodeStatus", {})
    there = {node.name for node in cluster.nodes.values() if selects(spec(found), node)}
    if set(published) != there:
        wrong.append(f"status names {sorted(set(published) ^ there)} wrongly")
    assert not wrong, "\n".join(["", *wrong[:20]])


def _dependents(packages: dict[str, Any], lost: set[str]) -> set[str]:
    held: set[str] = set()
    for _ in packages:
        held |= {name for name, package in packages.items() if (held | lost) & package.get("dependsOn", {}).keys()}
    return held - lost
