"""A reboot is over only when the Node is Ready under a new boot ID (SAF-5)."""

import dataclasses

import pytest

from nodewright.api import keys
from nodewright.engine.disruption.reboot_budgets import reboot_is_in_progress
from nodewright.engine.node.reboot_requests import is_back
from nodewright.model.pick import pick_of
from tests.unit.engine.cluster import CR_NAME
from tests.unit.engine.world import SETTINGS, World, package

REBOOT = "n1:kernel-1.0.0:interrupt"
ONE = {"interruptionBudget": {"count": 1}}


def kernel(version="1.0.0", **fields):
    return {"kernel": package(version, interrupt={"type": "reboot"}, **fields)}


def shutting_down(packages=None, spec=ONE, **settings):
    """The reboot Job of n1 has succeeded, and the node still reads Ready under its old boot ID."""
    world = World("n1", "n2", settings=dataclasses.replace(SETTINGS, **settings))
    for node in world.nodes:
        world.boot(node, "old")
    world.cr(packages=packages or kernel(), **spec)
    world.run()
    return world


def later(world, seconds):
    world.now += seconds
    world.run()


def is_held(world):
    began = [what for what, _ in world.started]
    return began[-1] == REBOOT and world.nodes["n1"].spec.unschedulable and not world.job(REBOOT).marked


def warnings(world):
    return [(event.reason, event.node) for event in world.events if event.type == "Warning"]


def test_nothing_goes_on_until_the_node_is_ready_under_a_new_boot_id():
    """SAF-5: across restarts and a pause, and without a warning about the Job's pod."""
    world = shutting_down()
    world.pods.clear()
    for boot_id, ready in (("old", "True"), ("old", "Unknown"), ("new", "False"), ("", "True")):
        world.boot("n1", boot_id, ready=ready)
        world.restart()
        later(world, 200)
        assert is_held(world)
        assert world.statuses() == {"n1": "in_progress", "n2": "waiting"}
    world.order(pause="true")
    world.run()
    assert not world.job(REBOOT).spec.suspend
    world.order(pause=None)
    world.boot("n1", "new")
    world.run()
    assert (world.status("n1"), world.job(REBOOT).marked, warnings(world)) == ("complete", True, [])


@pytest.mark.parametrize("ready", ["False", "Unknown"])
@pytest.mark.parametrize("job", ["kept", "deleted"])
def test_a_new_boot_id_completes_no_reboot_until_the_node_is_ready(job, ready):
    """SAF-5, UNA-6."""
    world = shutting_down()
    reboot, request = world.job(REBOOT), pick_of(CR_NAME, world.nodes["n1"]).reboot
    world.boot("n1", "new", ready=ready)
    if job == "deleted":
        world.jobs.clear()
        world.pods.clear()
    later(world, 10)
    assert world.stages("n1") == {"kernel|1.0.0": "interrupt/in_progress"}
    assert reboot_is_in_progress(world.nodes["n1"], reboot)
    assert not is_back(request, world.nodes["n1"])


@pytest.mark.parametrize("edit", [{"image": "ghcr.io/x/other"}, {"env": [{"name": "LEVEL", "value": "2"}]}])
def test_an_edit_during_the_shutdown_does_not_ask_for_a_second_reboot(edit):
    """SAF-5, JOB-10."""
    world = shutting_down()
    world.cr(packages={"kernel": kernel()["kernel"] | edit}, **ONE)
    later(world, 10)
    assert is_held(world)
    world.boot("n1", "new")
    world.run()
    assert (world.status("n1"), [what for what, _ in world.started].count(REBOOT)) == ("complete", 1)


@pytest.mark.parametrize("agent", [{}, {"agentImageOverride": "agent:2"}])
@pytest.mark.parametrize(
    ("edit", "is_kept"),
    [
        ({"image": "ghcr.io/x/other"}, True),
        ({"env": [{"name": "LEVEL", "value": "2"}]}, True),
        ({"resources": {"cpuRequest": "1", "cpuLimit": "1", "memoryRequest": "1Gi", "memoryLimit": "1Gi"}}, True),
        ({"agentImageOverride": "agent:3"}, False),
    ],
)
def test_only_another_agent_replaces_an_unfinished_reboot_whose_host_is_down(edit, is_kept, agent):
    """SAF-5, JOB-10: on a real host the Job succeeds after the boot, and a new Job would reboot it again."""
    world = World("n1")
    world.boot("n1", "old")
    world.outcomes[REBOOT] = "hang"
    world.cr(packages=kernel(**agent))
    world.run()
    world.boot("n1", "old", ready="Unknown")
    world.cr(packages={"kernel": kernel(**agent)["kernel"] | edit})
    later(world, 10)
    world.boot("n1", "new")
    world.outcomes.clear()
    later(world, 10)
    assert [what for what, _ in world.started].count(REBOOT) == (1 if is_kept else 2)


TOOLS = {"tools": package()}
EDITS = {
    "higher version": (kernel(), kernel("2.0.0")),
    "lower version": (kernel(), kernel("0.9.0")),
    "another package": (kernel(), TOOLS),
    "removed": (kernel() | TOOLS, TOOLS),
}


@pytest.mark.parametrize("comes_back", [True, False])
@pytest.mark.parametrize("edit", EDITS)
def test_a_version_that_leaves_the_spec_during_the_shutdown_keeps_the_node_until_its_reboot_ends(edit, comes_back):
    """SAF-5, JOB-10: no stage starts on a host that is going down, and no other node takes its place."""
    before, after = EDITS[edit]
    world = shutting_down(before)
    world.cr(packages=after, **ONE)
    later(world, 10)
    assert is_held(world)
    assert world.status("n2") == "waiting"
    world.boot("n1", "new" if comes_back else "old", ready="True" if comes_back else "Unknown")
    later(world, 10 if comes_back else 4000)
    began = [what for what, _ in world.started]
    assert (began.count(REBOOT), began[-1] == REBOOT) == (1, False)


def test_a_node_that_stays_ready_goes_on_with_a_warning():
    """SAF-5: the operator asks to be woken for the deadline."""
    world = shutting_down()
    world.now = world.plan().wake_at - 10
    world.run()
    assert is_held(world)
    later(world, 10)
    assert world.status("n1") == "complete"
    assert warnings(world) == [("RebootNotConfirmed", "n1"), ("RebootNotConfirmed", None)]


def test_the_confirm_timeout_runs_only_while_the_node_is_ready():
    """SAF-5."""
    world = shutting_down()
    world.boot("n1", "old", ready="Unknown")
    later(world, 1000)
    world.boot("n1", "old")
    later(world, 200)
    assert is_held(world)


def test_zero_turns_the_rule_off():
    """SAF-5."""
    world = shutting_down(reboot_confirm_timeout=0)
    assert (set(world.statuses().values()), warnings(world)) == ({"complete"}, [])


@pytest.mark.parametrize("others", [{}, {"tools": package(interrupt={"type": "noop"})}])
def test_a_node_that_does_not_come_back_fails_keeps_its_place_and_recovers_by_itself(others):
    """SAF-5, SAF-1: its Job gets no TTL, so the reboot does not run again."""
    world = shutting_down(kernel() | others)
    world.boot("n1", "old", ready="Unknown")
    world.taint("n1", ("node.kubernetes.io/unreachable", "NoExecute"))
    later(world, 3500)
    assert world.status("n1") == "in_progress"
    later(world, 100)
    assert (world.statuses(), is_held(world)) == ({"n1": "erroring", "n2": "waiting"}, True)
    assert world.condition("Stalled")["reason"] == "StageFailed"
    assert warnings(world) == [("Interrupt", "n1"), ("Interrupt", None)]
    world.restart()
    world.boot("n1", "new")
    world.taint("n1")
    world.run()
    assert world.statuses() == {"n1": "complete", "n2": "in_progress"}
    assert [what for what, _ in world.started].count(REBOOT) == 1


@pytest.mark.parametrize("is_back_in_time", [False, True])
def test_a_job_that_failed_at_its_deadline_counts_only_if_the_node_came_back_after_it(is_back_in_time):
    """SAF-5, INT-13b: on a node that was back in time it is the Job that failed."""
    world = World("n1")
    world.boot("n1", "old")
    world.outcomes[REBOOT] = "hang"
    world.cr(packages=kernel())
    world.run()
    world.boot("n1", *(("new",) if is_back_in_time else ("old",)), ready=str(is_back_in_time))
    world.now += 3600
    world.fail_target(world.job(REBOOT).metadata.name, "DeadlineExceeded")
    world.run()
    assert world.status("n1") == "erroring"
    if not is_back_in_time:
        world.boot("n1", "new")
    world.run()
    assert world.status("n1") == ("erroring" if is_back_in_time else "complete")


@pytest.mark.parametrize("is_past_deadline", [False, True])
def test_a_reboot_that_was_paused_and_resumed_is_not_replaced_when_its_node_returns(is_past_deadline):
    """SAF-5, JOB-15a: the Job got no pod while the node was down, and a new Job would reboot the node again."""
    world = World("n1")
    world.boot("n1", "old")
    world.outcomes[REBOOT] = "hang"
    world.cr(packages=kernel())
    world.run()
    world.boot("n1", "old", ready="Unknown")
    for pause in ("true", None):
        world.order(pause=pause)
        world.settle()
    job = world.job(REBOOT).metadata
    world.now += 600
    if is_past_deadline:
        world.fail_target(job.name, "DeadlineExceeded")
    world.settle()
    world.boot("n1", "new")
    world.now += 600 if is_past_deadline else 1
    world.settle()
    after = world.job(REBOOT).metadata
    assert (after.uid, after.deletion_timestamp) == (job.uid, None)


def test_without_a_stage_timeout_a_node_that_stays_away_is_reported():
    """SAF-5, JOB-15b."""
    world = shutting_down(stage_timeout=None)
    world.boot("n1", "old", ready="Unknown")
    later(world, 4000)
    assert is_held(world)
    assert world.condition("Stalled")["reason"] == "NodesUnresponsive"


def test_an_uninstall_waits_for_its_reboot_too():
    """SAF-5, CHG-11."""
    world = World("n1")
    world.cr(packages=kernel(uninstall={"enabled": True}))
    world.run()
    world.boot("n1", "old")
    world.delete_cr()
    world.run()
    assert (world.stages("n1"), world.nodes["n1"].spec.unschedulable) == (
        {"kernel|1.0.0": "uninstall-interrupt/in_progress"},
        True,
    )
    world.boot("n1", "new")
    world.run()
    assert (world.crs, world.nodes["n1"].spec.unschedulable) == ({}, False)


def test_another_nodewright_starts_nothing_on_a_node_that_shuts_down():
    """SAF-5, INT-11."""
    world = shutting_down()
    world.cr("first", packages={"tools": package()}, priority=1)
    world.run()
    assert (world.status("n1", "first"), world.status("n2", "first")) == ("waiting", "complete")
    world.boot("n1", "new")
    world.run()
    assert (world.status("n1", "first"), world.status("n1")) == ("complete", "complete")


@pytest.mark.parametrize("way", ["left the selection", "job deleted"])
def test_an_unconfirmed_reboot_is_never_recorded_on_the_way_out(way):
    """SAF-5, ROL-1."""
    selector = {"matchExpressions": [{"key": "out", "operator": "DoesNotExist"}]}
    world = shutting_down(spec=ONE | {"nodeSelectors": selector})
    if way == "job deleted":
        world.delete_job(world.job(REBOOT).metadata.name)
    else:
        world.label("n1", out="yes")
    world.run()
    assert world.stages("n1") == {"kernel|1.0.0": "interrupt/in_progress"}
    world.label("n1", out=None)
    world.ignore("n2")
    world.run()
    assert [what for what, _ in world.started].count(REBOOT) == 2
    assert world.job(REBOOT).metadata.annotations[keys.BOOT_ID] == "old"


@pytest.mark.parametrize("skew", [0, -2700])
def test_a_node_that_returns_after_the_deadline_continues_whatever_its_clock_says(skew):
    """SAF-5: the Job reads Failed only after the node is back, because its kubelet must end the pod."""
    world = World("n1")
    world.boot("n1", "old")
    world.outcomes[REBOOT] = "hang"
    world.cr(packages=kernel())
    world.run()
    world.boot("n1", "old", ready="Unknown")
    world.now += 3600
    world.fail_target(world.job(REBOOT).metadata.name, "DeadlineExceeded")
    world.settle()
    world.now += 60 + skew
    world.boot("n1", "new")
    world.now -= skew
    world.settle()
    world.run()
    assert world.status("n1") == "complete"
