"""SAF-11: an upgrade keeps revisions, rollbacks and the results of inspections, and runs nothing twice for them."""

import asyncio
from collections import Counter

from tests.promises.capture import NODES, PREFIX
from tests.promises.capture_revisions import DIFFERS, roll_back
from tests.promises.test_stored_data import each
from tests.promises.test_stored_holds import cordoned, reason
from tests.promises.upgraded import upgraded, virtually

BACK = ("tuning 1.0.0 apply", "tuning 1.0.0 config", "reboot", "tuning 1.0.0 post-interrupt")
FORWARD = ("tuning 1.1.0 apply", "tuning 1.1.0 config", "reboot", "tuning 1.1.0 post-interrupt")


def on(nodes, stages):
    return Counter(f"{node} {stage}" for node in nodes for stage in stages)


def revisions(items):
    found = [item for item in items if item["kind"] == "ControllerRevision"]
    return {item["metadata"]["uid"]: (item["revision"], item["data"]) for item in found}


@each("complete", "two_revisions", "rolled_back", "drifted")
@virtually
async def test_the_stored_packages_get_no_new_revision(commit, situation):
    """RBK-1, HST-1."""
    async with upgraded(commit, situation) as scene:
        await scene.settle()

        found, stored = revisions(scene.items("ControllerRevision")), revisions(scene.stored)
        assert found == stored if stored else len(found) == 1
        assert scene.since == []


@each("two_revisions", "rollback_unseen", "rolling_back", "rolled_back", "rolling_back_after_halt")
@virtually
async def test_a_rollback_ends_and_runs_each_stage_once_on_the_changed_nodes(commit, situation):
    """RBK-4, RBK-6, RBK-7."""
    halted = situation == "rolling_back_after_halt"
    async with upgraded(commit, situation) as scene:
        if situation == "two_revisions":
            roll_back(scene)
        await scene.settle()

        last = max(index for index, line in enumerate(scene.before) if "1.1.0" in line)
        assert Counter([*scene.before[last + 1 :], *scene.since]) == on(NODES[:2] if halted else NODES, BACK)
        assert (reason(scene, "RolledBack"), cordoned(scene)) == ("Halted" if halted else "Requested", [])
        assert (scene.status["status"], reason(scene, "Stalled")) == ("blocked", "RolledBack")


@each("rolled_back")
@virtually
async def test_a_stored_rollback_can_be_cancelled(commit, situation):
    """RBK-3."""
    async with upgraded(commit, situation) as scene:
        scene.patch({"metadata": {"annotations": {f"{PREFIX}rollback": None}}})
        await scene.settle()

        assert Counter(scene.since) == on(NODES, FORWARD)
        assert scene.is_complete(), scene.status


@each("soaking_newer")
@virtually
async def test_the_rollback_of_a_soaking_node_is_checked_against_its_stored_baseline(commit, situation):
    """RBK-5, HLT-1."""
    async with upgraded(commit, situation) as scene:
        roll_back(scene)
        scene.set_gpus("node-0", 7)
        await scene.settle()

        assert Counter(scene.since) == on(NODES[:1], BACK)
        assert scene.annotation("node-0", "health")["baseline"] == {"nvidia.com/gpu": "8"}
        assert scene.status["nodeStatus"]["node-0"] == "erroring"


@each("drifted", "repair_failed")
@virtually
async def test_drift_is_reported_from_the_stored_results_and_a_failed_repair_is_not_repeated(commit, situation):
    """INS-5, INS-6."""
    async with upgraded(commit, situation) as scene:
        expected = reason(scene, "Drifted")
        scene.rules(DIFFERS)
        scene.request("PATCH", "NodeWright", "fleet/status", {"status": {"conditions": None}})
        scene.start()
        await asyncio.sleep(10)
        assert reason(scene, "Drifted") == expected == ("Drifted" if situation == "drifted" else "RepairFailed")

        await scene.settle()
        assert (scene.since, reason(scene, "Drifted")) == ([], expected)

        scene.rules()
        await scene.settle()
        assert (scene.since, reason(scene, "Drifted")) == ([], None)


@each("repairing")
@virtually
async def test_a_running_repair_ends_and_is_not_repeated(commit, situation):
    """INS-6."""
    async with upgraded(commit, situation) as scene:
        await scene.settle()

        assert (scene.since, reason(scene, "Drifted")) == ([], None)
        assert scene.is_complete(), scene.status
