"""`diff -f FILE` (CLI-11a): which stages would run on which nodes, from what each node has now."""

import json
from typing import Any

import pytest

from tests.unit.cli.plugin_world import World, entry, state_text

IMAGE = "ghcr.io/x/tuning"


@pytest.fixture
def fleet(world: World) -> World:
    """gpu-0 and gpu-1 have tuning 1.0.0, gpu-2 is new."""
    world.cr()
    for node in ("gpu-0", "gpu-1"):
        world.node(node, nodeState_demo=state_text(entry(run="r")), status_demo="complete")
    world.node("gpu-2")
    return world


def manifest(**packages: Any) -> str:
    spec = {"nodeSelectors": {"matchLabels": {"pool": "gpu"}}, "packages": packages}
    body = {"apiVersion": "nodewright.nvidia.com/v1alpha1", "kind": "NodeWright", "metadata": {"name": "demo"}}
    return json.dumps({**body, "spec": spec})


def steps(world: World, **packages: Any) -> list[tuple[Any, ...]]:
    told = world.run("diff -f - -o json", stdin=manifest(**packages))
    assert told.code == 0, told.err
    (found,) = told.json
    return [(s["package"], s["from"], s["to"], " ".join(s["stages"]), s["nodes"]) for s in found["steps"]]


def test_another_version_upgrades_where_one_is_and_is_applied_elsewhere(fleet: World) -> None:
    """CHG-6"""
    assert steps(fleet, tuning={"version": "2.0.0", "image": IMAGE, "interrupt": {"type": "reboot"}}) == [
        ("tuning", "1.0.0", "2.0.0", "upgrade config interrupt post-interrupt", ["gpu-0", "gpu-1"]),
        ("tuning", None, "2.0.0", "apply config interrupt post-interrupt", ["gpu-2"]),
    ]


def test_an_older_version_is_applied(fleet: World) -> None:
    """CHG-6"""
    found = steps(fleet, tuning={"version": "0.9.0", "image": IMAGE})
    assert found[0] == ("tuning", "1.0.0", "0.9.0", "apply config", ["gpu-0", "gpu-1"])


def test_what_stays_runs_nothing_and_what_is_new_is_applied_everywhere(fleet: World) -> None:
    tuning = {"version": "1.0.0", "image": IMAGE}
    assert steps(fleet, tuning=tuning, drivers={"version": "5.0.0", "image": "ghcr.io/x/drivers"}) == [
        ("drivers", None, "5.0.0", "apply config", ["gpu-0", "gpu-1", "gpu-2"]),
        ("tuning", None, "1.0.0", "apply config", ["gpu-2"]),
    ]


def test_an_uninstall_is_a_way_to_no_version(fleet: World) -> None:
    """CHG-7"""
    away = {"version": "1.0.0", "image": IMAGE, "uninstall": {"enabled": True, "apply": True}}
    assert steps(fleet, tuning=away) == [("tuning", "1.0.0", None, "uninstall", ["gpu-0", "gpu-1"])]


@pytest.mark.parametrize("command", ["lint", "simulate --nodes 1", "plan", "diff"])
def test_a_manifest_is_an_argument_or_follows_f(fleet: World, command: str) -> None:
    """CLI-9b"""
    text = manifest(tuning={"version": "1.0.0", "image": IMAGE})
    plain, flagged = (fleet.run(f"{command} {form} -o json", stdin=text) for form in ("-", "-f -"))
    assert (plain.code, flagged.code, plain.json) == (0, 0, flagged.json)
    missing = fleet.run(command)
    assert (missing.code, "-f FILE" in missing.err) == (2, True)


def test_a_new_nodewright_lists_its_settings(world: World) -> None:
    """CLI-11a"""
    host = {"sysctls": {"vm.swappiness": 1}, "kernelArguments": ["iommu=pt"]}
    text = manifest(tuning={"version": "1.0.0", "host": host, "interrupt": {"type": "reboot"}})
    assert world.run("diff -f -", stdin=text).out.splitlines()[-6:] == [
        "Changed fields of NodeWright demo:",
        '  spec.nodeSelectors.matchLabels[pool]: set to "gpu"',
        '  spec.packages[tuning].version: set to "1.0.0"',
        "  spec.packages[tuning].host.sysctls[vm.swappiness]: set to 1",
        '  spec.packages[tuning].host.kernelArguments[0]: set to "iommu=pt"',
        '  spec.packages[tuning].interrupt.type: set to "reboot"',
    ]


def test_it_reads_well_and_writes_nothing(fleet: World) -> None:
    told = fleet.run("diff -f -", stdin=manifest(tuning={"version": "2.0.0", "image": IMAGE}))
    assert told.out.splitlines() == [
        "demo: what would run",
        "PACKAGE   FROM     TO      STAGES             NODES   NAMES",
        "tuning    1.0.0    2.0.0   upgrade → config   2       gpu-0, gpu-1",
        "tuning    <none>   2.0.0   apply → config     1       gpu-2",
        "Changed fields of NodeWright demo:",
        '  spec.packages[tuning].version: "1.0.0" → "2.0.0"',
    ]
    assert fleet.writes == []


@pytest.mark.parametrize("is_removed", [True, False])
def test_it_names_the_failed_node_that_the_removal_of_a_package_releases(world: World, is_removed) -> None:
    """CLI-11a"""
    tuning = {"tuning": {"version": "1.0.0", "image": IMAGE}}
    bad = {"bad": {"version": "1.0.0", "image": IMAGE, "interrupt": {"type": "reboot"}}}
    world.cr(packages=tuning | bad)
    state = state_text(entry(run="r"), entry(name="bad", stage="apply", state="erroring", run="s"))
    world.node("gpu-0", nodeState_demo=state, status_demo="erroring", cordon_demo="true")
    world.patch("/api/v1/nodes/gpu-0", {"spec": {"unschedulable": True}})
    text = manifest(**tuning, **({} if is_removed else bad))
    assert ("without a repair: gpu-0" in world.run("diff -f -", stdin=text).out) == is_removed
    assert world.run("diff -f - -o json", stdin=text).json[0].get("released") == (["gpu-0"] if is_removed else None)


def test_nodes_that_are_left_alone_run_nothing(fleet: World) -> None:
    """CLI-11a, ROL-2, LIF-4: as `plan` has it"""
    fleet.node("gpu-3", labels={"nodewright.nvidia.com/ignore": "true"})
    fleet.node("gpu-4", nodeState_demo="{")
    fleet.node("gpu-5")
    fleet.patch("/api/v1/nodes/gpu-5", {"spec": {"taints": [{"key": "mine", "effect": "NoSchedule"}]}})
    tuning = {"version": "2.0.0", "image": IMAGE}
    assert [nodes for *_, nodes in steps(fleet, tuning=tuning)] == [["gpu-0", "gpu-1"], ["gpu-2"]]
    told = fleet.run("diff -f -", stdin=manifest(tuning=tuning)).out
    assert "held: gpu-3: the ignore label is set\n" in told
    assert {line.split(":")[1] for line in told.splitlines() if line.startswith("held")} == {
        " gpu-3",
        " gpu-4",
        " gpu-5",
    }


@pytest.mark.parametrize("command", ["diff", "plan"])
def test_names_are_those_of_all_nodes_that_would_be_worked_on(fleet: World, command: str) -> None:
    """CLI-1: for xargs, so nothing else is printed"""
    told = fleet.run(f"{command} -f - -o name", stdin=manifest(tuning={"version": "2.0.0", "image": IMAGE}))
    assert told.out == "node/gpu-0\nnode/gpu-1\nnode/gpu-2\n"


@pytest.mark.parametrize("command", ["diff", "plan"])
def test_a_deletion_under_way_is_told(fleet: World, command: str) -> None:
    """CLI-11: nothing of the manifest would run."""
    fleet.ask("DELETE", "/apis/nodewright.nvidia.com/v1alpha1/nodewrights/demo")
    told = fleet.run(f"{command} -f -", stdin=manifest(tuning={"version": "2.0.0", "image": IMAGE}))
    assert (told.code, "demo is being deleted" in told.err) == (0, True)


def test_what_admission_would_refuse_is_told(fleet: World) -> None:
    told = fleet.run("diff -f -", stdin=manifest(tuning={"version": "x", "image": IMAGE}))
    assert told.code == 1
    assert "admission would reject it" in told.err


def test_what_admission_would_refuse_on_this_cluster_is_told_too(fleet: World) -> None:
    """CLI-11a, ADM-18: exit code 1."""
    removable = {"version": "1.0.0", "image": IMAGE, "uninstall": {"enabled": True}}
    fleet.patch("/apis/nodewright.nvidia.com/v1alpha1/nodewrights/demo", {"spec": {"packages": {"tuning": removable}}})
    told = fleet.run("diff -f -", stdin=manifest(drivers={"version": "5.0.0", "image": "ghcr.io/x/drivers"}))
    assert (told.code, told.out) == (1, "")
    assert "admission would reject it: spec.packages[tuning]: cannot be removed" in told.err


TUNING = {"tuning": {"version": "1.0.0", "image": IMAGE}}


def edited(metadata=None, **spec):
    body = json.loads(manifest(**TUNING))
    return json.dumps({**body, "metadata": {"name": "demo", **(metadata or {})}, "spec": body["spec"] | spec})


@pytest.mark.parametrize(
    ("edit", "said"),
    [
        ({"interruptionBudget": {"count": 6}}, "spec.interruptionBudget.count: 3 → 6"),
        ({"interruptionBudget": {"percent": 5}}, "spec.interruptionBudget.count: removed"),
        ({"priority": 7}, "spec.priority: 200 → 7"),
        ({"nodeSelectors": {"matchLabels": {"pool": "cpu"}}}, 'spec.nodeSelectors.matchLabels[pool]: "gpu" → "cpu"'),
        ({"additionalTolerations": [{"key": "a", "operator": "Exists"}]}, "spec.additionalTolerations[0]: added"),
        ({"metadata": {"annotations": {"a": "b"}}}, 'metadata.annotations[a]: set to "b"'),
    ],
)
def test_a_changed_field_is_shown_although_no_stage_runs_for_it(world, edit, said):
    """CLI-11a"""
    world.cr(interruptionBudget={"count": 3})
    assert f"  {said}" in world.run("diff -f -", stdin=edited(**edit)).out.splitlines()


def test_defaults_are_not_changes(world):
    """CLI-11a"""
    world.cr()
    assert world.run("diff -f -", stdin=edited()).out == "demo: nothing would run\n"


def test_a_changed_policy_is_shown_with_the_nodewright_that_uses_it(world):
    """CLI-11a"""

    def policy(count):
        spec = {"default": {"budget": {"count": count}, "strategy": {"fixed": {}}}}
        kind = {"apiVersion": "nodewright.nvidia.com/v1alpha1", "kind": "DeploymentPolicy"}
        return {**kind, "metadata": {"name": "slow"}, "spec": spec}

    world.load(policy(3))
    world.cr(deploymentPolicy="slow")
    (found,) = world.run("diff -f - -o json", stdin=edited(deploymentPolicy="slow") + json.dumps(policy(6))).json
    assert found["changes"] == [
        {"kind": "DeploymentPolicy", "name": "slow", "field": "spec.default.budget.count", "from": 3, "to": 6}
    ]
