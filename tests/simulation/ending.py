"""What must be true once everything has converged: complete everywhere, nothing left over, nothing of others lost."""

from collections.abc import Iterator
from typing import Any

from nodewright.model.objects import Node
from tests.faults.journal import ClusterState
from tests.faults.reading import KEY, entries, is_done, pick, spec, status, wanted
from tests.simulation.hand import CONFIGMAPS, PLANTED, Hand
from tests.simulation.scenario import Scenario

_AFTER_A_DELETION = {"nodeState", "version", "autoTaint", "runtimeRequiredCordon", "pastReboots"}
_AFTER_A_ROLLOUT = _AFTER_A_DELETION | {"status", "pick", "history"}


def faults_at_the_end(now: ClusterState, scenario: Scenario, hand: Hand) -> Iterator[str]:
    """Everything that is not as it should be."""
    configmaps = hand.ask("GET", CONFIGMAPS).get("items") or ()
    for name in scenario.crs:
        cr = now.crs[name]
        for node in now.nodes.values():
            yield from _unfinished(node, name, spec(cr))
        true = {c["type"] for c in status(cr).get("conditions") or () if c["status"] == "True"}
        if true - {"PackageSkipped"} != {"Ready"}:
            yield f"{name}: conditions {sorted(true)} are True"
        packages = spec(cr)["packages"].items()
        data = {f"{name}-{key}-{each['version']}": each["configMap"] for key, each in packages if each.get("configMap")}
        own = (each for each in configmaps if each["metadata"]["labels"].get(f"{KEY}/name") == name)
        found = {each["metadata"]["name"]: each.get("data") for each in own if _is_of_a_package(each)}
        if found != data and now.nodes:  # no pod mounts one where there is no node
            yield f"the ConfigMaps of {name} are {found}, not {data}"
    for node in now.nodes.values():
        if node.spec.unschedulable and f"{KEY}/runtimeRequiredCordon" not in node.metadata.annotations:
            yield f"{node.name} is cordoned"
        yield from _untidy(node, _AFTER_A_ROLLOUT)


def _is_of_a_package(configmap: dict[str, Any]) -> bool:
    return "labels.json" not in (configmap.get("data") or ())


def _unfinished(node: Node, cr: str, manifest: dict[str, Any]) -> Iterator[str]:
    state, keys = entries(node, cr), wanted(manifest)
    for key in sorted(keys):
        if not is_done(state.get(key)):
            yield f"{cr} {key} on {node.name} reads {state.get(key)}"
    for key, entry in state.items():
        if key not in keys and entry["name"] in manifest["packages"] and entry["state"] != "unknown":
            yield f"{node.name} keeps {key} of {cr}: {entry}"
    found = (
        node.metadata.annotations.get(f"{KEY}/status_{cr}"),
        node.metadata.labels.get(f"{KEY}/status_{cr}"),
        next((c.status for c in node.status.conditions if c.type == f"{KEY}/{cr}/NotReady"), None),
        next((c.status for c in node.status.conditions if c.type == f"{KEY}/{cr}/Erroring"), None),
    )
    if found != ("complete", "complete", "False", "False"):
        yield f"{node.name} of {cr}: status, label, NotReady, Erroring read {found}"
    place = pick(node, cr)
    if place is not None and not place.get("completed"):
        yield f"{node.name} of {cr}: its pick is open: {place}"


def left_by_deletion(now: ClusterState, hand: Hand) -> Iterator[str]:
    """What is left of NodeWrights that were deleted (CHG-11)."""
    for node in now.nodes.values():
        yield from _untidy(node, _AFTER_A_DELETION)
        if conditions := [each.type for each in node.status.conditions if each.type.startswith(f"{KEY}/")]:
            yield f"{node.name} keeps {conditions}"
    if configmaps := [each["metadata"]["name"] for each in hand.ask("GET", CONFIGMAPS).get("items") or ()]:
        yield f"the ConfigMaps {configmaps} are left"


def _untidy(node: Node, allowed: set[str]) -> Iterator[str]:
    for key, value in PLANTED.items():
        if node.metadata.annotations.get(key) != value:
            yield f"{node.name}: foreign annotation {key} reads {node.metadata.annotations.get(key)}"
    ours = [key for key in (*node.metadata.annotations, *node.metadata.labels) if key.startswith(f"{KEY}/")]
    left = [key for key in ours if key.removeprefix(f"{KEY}/").partition("_")[0] not in allowed]
    if left := left + [f"the taint {each.key}" for each in node.spec.taints if each.key == KEY]:
        yield f"{node.name} keeps {left}"
