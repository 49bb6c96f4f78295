"""SAF-11: the operator of an earlier release is replaced in mid-rollout, by the steps of docs/upgrading.md."""

import asyncio
import json
import os
from collections import Counter

import pytest

from nodewright.api import keys
from nodewright.simulator.installation import NAMESPACE, SERVICE_ACCOUNT, install
from tests.faults.reading import entries
from tests.faults.world import BACKOFF_LIMIT, CR, package
from tests.promises.capture import ran
from tests.promises.history import MissingHistoryError, export

UPGRADES = [
    (release, end)
    for release in ("da11877", "c7612706", "2023ea4f", "7fc61710", "1b37221d", "2a4c07b4")
    for end in ("stop", "kill")
]
OLD, NEW = "operator-old", "operator-new"
NODES = [f"node-{number:03d}" for number in range(9)]
PACKAGES = {
    "base": package(configMap={"a.conf": "1"}),
    "drivers": package("2.1.0", dependsOn={"base": "1.0.0"}, interrupt={"type": "reboot"}),
}
STAGES = (
    "base 1.0.0 apply", "base 1.0.0 config", "drivers 2.1.0 apply", "drivers 2.1.0 config", "reboot",
    "drivers 2.1.0 post-interrupt",
)  # fmt: skip


@pytest.fixture
def old_source(release, tmp_path_factory):
    try:
        return export(release, tmp_path_factory.mktemp(release))
    except MissingHistoryError as error:
        if os.environ.get("CI"):
            pytest.fail(f"{error} (where CI is set a skip is a failure)", pytrace=False)
        pytest.skip(str(error))


def start_old(world, source):
    """With its own CRDs and rights. The safe path keeps the working directory, today's source, from its imports."""
    world.plane.apply(source / "deploy/cluster")
    environment = {"PYTHONPATH": str(source), "PYTHONSAFEPATH": "1", "POD_NAME": OLD}
    world.processes.start_operator(
        world.plane.service_account_kubeconfig(NAMESPACE, SERVICE_ACCOUNT),
        name=OLD,
        environment={**environment, "JOB_BACKOFF_LIMIT": str(BACKOFF_LIMIT)},
    )


@pytest.mark.slow
@pytest.mark.parametrize(("release", "how"), UPGRADES)
async def test_a_new_operator_finishes_the_rollout_of_an_old_one_and_repeats_nothing(release, old_source, worlds, how):
    """At the change three nodes are complete, one runs `apply`, one runs `config`, and one has begun its reboot."""
    async with worlds(NODES) as world:

        def is_at(node, key, stage):
            return entries(world.journal.now.nodes[node], CR).get(key, {}).get("stage") == stage

        await asyncio.to_thread(start_old, world, old_source)
        await world.until_led(by=OLD)
        world.rules("node=node-002,stage=post-interrupt:hang")  # or the reboot below may pass during a slow install
        await world.apply(PACKAGES, interruptionBudget={"count": 3})
        await world.until(lambda: world.completed_nodes() >= 1, "the rollout has begun", within=180)
        await asyncio.to_thread(install, world.plane)
        await world.start_operator(NEW, wait=False)
        world.rules("node=node-003,package=drivers,stage=apply:hang", "node=node-004,package=base,stage=config:hang")
        world.kubelets.let_end(CR)
        await world.until(lambda: is_at("node-005", "drivers|2.1.0", "interrupt"), "a reboot begins", within=180)
        await asyncio.to_thread(getattr(world.processes, how), OLD)
        assert is_at("node-003", "drivers|2.1.0", "apply")
        assert is_at("node-004", "base|1.0.0", "config")

        await world.until_led(by=NEW)
        await world.until(lambda: world.completed_nodes() == 4, "the rebooted node is complete", within=180)
        world.rules()
        world.kubelets.let_end(CR)
        await world.until_settled(within=240)

        await world.check()
        assert Counter(ran(world.kubelets.ledger.entries)) == Counter(f"{n} {each}" for n in NODES for each in STAGES)
        found = world.plane.kubectl("get", "configmap", f"{CR}-base-1.0.0", "-n", NAMESPACE, "-o", "json")
        is_tracked = keys.CONFIG_TRACKED in json.loads(found)["metadata"]["annotations"]
        assert is_tracked == (release != "da11877"), "the ConfigMap is still the one that the old code wrote"


@pytest.mark.slow
@pytest.mark.parametrize("release", ["1b37221d"])
async def test_an_upgrade_frees_a_node_that_markup_had_left_cordoned(old_source, worlds):
    """CON-11: that release could not patch a Node again once its history had a `>`."""
    async with worlds(NODES[:1]) as world:

        def node():
            return world.journal.now.nodes[NODES[0]]

        def is_stuck():
            return any(b"rejected our request" in bytes(each.status) for each in world.journal.now.crs.values())

        await asyncio.to_thread(start_old, world, old_source)
        await world.until_led(by=OLD)
        cause = f"{keys.CHANGE_CAUSE}=disk > 90%"
        await world.apply({})
        await asyncio.to_thread(world.plane.kubectl, "annotate", "nodewright", CR, cause)
        await world.edit(packages={"drivers": package(interrupt={"type": "noop"})})
        await world.until(is_stuck, "the node's patches are rejected", within=120)
        assert node().spec.unschedulable
        assert "disk > 90%" in node().metadata.annotations[keys.history_key(CR)]

        await asyncio.to_thread(world.processes.stop, OLD)
        await asyncio.to_thread(install, world.plane)
        await world.start_operator(NEW)
        await world.until_settled(within=240)
        assert (world.completed_nodes(), node().spec.unschedulable) == (1, False)
        assert set(Counter(ran(world.kubelets.ledger.entries)).values()) == {1}
