"""What a reboot means with `REAPPLY_ON_REBOOT`: everything again, once, and never because of an interrupt of our own
(RTR-5, RTR-6).
"""

from dataclasses import replace as replaced
from typing import Any

import pytest

from nodewright.api import keys
from nodewright.model.objects import NodeInfo, Taint
from tests.unit.engine.world import CR_NAME, SETTINGS, World, package, replace

GATE = Taint("nodewright.nvidia.com", "NoSchedule", "runtime-required")


def world_of(*names: str, reapply: bool = True) -> World:

    world = World(*names, settings=replaced(SETTINGS, reapply_on_reboot=reapply))
    for name in names:
        boot(world, name, "first")
    return world


def boot(world: World, node: str, boot_id: str) -> None:
    """The kubelet reports this boot ID."""
    old = world.nodes[node]
    status = replace(old.status, node_info=NodeInfo(boot_id=boot_id))
    world.nodes[node] = replace(old, status=status, metadata=world.moved(old.metadata))


def ids(world: World) -> dict[str, str]:
    found: dict[str, str] = world.crs[CR_NAME].published.get("nodeBootIds", {})
    return found


def test_a_changed_boot_id_resets_the_node_and_everything_runs_again_once() -> None:
    """RTR-5: its Jobs go whatever their state, an event on node and CR says so, and other nodes keep what they have."""
    world = world_of("n1", "n2")
    world.cr(packages={"kernel": package()})
    world.run()
    before = list(world.started)
    assert ids(world) == {"n1": "first", "n2": "first"}
    boot(world, "n1", "second")
    world.run()
    again = [what for what, _ in world.started[len(before) :]]
    assert again == ["n1:kernel-1.0.0:apply", "n1:kernel-1.0.0:config"]
    assert (ids(world)["n1"], world.statuses()) == ("second", {"n1": "complete", "n2": "complete"})
    assert [(event.node, event.type.value) for event in world.events if event.reason == "Reboot"] == [
        ("n1", "Normal"),
        (None, "Normal"),
    ]


@pytest.mark.parametrize("way", ["asked for", "deleted"])
def test_what_waits_to_run_again_after_a_reboot_is_still_uninstalled(way: str) -> None:
    """RTR-5, CHG-7, CHG-11: the package is on the host of a node that waits for its turn, and must not read
    uninstalled.
    """
    world = world_of("n1", "n2")
    world.cr(interruptionBudget={"count": 1}, packages={"kernel": package(uninstall={"enabled": True})})
    world.run()
    world.outcomes["n1:kernel-1.0.0:apply"] = "hang"
    for node in world.nodes:
        boot(world, node, "second")
    world.run()
    assert world.running() == ["n1:kernel-1.0.0:apply"]
    assert world.status("n2") == "waiting"
    world.outcomes.clear()
    world.started.clear()
    if way == "deleted":
        world.delete_cr()
    else:
        world.cr(
            interruptionBudget={"count": 1}, packages={"kernel": package(uninstall={"enabled": True, "apply": True})}
        )
    world.run()
    assert "n2:kernel-1.0.0:uninstall" in [what for what, _ in world.started]


def test_a_node_that_booted_says_that_its_old_jobs_hold_it() -> None:
    """RTR-5, CLI-10: the pods of a node that came back may take long to go, and nothing else starts there."""
    world = world_of("n1")
    world.cr(packages={"kernel": package()})
    world.settle()
    boot(world, "n1", "second")
    world.settle()
    reason = world.plan().outcomes["n1"].reason
    assert reason is not None
    assert (reason.code.value, reason.text) == (
        "JobTerminating",
        "the node rebooted; waiting for its old Jobs to be deleted",
    )


def test_a_member_keeps_its_slot_until_the_reboot_is_handled_and_nothing_starts_there_before() -> None:
    """RTR-5: not before status has the new boot ID."""
    world = world_of("n1", "n2")
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 1})
    world.outcomes = {"n1:kernel-1.0.0:apply": "hang"}
    world.run()
    boot(world, "n1", "second")
    world.status_lost = True
    for _ in range(4):
        world.step()
        world.turn()
        world.now += 1
    assert (world.running(), world.stages("n1"), world.status("n1"), world.status("n2")) == (
        [],
        {"kernel|1.0.0": "apply/in_progress"},  # due, and not begun
        "in_progress",
        "waiting",
    )
    world.status_lost = False
    world.outcomes = {}
    world.run()
    assert (ids(world)["n1"], world.statuses()) == ("second", {"n1": "complete", "n2": "complete"})


def test_a_member_goes_on_after_a_reboot_before_any_other_node_begins() -> None:
    """RTR-5, ROL-10: half of the work was done on it, and the next one would be taken down beside it."""
    world = world_of("n1", "n2")
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 1})
    world.outcomes = {"n1:kernel-1.0.0:config": "hang"}
    world.run()
    boot(world, "n1", "second")
    world.outcomes = {}
    world.run()
    order = [what.partition(":")[0] for what, _ in world.started]
    assert order == ["n1"] * 4 + ["n2"] * 2


def test_what_is_due_after_a_reboot_is_no_package_that_cannot_start() -> None:
    """RTR-5, LIF-4: `aa|v1` was written, and read as malformed."""
    world = world_of("n1")
    world.outcomes = {"n1:kernel-1.0.0:apply": "hang"}
    world.cr(packages={"aa": package("v1"), "kernel": package()})
    world.run()
    boot(world, "n1", "second")
    world.outcomes = {}
    world.run()
    assert world.stages("n1") == {"kernel|1.0.0": "config/complete"}


def test_a_failed_node_that_boots_runs_again_in_a_stopped_compartment() -> None:
    """RTR-5, ROL-10a: as one that is reset does."""
    world = world_of("n1", "n2", "n3")
    strategy = {"fixed": {"initialBatch": 1, "failureThreshold": 1}}
    world.policy(default={"budget": {"count": 1}, "strategy": strategy})
    world.cr(packages={"kernel": package()}, deploymentPolicy="policy")
    world.outcomes = {"n1:kernel-1.0.0:apply": "fail"}
    world.run()
    assert world.batch()["shouldStop"]
    boot(world, "n1", "second")
    world.outcomes = {}
    world.run()
    assert world.statuses() == {"n1": "complete", "n2": "waiting", "n3": "waiting"}


def test_the_reset_survives_a_crash_between_any_two_writes() -> None:
    """RTR-5: it counts as handled only when the node and the status say so."""
    for writes in range(1, 8):
        world = world_of("n1")
        world.cr(packages={"kernel": package()})
        world.run()
        before = len(world.started)
        boot(world, "n1", "second")
        world.step(writes=writes)
        world.restart()
        world.run()
        assert [what.split(":")[2] for what, _ in world.started[before:]] == ["apply", "config"], writes


def test_without_the_setting_nothing_is_done_or_kept() -> None:
    """RTR-5."""
    world = world_of("n1", reapply=False)
    world.cr(packages={"kernel": package()})
    world.run()
    before = len(world.started)
    boot(world, "n1", "second")
    world.run()
    assert (len(world.started), ids(world)) == (before, {})


def test_the_taint_is_put_back_first() -> None:
    """RTR-5: with autoTaintNewNodes, in the write that resets the node; it goes again when the node is complete."""
    world = world_of("n1")
    world.cr(packages={"kernel": package()}, runtimeRequired=True, autoTaintNewNodes=True)
    world.run()
    assert not world.nodes["n1"].spec.taints
    boot(world, "n1", "second")
    (plan,) = world.plan().nodes
    assert plan.patch is not None
    assert (plan.patch.add_taint, keys.node_state_key(CR_NAME) in plan.patch.annotations) == (GATE, True)
    world.outcomes = {"n1:kernel-1.0.0:config": "hang"}
    world.run()
    assert GATE in world.nodes["n1"].spec.taints
    world.outcomes = {}
    world.run()
    assert (len(world.nodes["n1"].spec.taints), world.status("n1")) == (0, "complete")


def test_a_nodewright_that_has_nothing_to_run_again_leaves_the_node_open() -> None:
    """RTR-1, RTR-5: what it tainted after the reboot another one opened, which did not know the node before, and so on
    for ever.
    """
    world = world_of("n1")
    away = package(uninstall={"enabled": True, "apply": True})
    gated: dict[str, Any] = {"runtimeRequired": True, "autoTaintNewNodes": True}
    world.cr("one", packages={"kernel": away}, **gated)
    world.run()
    boot(world, "n1", "second")
    world.cr("other", packages={"kernel": away}, **gated)
    world.run()
    assert (world.nodes["n1"].spec.taints, world.status("n1", "one")) == ((), "complete")


def test_an_ignored_node_is_left_alone_until_its_label_goes() -> None:
    """ROL-2, RTR-5: the reboot is not forgotten."""
    world = world_of("n1")
    world.cr(packages={"kernel": package()})
    world.run()
    world.ignore("n1")
    boot(world, "n1", "second")
    world.run()
    assert (world.stages("n1"), ids(world)) == ({"kernel|1.0.0": "config/complete"}, {"n1": "first"})
    before = len(world.started)
    world.ignore("n1", on=False)
    world.run()
    assert (len(world.started), ids(world)) == (before + 2, {"n1": "second"})


@pytest.mark.parametrize("moment", ["while its Job runs", "after it completed", "after all is complete"])
def test_a_reboot_that_our_own_interrupt_caused_reapplies_once_and_does_not_interrupt_again(moment: str) -> None:
    """RTR-6: whatever of the interrupt's Job is seen when the boot ID changes; the host lost what the other packages
    did, too.
    """
    world = world_of("n1")
    world.cr(packages={"kernel": package(interrupt={"type": "reboot"}), "plain": package()})
    hang = {"while its Job runs": "interrupt", "after it completed": "post-interrupt"}.get(moment, "")
    interrupt = next_interrupt(world, hang)
    boot(world, "n1", "second")
    world.outcomes = {}
    world.run()
    stages = [what.split(":")[2] for what, _ in world.started if "kernel" in what]
    assert stages.count("interrupt") == 1, interrupt
    assert (world.status("n1"), ids(world), world.nodes["n1"].spec.unschedulable) == (
        "complete",
        {"n1": "second"},
        False,
    )
    assert stages.count("apply") == 2
    assert [what for what, _ in world.started if "plain" in what].count("n1:plain-1.0.0:apply") == 2
    boot(world, "n1", "third")
    world.run()
    again = [what.split(":")[2] for what, _ in world.started if "kernel" in what]
    assert again.count("interrupt") == 2  # this one was none of ours: all of it runs again, its interrupt too


def test_whose_reboot_it_was_is_known_until_status_has_the_new_boot_id() -> None:
    """RTR-6, LIF-2: the operator dies in between, and Jobs that were deleted are gone when the next one looks."""
    world = world_of("n1")
    reboot = {"type": "reboot"}
    packages = {
        "kernel": package(interrupt=reboot),
        "drivers": package(interrupt=reboot, dependsOn={"kernel": "1.0.0"}),
    }
    world.cr(packages=packages)
    for name, boot_id in (("kernel", "second"), ("drivers", "third")):
        world.outcomes = {f"n1:{name}-1.0.0:interrupt": "hang"}
        world.run()
        boot(world, "n1", boot_id)
        world.outcomes, world.status_lost = {}, True
        for _ in range(4):
            world.step()
            world.restart()
            world.turn()
            world.now += 1
        world.status_lost = False
    world.run()
    assert (world.status("n1"), ids(world)) == ("complete", {"n1": "third"})
    interrupts = [what for what, _ in world.started if what.endswith(":interrupt")]
    assert interrupts == ["n1:kernel-1.0.0:interrupt", "n1:drivers-1.0.0:interrupt"]


@pytest.mark.parametrize("first", ["aa", "bb"])
def test_two_crs_that_reboot_a_node_do_not_do_so_in_turns_for_ever(first: str) -> None:
    """RTR-5, RTR-6: after the reboot of the one everything of the other runs again, but for its reboot; either may look
    first.
    """
    world = world_of("n1")
    reboots = package(interrupt={"type": "reboot"})
    world.cr("aa", packages={"kernel": reboots, "agent": package(interrupt={"type": "noop"})}, priority=100)
    world.cr("bb", packages={"drivers": reboots}, priority=200)
    play_reboots(world, first)
    assert {cr: world.status("n1", cr) for cr in world.crs} == {"aa": "complete", "bb": "complete"}
    assert not world.nodes["n1"].spec.unschedulable
    started = [what.removeprefix("n1:") for what, _ in world.started]
    assert [started.count(f"{name}-1.0.0:apply") for name in ("kernel", "agent", "drivers")] == [3, 3, 2]
    assert (
        sum("interrupt" in what and "post" not in what for what in started) == 3
    )  # two reboots, and the noop once more


def play_reboots(world: World, first: str) -> None:
    """Play to the end; each Job that reboots the node does so once. `first` is the CR whose passes come first."""
    booted: set[str] = set()
    for _ in range(120):
        for cr in sorted(world.crs, key=lambda name: name != first):
            world.step(cr)
        world.now += 1
        moved = world.turn()
        for job in list(world.jobs.values()):
            if keys.BOOT_ID in job.metadata.annotations and world.pod_of(job) and job.metadata.uid not in booted:
                booted.add(job.metadata.uid)
                boot(world, "n1", f"boot {len(booted)}")
        assert len(booted) < 5, "it never ends"
        if not moved and not sum(world.step(cr) for cr in world.crs):
            return


@pytest.mark.parametrize(
    "hang",
    ["interrupt", "post-interrupt", ""],
    ids=["while its Job runs", "after it completed", "after all is complete"],
)
def test_an_own_reboot_is_known_for_one_however_late_status_is_written(hang: str) -> None:
    """RTR-6, CON-6: a status waits its turn, for seconds if it is large; until it has the new boot ID the interrupt's
    Job is the proof.
    """
    world = world_of("n1")
    world.cr(packages={"kernel": package(interrupt={"type": "reboot"})})
    next_interrupt(world, hang)
    boot(world, "n1", "second")
    world.outcomes = {}
    world.status_lost = True
    for _ in range(6):
        world.step()
        world.turn()
        world.now += 1
    world.status_lost = False
    world.run()
    assert [what.split(":")[2] for what, _ in world.started].count("interrupt") == 1
    assert (world.status("n1"), ids(world)) == ("complete", {"n1": "second"})


def test_an_own_reboot_is_known_for_one_after_the_ttl_of_its_job() -> None:
    """RTR-6, JOB-3: a host may take longer to boot than `JOB_TTL_SUCCEEDED` keeps the interrupt's Job."""
    world = world_of("n1")
    world.cr(packages={"kernel": package(interrupt={"type": "reboot"}), "plain": package()})
    next_interrupt(world, "post-interrupt")
    for name in [name for name in world.jobs if "interrupt-reboot" in name]:
        del world.jobs[name]
    boot(world, "n1", "second")
    world.outcomes = {}
    world.run()
    stages = [what.split(":")[1:] for what, _ in world.started]
    assert stages.count(["kernel-1.0.0", "interrupt"]) == 1
    assert (stages.count(["kernel-1.0.0", "apply"]), stages.count(["plain-1.0.0", "apply"])) == (2, 2)


def test_after_each_reboot_of_a_chain_every_package_is_applied_again_and_none_reboots_twice() -> None:
    """RTR-6: of a host that keeps nothing, what came before the package that reboots it is gone as well; a service is
    restarted again.
    """
    world = world_of("n1")
    reboot, restart = {"type": "reboot"}, {"type": "service", "services": ["kubelet"]}
    world.cr(
        packages={
            "base": package(interrupt=restart),
            "kernel": package(interrupt=reboot, dependsOn={"base": "1.0.0"}),
            "driver": package(interrupt=reboot, dependsOn={"kernel": "1.0.0"}),
        }
    )
    play_reboots(world, CR_NAME)
    started = [what.removeprefix("n1:") for what, _ in world.started]
    assert [started.count(f"{name}-1.0.0:apply") for name in ("base", "kernel", "driver")] == [3, 3, 2]
    assert [started.count(f"{name}-1.0.0:interrupt") for name in ("base", "kernel", "driver")] == [3, 1, 1]
    assert (world.status("n1"), world.nodes["n1"].spec.unschedulable) == ("complete", False)


def test_the_taint_is_back_while_a_host_is_prepared_again_after_an_own_reboot() -> None:
    """RTR-5, RTR-6: the cordon may go before the last package is applied again."""
    world = world_of("n1")
    spec: dict[str, Any] = {"runtimeRequired": True, "autoTaintNewNodes": True}
    world.cr(packages={"plain": package()}, **spec)
    world.run()
    assert not world.nodes["n1"].spec.taints
    world.cr(packages={"kernel": package(interrupt={"type": "reboot"}), "plain": package()}, **spec)
    next_interrupt(world, "interrupt")
    boot(world, "n1", "second")
    world.outcomes = {"n1:plain-1.0.0:config": "hang"}
    world.run()
    assert (world.nodes["n1"].spec.taints, world.running()) == ((GATE,), ["n1:plain-1.0.0:config"])
    end_the_job(world)
    assert (world.status("n1"), world.nodes["n1"].spec.taints) == ("complete", ())


def test_a_changed_key_that_asks_for_a_reboot_has_it_after_the_boot_that_came_before_its_config() -> None:
    """RTR-6, CHG-3: that boot was for another interrupt."""
    world = world_of("n1")
    reboot = {"type": "reboot"}

    def spec(value: str) -> dict[str, Any]:
        return {"kernel": package(interrupt=reboot, configMap={"a": value}, configInterrupts={"a": reboot})}

    world.cr(packages=spec("1"))
    next_interrupt(world, "post-interrupt")
    world.outcomes = {"n1:kernel-1.0.0:post-interrupt": "fail"}
    world.now += 300  # the boot is later than REBOOT_CONFIRM_TIMEOUT (SAF-5)
    world.run()
    world.cr(packages=spec("2"))
    world.outcomes = {"n1:kernel-1.0.0:config": "hang"}
    world.run()
    assert world.running() == ["n1:kernel-1.0.0:config"]
    world.started.clear()
    boot(world, "n1", "second")
    world.outcomes = {}
    world.run()
    assert [what for what, _ in world.started].count("n1:kernel-1.0.0:interrupt") == 1


def next_interrupt(world: World, hang: str) -> str:
    """Play until the interrupt's Job is there, and on to the stage that hangs."""
    world.outcomes = {f"n1:kernel-1.0.0:{hang}": "hang"}
    world.run()
    return hang


def deleted_in_mid_uninstall() -> World:
    world = world_of("n1")
    world.cr(packages={"kernel": package(uninstall={"enabled": True})}, runtimeRequired=True, autoTaintNewNodes=True)
    world.run()
    assert (world.status("n1"), world.nodes["n1"].spec.taints) == ("complete", ())
    world.outcomes = {"n1:kernel-1.0.0:uninstall": "hang"}
    world.delete_cr()
    world.run()
    assert (world.stages("n1"), world.running()) == (
        {"kernel|1.0.0": "uninstall/in_progress"},
        ["n1:kernel-1.0.0:uninstall"],
    )
    return world


def end_the_job(world: World) -> None:
    world.outcomes = {}
    world.run()


def test_a_cr_in_deletion_stays_at_its_stage_through_a_reboot_and_installs_nothing() -> None:
    """RTR-5: the uninstall goes on, nothing is installed again, and the CR goes in the end."""
    world = deleted_in_mid_uninstall()
    before = len(world.started)
    boot(world, "n1", "second")
    world.run()
    assert world.stages("n1") == {"kernel|1.0.0": "uninstall/in_progress"}
    end_the_job(world)
    assert {what for what, _ in world.started[before:]} <= {"n1:kernel-1.0.0:uninstall"}
    assert CR_NAME not in world.crs


def test_the_job_of_a_cr_in_deletion_is_made_anew_after_a_reboot() -> None:
    """RTR-5: only the Job goes."""
    world = deleted_in_mid_uninstall()
    before = len(world.started)
    boot(world, "n1", "second")
    world.run()
    assert [what for what, _ in world.started[before:]] == ["n1:kernel-1.0.0:uninstall"]


def test_a_reboot_taints_no_node_again_for_a_cr_in_deletion() -> None:
    """RTR-5, RTR-1: nobody would be left to take the taint away; no write of any pass adds it."""
    world = deleted_in_mid_uninstall()
    boot(world, "n1", "second")
    for _ in range(12):
        assert [one for one in world.plan().nodes if one.patch is not None and one.patch.add_taint] == []
        world.step()
        world.turn()
        world.now += 1
    end_the_job(world)
    assert (CR_NAME in world.crs, world.nodes["n1"].spec.taints) == (False, ())
