"""Missing, old or partial evidence is never a silent pass (GUA-4)."""

import pytest

from nodewright.model.objects import Condition
from nodewright.model.times import rfc3339
from tests.unit.engine.cluster import package
from tests.unit.engine.guarded_world import REBOOTS, Guarded
from tests.unit.engine.health_world import GPU, GPUS

ON_GPU_NODES = {**GPUS, "nodeSelector": {"matchLabels": {"pool": "gpu"}}}


@pytest.mark.parametrize(
    ("check", "reported", "pool", "phase", "is_warned"),
    [
        (GPUS, {GPU: "0"}, "gpu", "failed", False),
        (GPUS, {}, "gpu", "passed", True),
        (ON_GPU_NODES, {}, "gpu", "failed", False),
        (ON_GPU_NODES, {GPU: "0"}, "cpu", "passed", False),
    ],
)
def test_a_node_without_the_resource_fails_or_is_skipped_visibly(check, reported, pool, phase, is_warned):
    """GUA-4: also if the change removes the resource's name and the label."""
    world = Guarded("a").hang("a")
    world._report("a", allocatable=reported)
    world.label("a", pool=pool)
    world.roll(checks=[check])
    world._report("a", allocatable={})
    world.label("a", pool=None)
    world.release()
    world.wait(700)
    assert (world.phases()["a"], "HealthCheckSkipped" in {each.reason for each in world.events}) == (phase, is_warned)


@pytest.mark.parametrize("skew", [-7200, 0, 7200])
def test_only_a_report_after_the_new_boot_id_counts_whatever_the_nodes_clock_says(skew):
    """GUA-4."""
    world = Guarded("a")

    def heartbeat():
        others = [each for each in world.nodes["a"].status.conditions if each.type != "GpuOk"]
        world._report(
            "a", conditions=(*others, Condition("GpuOk", "True", last_heartbeat_time=rfc3339(world.now + skew)))
        )

    world.roll(pkg=REBOOTS, checks=[{"name": "ok", "condition": {"type": "GpuOk", "status": "True"}}])
    world.wait(30)
    heartbeat()  # during the shutdown
    world.boot("a", "new")
    world.wait(200)
    assert world.phases() == {"a": "verifying"}
    heartbeat()
    world.wait(100)
    assert world.phases() == {"a": "passed"}


@pytest.mark.parametrize("has_health", [True, False])
def test_an_unconfirmed_reboot_is_reported_and_fails_the_checks(has_health):
    """GUA-4."""
    world = Guarded("a")
    (world.roll if has_health else world.plain)(pkg=REBOOTS)
    world.wait(500)
    assert (world.status("a"), world.says("RebootNotConfirmed")) == (
        "erroring" if has_health else "complete",
        "RebootNotConfirmed",
    )


WITHOUT_THE_REBOOT = {
    "replaced": {"motd": package()},
    "no interrupt": {"driver": package()},
    "another interrupt": {"driver": package(interrupt={"type": "noop"})},
}


@pytest.mark.parametrize("edit", WITHOUT_THE_REBOOT)
@pytest.mark.parametrize(("away", "status"), [(5, "erroring"), (100, "erroring"), (1000, "complete")])
def test_an_unconfirmed_reboot_returns_with_the_package_that_asked_for_it(edit, away, status):
    """GUA-4: the edit is reverted while the node is verified, while it soaks, and after it has passed."""
    world, health = Guarded("a"), {"checks": [GPUS], "stableFor": "1m", "soak": "5m"}
    for packages, seconds, says in (
        ({"driver": package(**REBOOTS)}, 500, "RebootNotConfirmed"),
        (WITHOUT_THE_REBOOT[edit], away, None),
        ({"driver": package(**REBOOTS)}, 1000, "RebootNotConfirmed"),
    ):
        world.cr(packages=packages, health=health)
        world.run()
        world.wait(seconds)
        assert world.says("RebootNotConfirmed") == says
    # An `interrupt` that is added to an installed package applies to its next version (LIF-8).
    assert (world.status("a"), world.ran("driver-1.0.0:interrupt")) == (
        ("erroring", "aa") if edit == "replaced" else (status, "a")
    )
    world.boot("a", "new")
    world.wait(1000)
    assert (world.status("a"), world.says("RebootNotConfirmed")) == ("complete", None)


def test_an_unconfirmed_reboot_is_requested_again_after_a_forced_sync():
    """GUA-4, OTH-4."""
    world = Guarded("a")
    world.roll(pkg=REBOOTS)
    world.wait(500)
    world.delete_cr()
    world.run()
    world.roll(pkg=REBOOTS)
    assert (world.ran(":interrupt"), world.cordoned()) == ("aa", ["a"])
    world.boot("a", "new")
    world.wait(200)
    assert (world.status("a"), world.ran("config")) == ("complete", "a")


def test_a_late_reboot_ends_the_failure_only_when_the_node_has_lost_its_taints():
    """GUA-4, GUA-7: else it would be verified for a moment, and then fail again for the taint."""
    world = Guarded("a")
    world.roll(pkg=REBOOTS)
    world.wait(500)
    world.taint("a", ("node.kubernetes.io/unreachable", "NoSchedule"))
    world.boot("a", "new")
    world.wait(10)
    assert world.phases() == {"a": "failed"}
    world.taint("a")
    world.wait(100)
    assert world.status("a") == "complete"


def test_a_late_reboot_ends_the_failure_of_an_unconfirmed_one():
    """GUA-4, GUA-7."""
    world = Guarded("a")
    world.roll(pkg=REBOOTS)
    world.wait(500)
    assert world.reason("a").command.endswith("--node a --stage interrupt")
    world.boot("a", "new")
    world.wait(100)
    assert (world.status("a"), world.says("RebootNotConfirmed")) == ("complete", None)


@pytest.mark.parametrize(("cordoned", "soak", "ran"), [("a", "5m", "b"), ("a", "0s", "ab"), ("abcd", "5m", "a")])
def test_a_node_under_anothers_cordon_is_a_canary_only_if_no_other_is_left(cordoned, soak, ran):
    """GUA-4."""
    world = Guarded()
    for node in cordoned:
        world.change_node(node, unschedulable=True)
    world.roll(soak=soak, approveAfter=[1])
    world.wait(2000)
    assert (world.ran("apply"), world.says("Waiting")) == (ran, "ApprovalRequired")


@pytest.mark.parametrize(
    ("before", "after", "phase"),
    [(8, 8, "passed"), (8, 7, "failed"), (8, 0, "failed"), (0, 0, "passed"), (8, None, "verifying")],
)
def test_devices_are_counted_before_and_after_the_change(before, after, phase):
    """HLT-1, GUA-4."""
    world = Guarded("a")
    world.devices = None
    world.roll(checks=[{"name": "gpus", "devices": "gpu.example.com"}])
    assert (world.ran(), world.says("Waiting")) == ("", "DevicesUnknown")
    world.devices = before
    world.run()
    world.devices = after
    world.wait(700)
    assert (world.phases()["a"], "HealthCheckSkipped" in {each.reason for each in world.events}) == (phase, not before)
