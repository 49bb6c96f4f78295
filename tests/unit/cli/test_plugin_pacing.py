"""`plan` with `pacing` and `prePullImages`."""

import json

import pytest

from nodewright.api import keys
from nodewright.api.crd import maintenance_policy_crd
from tests.unit.cli.plugin_world import World


@pytest.mark.parametrize(
    ("pacing", "batches"), [("Batches", [["gpu-0", "gpu-1"], ["gpu-2"]]), ("Rolling", [["gpu-0", "gpu-1", "gpu-2"]])]
)
def test_plan_assumes_that_pulls_succeed_and_shows_rolling_as_one_batch(world: World, pacing, batches) -> None:
    """WRK-1, WRK-2"""
    for node in ("gpu-0", "gpu-1", "gpu-2"):
        world.node(node)
    packages = {"kernel": {"version": "1.0.0", "image": "ghcr.io/x/kernel", "interrupt": {"type": "reboot"}}}
    spec = {"packages": packages, "interruptionBudget": {"count": 2}, "pacing": pacing, "prePullImages": True}
    manifest = {"apiVersion": keys.API_VERSION, "kind": "NodeWright", "metadata": {"name": "demo"}, "spec": spec}
    (found,) = world.run("plan -f - -o json", stdin=json.dumps(manifest)).json
    assert [batch["nodes"] for batch in found["batches"]] == batches
    assert (found["held"], found["pacing"], found["prePullImages"]) == ({}, pacing, True)
    assert "assumes that the pulls succeed" in world.run("plan -f -", stdin=json.dumps(manifest)).out


@pytest.mark.parametrize(
    ("together", "headline", "rows"),
    [
        (False, "6 nodes, rolling", [["rolling", "6"]]),
        (True, "6 nodes in 3 batches", [["1", "2"], ["2", "2"], ["3", "2"]]),
    ],
)
def test_plan_shows_how_a_rolling_rollout_would_run(world: World, together, headline, rows) -> None:
    """WRK-1, BUD-6: status counts one batch, but racks under `together` run one batch after another."""
    world.load(maintenance_policy_crd())
    for number in range(6):
        world.node(f"gpu-{number}", labels={"rack": f"r{number // 2}"})
    policy = {"topology": {"key": "rack", "together": together}}
    world.load({"apiVersion": keys.API_VERSION, "kind": "MaintenancePolicy", "metadata": {"name": "p"}, "spec": policy})
    packages = {"kernel": {"version": "1.0.0", "image": "ghcr.io/x/kernel", "interrupt": {"type": "reboot"}}}
    spec = {"packages": packages, "interruptionBudget": {"count": 2}, "pacing": "Rolling"}
    manifest = {"apiVersion": keys.API_VERSION, "kind": "NodeWright", "metadata": {"name": "demo"}, "spec": spec}
    shown = world.run("plan -f -", stdin=json.dumps(manifest)).out
    assert shown.startswith(f"demo (new): {headline}, 0 already complete\n")
    assert [line.split()[1:3] for line in shown.splitlines() if line.startswith("__default__")] == rows
    assert ("does not apply under topology.together" in shown) == together
    assert ("as soon as the budget allows" in shown) != together
