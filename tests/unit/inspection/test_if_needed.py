"""`interruptPolicy: IfNeeded`."""

import pytest

from nodewright.api import keys
from nodewright.model.snapshot import Answer
from nodewright.model.write_key import job_key
from tests.unit.inspection.fleets import BOTH, CONF, HOUR, IF_NEEDED, SWAPPINESS, SYSCTL, packages

NIGHTLY = [{"start": "22:00", "duration": "1h"}]


@pytest.mark.parametrize("spec", [{}, {"pacing": "Rolling", "prePullImages": True}, {"interruptionBudget": None}])
def test_only_nodes_that_need_the_interrupt_are_cordoned(fleet, spec):
    """INS-7"""
    world = fleet(3, spec=spec, **IF_NEEDED)
    world.hosts["n1"].put(CONF, "right")
    world.hosts["n3"].put(CONF, "right")
    world.run()
    assert world.boots == world.cordons == {"n2": 1}
    assert len(world.inspections) == 3
    assert {(each.text(SWAPPINESS), each.text(CONF)) for each in world.hosts.values()} == {("1\n", "right")}
    assert set(world.statuses().values()) == {"complete"}
    assert keys.inspect_key("tuning") not in world.nodes["n1"].metadata.annotations


def test_a_batch_is_inspected_at_its_turn_and_starts_as_a_whole(fleet):
    """INS-7"""
    world = fleet(4, spec={"interruptionBudget": {"count": 2}}, host=SYSCTL, **IF_NEEDED)
    world.settle()
    assert (world.running(), world.reason("Waiting")) == (["n1:None:inspect", "n2:None:inspect"], "Inspecting")
    world.turn()
    world.succeed("n1:None:inspect")
    world.settle()
    world.run()
    assert [world.pick(name).batch for name in world.nodes] == [1, 1, 2, 2]


def test_a_hanging_inspection_holds_no_other_node_and_means_the_interrupt(fleet):
    """INS-1, INS-2, INS-7"""
    world = fleet(2, host=SYSCTL, **IF_NEEDED)
    world.outcomes["n1:None:inspect"] = "hang"
    world.wait(60)
    assert world.statuses() == {"n1": "waiting", "n2": "complete"}
    world.wait(300)
    assert (world.boots, world.running()) == ({"n1": 1}, [])


def test_a_rejected_job_means_the_interrupt(fleet):
    """INS-1"""
    world = fleet(host=SYSCTL, **IF_NEEDED)
    world.refused[job_key(world.plan().nodes[0].creates[0].name)] = Answer("exceeded quota", world.now)
    world.run()
    assert world.boots == {"n1": 1}
    assert any("exceeded quota" in each.note for each in world.events if each.reason == "InspectionFailed")


def test_only_a_needed_interrupt_waits_for_the_window_and_is_checked_again_then(fleet):
    """INS-7"""
    world = fleet(2, **IF_NEEDED)
    world.maintain(windows=NIGHTLY)
    world.hosts["n2"].put(CONF, "right")
    world.wait(HOUR)
    assert (world.statuses(), world.reason("Waiting")) == ({"n1": "waiting", "n2": "complete"}, "OutsideWindow")
    world.hosts["n1"].put(CONF, "right")
    world.wait(7 * HOUR)
    assert (world.status("n1"), world.cordons, len(world.inspections)) == ("complete", {}, 3)


@pytest.mark.parametrize("spec", [{}, {"health": {}}])
def test_a_stage_that_needs_the_interrupt_after_all_changes_nothing_and_is_admitted_again(fleet, spec):
    """INS-8, GUA-2"""
    world = fleet(spec=spec, **IF_NEEDED)
    world.maintain(windows=NIGHTLY, maxUnavailable={"count": 1})
    host = world.hosts["n1"]
    host.put(CONF, "right")
    world.outcomes["n1:os-1.0.0:apply"] = "hang"
    world.run()
    host.put(CONF, "changed")
    world.outcomes.clear()
    world.wait(HOUR)
    assert (host.text(SWAPPINESS), host.text(CONF), world.cordons) == ("60\n", "changed", {})
    assert world.reason("Waiting") == "OutsideWindow"
    world.wait(7 * HOUR)
    assert (host.text(CONF), world.boots, world.status("n1")) == ("right", {"n1": 1}, "complete")
    assert not [each for each in world.events if each.type == "Warning"]


def test_an_edit_interrupts_only_if_it_changes_more_than_sysctls(fleet):
    """INS-7"""
    world = fleet(done=True, **IF_NEEDED)
    world.cr(packages=packages(BOTH | {"sysctls": {"vm.swappiness": 5}}, **IF_NEEDED))
    world.run()
    assert (world.hosts["n1"].text(SWAPPINESS), world.cordons, world.status("n1")) == ("5\n", {}, "complete")
    world.cr(packages=packages(SYSCTL, **IF_NEEDED))
    world.run()
    assert (world.boots, (world.hosts["n1"] / CONF).exists()) == ({"n1": 1}, False)


def test_what_was_written_but_is_not_live_still_gets_its_interrupt(fleet):
    """INS-7: only the host knows of it, because the node has been reset."""
    world = fleet(**IF_NEEDED | {"interrupt": {"type": "service", "services": ["app"]}})
    world.outcomes["n1:os-1.0.0:interrupt"] = "hang"
    world.run()
    world.jobs.clear()
    world.pods.clear()
    world.outcomes.clear()
    world.change_node("n1", annotations=dict.fromkeys(world.nodes["n1"].metadata.annotations), unschedulable=False)
    world.run()
    assert (world.cordons, world.stages("n1")) == ({"n1": 2}, {"os|1.0.0": "post-interrupt/complete"})
    world.reset("n1")
    world.run()
    assert (world.cordons, world.stages("n1")) == ({"n1": 2}, {"os|1.0.0": "config/complete"})


@pytest.mark.parametrize("swappiness", ["1\n", "60\n"])
def test_a_host_that_needed_no_interrupt_is_no_canary(fleet, swappiness):
    """INS-7, GUA-4"""
    world = fleet(3, spec={"health": {"approveAfter": [1]}}, **IF_NEEDED)
    world.hosts["n1"].put(CONF, "right")
    world.hosts["n1"].put(SWAPPINESS, swappiness)
    world.wait(600)
    assert world.reason("Waiting") == "ApprovalRequired"
    assert [*world.statuses().values()].count("complete") == 2
