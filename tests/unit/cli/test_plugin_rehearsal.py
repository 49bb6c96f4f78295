"""`plan -f FILE --simulate` (CLI-11): the plan, played on a copy of the cluster's nodes, pods, budgets and other
objects.
"""

import gc
import json
import random
import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from nodewright.api import keys
from tests.unit.cli.plugin_world import NAMESPACE, Result, World, entry, state_text

PACKAGE = {"version": "1.0.0", "image": "ghcr.io/x/tuning"}
REBOOT = {**PACKAGE, "interrupt": {"type": "reboot"}}


class Rehearsal:
    def __init__(self, world: World, folder: Path) -> None:
        self.world, self.file = world, folder / "demo.yaml"

    def play(self, flags: str = "", *, metadata: dict[str, Any] | None = None, **spec: Any) -> Result:
        spec.setdefault("nodeSelectors", {"matchLabels": {"pool": "gpu"}})
        spec.setdefault("packages", {"tuning": PACKAGE})
        meta = {"name": "demo", **(metadata or {})}
        body = {"apiVersion": keys.API_VERSION, "kind": "NodeWright", "metadata": meta, "spec": spec}
        self.file.write_text(yaml.safe_dump(body))
        return self.world.run(f"plan -f {self.file} --simulate {flags}")

    def nodewright(self, played: Result, name: str = "demo") -> dict[str, Any]:
        (found,) = [each for each in played.json["simulation"]["nodewrights"] if each["name"] == name]
        return dict(found)


@pytest.fixture
def rehearsal(world: World, tmp_path: Path) -> Rehearsal:
    world.namespace(NAMESPACE)
    for number in range(4):
        world.node(f"gpu-{number}")
    return Rehearsal(world, tmp_path)


def workload(world: World, node: str, *, needed: int) -> None:
    """A running pod under a budget of its own."""
    labels = {"app": f"web-{node}"}
    world.load(
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": f"web-{node}", "namespace": "default", "labels": labels},
            "spec": {"nodeName": node, "containers": [{"name": "c", "image": "x"}]},
        }
    )
    running = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    world.patch(f"/api/v1/namespaces/default/pods/web-{node}/status", {"status": running})  # a new pod is Pending
    world.load(
        {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": {"name": f"web-{node}", "namespace": "default"},
            "spec": {"minAvailable": needed, "selector": {"matchLabels": labels}},
        }
    )


def test_the_plan_comes_first_then_the_times_and_nothing_is_written(rehearsal: Rehearsal) -> None:
    """CLI-11"""
    played = rehearsal.play(interruptionBudget={"count": 2})
    assert played.code == 0
    lines = played.out.splitlines()
    assert lines[0] == "demo (new): 4 nodes in 2 batches, 0 already complete"
    assert lines[-1].startswith("Every node is complete: ")
    assert " simulated, seed " in lines[-1]
    assert rehearsal.world.writes == []


def test_the_process_is_as_it_was(rehearsal: Rehearsal) -> None:
    """A simulation has the collector's and the dice's settings to itself."""
    before = (gc.get_threshold(), random.getstate())
    assert rehearsal.play().code == 0
    assert (gc.get_threshold(), random.getstate()) == before


def test_programs_get_both_in_one_document(rehearsal: Rehearsal) -> None:
    """CLI-11: the nodes and batches of the simulation are those of the plan."""
    played = rehearsal.play("-o json", interruptionBudget={"count": 2})
    assert played.code == 0
    assert [each["nodes"] for each in played.json["plan"][0]["batches"]] == [["gpu-0", "gpu-1"], ["gpu-2", "gpu-3"]]
    assert played.json["simulation"]["succeeded"] is True
    assert rehearsal.nodewright(played)["nodes"] == {"complete": 4}


def test_a_budget_that_lets_no_pod_go_holds_the_copy_too(rehearsal: Rehearsal) -> None:
    """CLI-11, INT-7: exit code 1, and the budget and the node are named."""
    workload(rehearsal.world, "gpu-2", needed=1)
    workload(rehearsal.world, "gpu-1", needed=0)
    played = rehearsal.play(packages={"tuning": REBOOT})
    assert played.code == 1
    assert "PodDisruptionBudget default/web-gpu-2 blocked 1 node" in played.out
    assert "it still blocks gpu-2" in played.out
    assert "default/web-gpu-1" not in played.out


def test_what_the_cluster_has_besides_the_file_is_played_too(rehearsal: Rehearsal) -> None:
    """CLI-11: policies that the file names, and NodeWrights that come first (ROL-4)."""
    strategy = {"fixed": {"initialBatch": 1}}
    policy = {"default": {"budget": {"count": 1}, "strategy": strategy}, "compartments": []}
    rehearsal.world.load(
        {"apiVersion": keys.API_VERSION, "kind": "DeploymentPolicy", "metadata": {"name": "slow"}, "spec": policy}
    )
    rehearsal.world.cr("first", priority=1)
    played = rehearsal.play("-o json", deploymentPolicy="slow")
    assert played.code == 0
    first, demo = rehearsal.nodewright(played, "first"), rehearsal.nodewright(played)
    assert first["finishedAt"] < demo["finishedAt"]
    assert played.json["plan"][0]["held"]["gpu-0"].startswith("Predecessor")
    assert demo["batchSizes"] == [{"compartment": "__default__", "sizes": [1, 1, 1, 1]}]


def test_nodes_go_on_from_where_they_are(rehearsal: Rehearsal) -> None:
    """CLI-11: what node state calls complete does not run again."""
    state = {keys.node_state_key("demo"): state_text(entry(run="r")), keys.status_key("demo"): "complete"}
    for name in ("gpu-0", "gpu-3"):
        rehearsal.world.patch(f"/api/v1/nodes/{name}", {"metadata": {"annotations": state}})
    played = rehearsal.play("-o json")
    assert played.code == 0
    assert rehearsal.nodewright(played)["nodes"] == {"complete": 4}
    assert [(each["stage"], each["succeeded"]) for each in rehearsal.nodewright(played)["stages"]] == [
        ("apply", 2),
        ("config", 2),
    ]


def under_way(world: World, **batch_state: Any) -> None:
    """A rollout by a policy, one node at a time, of which two batches are over."""
    strategy = {"fixed": {"initialBatch": 1, "failureThreshold": 1, "safetyLimit": 100}}
    policy = {"default": {"budget": {"count": 1}, "strategy": strategy}, "compartments": []}
    world.load({"apiVersion": keys.API_VERSION, "kind": "DeploymentPolicy", "metadata": {"name": "p"}, "spec": policy})
    picked = {"rollout": 1, "compartment": "__default__", "time": "2027-01-15T08:00:00Z", "completed": True}
    for order in (0, 1):
        annotations = {
            keys.node_state_key("demo"): state_text(entry(run="r")),
            keys.status_key("demo"): "complete",
            keys.pick_key("demo"): json.dumps({**picked, "batch": order + 1, "order": order}),
        }
        world.patch(f"/api/v1/nodes/gpu-{order}", {"metadata": {"annotations": annotations}})
    batch = {"currentBatch": 2, "evaluated": True, "completedNodes": 2, "lastBatchSize": 1, **batch_state}
    status = {
        "observedGeneration": 7,
        "status": "in_progress",
        "packageList": "tuning:1.0.0",
        "rollout": 1,
        "nodeOrderOffset": 2,
        "compartmentStatuses": {"__default__": {"matched": 4, "completed": 2, "batchState": batch}},
    }
    world.cr("demo", status=status, deploymentPolicy="p")


def test_batches_go_on_from_where_they_are(rehearsal: Rehearsal) -> None:
    """CLI-11: the copy has the status, too."""
    under_way(rehearsal.world)
    played = rehearsal.play(deploymentPolicy="p")
    assert played.code == 0
    assert re.findall(r"batch (\d+) begins", played.err) == ["3", "4"]


def test_a_rollout_that_has_stopped_is_stopped_in_the_copy(rehearsal: Rehearsal) -> None:
    """CLI-11, ROL-11"""
    under_way(rehearsal.world, shouldStop=True, consecutiveFailures=1)
    played = rehearsal.play("-o json", deploymentPolicy="p")
    assert played.code == 1
    assert rehearsal.nodewright(played)["nodes"] == {"complete": 2, "waiting": 2}


def test_orders_that_the_live_object_carries_stay(rehearsal: Rehearsal) -> None:
    """CLI-11: `kubectl apply` leaves `pause` in place, and so does the copy."""
    rehearsal.world.cr("demo")
    rehearsal.world.run("pause -y demo")
    played = rehearsal.play("-o json")
    assert played.code == 1
    assert rehearsal.nodewright(played)["status"] == "paused"


def test_a_file_that_selects_no_node_would_complete_nothing(rehearsal: Rehearsal) -> None:
    """CLI-13: exit code 1."""
    assert rehearsal.play(nodeSelectors={"matchLabels": {"pool": "cpu"}}).code == 1


def test_only_the_nodewrights_of_the_file_decide_on_the_exit_code(rehearsal: Rehearsal) -> None:
    """CLI-11: others may be stuck for reasons of their own."""
    rehearsal.world.cr("stuck", nodeSelectors={"matchLabels": {"pool": "cpu"}})
    assert rehearsal.play().code == 0


def test_what_admission_would_refuse_is_not_played(rehearsal: Rehearsal) -> None:
    """CLI-11, exit code 1"""
    played = rehearsal.play(packages={"tuning": {**PACKAGE, "version": "v1"}})
    assert played.code == 1
    assert "admission would reject it" in played.err
    assert played.out == ""


def test_durations_can_be_set_and_the_assumed_ones_are_shown(rehearsal):
    """CLI-11"""
    played = rehearsal.play("--duration apply=10m -o json")
    assert rehearsal.nodewright(played)["stages"][0]["p50Seconds"] == 600
    assert "apply=10m0s, config=5s-20s" in played.json["simulation"]["assumedTimes"]
    assert rehearsal.play("--duration apply=soon").code == 2
    assert rehearsal.world.run(f"plan -f {rehearsal.file} --duration apply=1m").code == 2


def test_a_warning_about_the_nodes_is_shown_once(rehearsal):
    """GUA-4"""
    played = rehearsal.play(health={"checks": [{"name": "gpus", "allocatable": "nvidia.com/gpus"}]})
    assert (played.out + played.err).count("is reported by no selected node") == 1
