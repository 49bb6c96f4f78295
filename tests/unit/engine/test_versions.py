"""Version changes (CHG-6, LIF-10)."""

import json
from typing import Any

import msgspec
import pytest

from nodewright.api import keys
from nodewright.model.node_state import Entry, Stage, State
from tests.unit.engine.machines import RUNNING
from tests.unit.engine.test_not_begun import COPIED, wait
from tests.unit.engine.world import CR_NAME, World, package, replace


def at(version: str, **fields: Any) -> World:
    """One node on which the package is complete in that version."""
    world = World("n1")
    world.cr(packages={"kernel": package(version, **fields)})
    world.run()
    return world


def edit(world: World, version: str) -> None:
    world.cr(packages={"kernel": package(version)})


@pytest.mark.parametrize(
    ("have", "want", "stage"),
    [
        ("1.0.0", "1.0.1", "upgrade"),
        ("1.0.0", "1.0.0+b1", "upgrade"),
        ("1.0.0", "0.9.0", "apply"),
        ("1.0.0-rc.1", "1.0.0", "upgrade"),
        ("1.0.0+b1", "1.0.0", "upgrade"),
    ],
)
def test_an_increase_upgrades_and_a_decrease_applies(have: str, want: str, stage: str) -> None:
    """CHG-6: by semver; another text of equal precedence counts as an increase."""
    world = at(have)
    edit(world, want)
    world.settle()
    assert world.stages("n1") == {f"kernel|{have}": "config/complete", f"kernel|{want}": f"{stage}/in_progress"}


def test_the_entry_is_written_on_every_node_that_has_an_older_one() -> None:
    """CHG-6: in whatever state, and also where the batch has not come yet; a node without any entry is applied to
    later.
    """
    world = World("n1", "n2", "n3")
    world.cr(packages={"kernel": package()}, interruptionBudget={"count": 3})
    world.settle()
    world.turn()
    world.fail("n2:kernel-1.0.0:apply")
    world.succeed("n3:kernel-1.0.0:apply")
    world.settle()
    world.add_node("n4")
    world.cr(packages={"kernel": package("1.1.0")}, interruptionBudget={"count": 0})
    world.settle()
    assert {n: world.stages(n).get("kernel|1.1.0") for n in world.nodes} == {
        "n1": "apply/in_progress", "n2": "apply/in_progress", "n3": "upgrade/in_progress", "n4": None,
    }  # fmt: skip
    assert all(world.state(n)["kernel|1.1.0"].upgrade_pending for n in ("n1", "n2"))  # SAF-6


def test_older_entries_go_when_the_upgrade_completed() -> None:
    """CHG-6, LIF-10."""
    world = at("1.0.0")
    edit(world, "1.1.0")
    world.settle()
    assert "kernel|1.0.0" in world.state("n1")
    world.turn()
    world.turn()
    world.settle()
    assert world.stages("n1") == {"kernel|1.1.0": "config/in_progress"}


def test_after_a_decrease_the_other_entries_are_markers() -> None:
    """CHG-6: state unknown, never complete, not compared."""
    world = at("1.1.0")
    edit(world, "1.0.0")
    world.run()
    assert world.stages("n1") == {"kernel|1.1.0": "config/unknown", "kernel|1.0.0": "config/complete"}
    edit(world, "1.1.0")  # returning: what ran since undid it
    world.settle()
    assert world.stages("n1")["kernel|1.1.0"] == "apply/in_progress"
    world.run()
    assert world.stages("n1") == {"kernel|1.1.0": "config/complete", "kernel|1.0.0": "config/unknown"}


def test_after_a_decrease_that_was_raised_again_the_highest_version_is_a_marker_too() -> None:
    """CHG-6, CHG-13: nor does it read complete to a NodeWright made anew, whose generations tell nothing."""
    world = at("1.3.0")
    edit(world, "1.0.0")
    world.settle()
    world.turn()
    edit(world, "1.1.0")
    world.run()
    assert world.stages("n1") == {"kernel|1.3.0": "config/unknown", "kernel|1.1.0": "config/complete"}
    world.delete_cr()
    world.run()
    before = len(world.started)
    edit(world, "1.3.0")
    world.run()
    assert [what for what, _ in world.started[before:]] == ["n1:kernel-1.3.0:apply", "n1:kernel-1.3.0:config"]


def test_a_version_that_never_began_leaves_nothing() -> None:
    """CHG-6: an entry without a run and without a Job is dropped when the spec returns."""
    world = at("1.0.0")
    world.cr(packages={"kernel": package("1.1.0")}, interruptionBudget={"count": 0})
    world.settle()
    assert world.stages("n1")["kernel|1.1.0"] == "upgrade/in_progress"
    edit(world, "1.0.0")
    world.settle()
    assert world.stages("n1") == {"kernel|1.0.0": "config/complete"}
    assert world.status("n1") == "complete"


def mistyped(**fields: Any) -> World:
    """A node on which 1.0.0 is complete, and 1.1.0 waits for an image that is not there."""
    world = at("1.0.0", **fields)
    world.cr(packages={"kernel": package("1.1.0", **fields)})
    world.settle()
    world.start("n1:kernel-1.1.0:upgrade")
    wait(world, "n1:kernel-1.1.0:upgrade")
    world.settle()
    world.started.clear()
    return world


def test_going_back_from_a_version_whose_image_is_not_there_runs_nothing() -> None:
    """CHG-6, B73: no stage of it ever ran, so the host is as it was; a reboot of each node would be a high price for a
    typing error.
    """
    reboot = {"interrupt": {"type": "reboot"}}
    world = mistyped(**reboot)
    assert world.nodes["n1"].spec.unschedulable
    world.cr(packages={"kernel": package("1.0.0", **reboot)})
    world.run()
    assert (world.started, world.stages("n1")) == ([], {"kernel|1.0.0": "post-interrupt/complete"})
    assert (world.status("n1"), world.nodes["n1"].spec.unschedulable, world.running()) == ("complete", False, [])


def test_a_step_that_begins_while_its_job_goes_has_changed_the_host() -> None:
    """CHG-6: the image appeared in that very moment."""
    world = mistyped()
    edit(world, "1.0.0")
    world.settle()
    job = world.job("n1:kernel-1.1.0:upgrade")
    assert job.metadata.deletion_timestamp is not None
    assert world.stages("n1")["kernel|1.0.0"] == "config/complete"
    (name,) = (name for name, pod in world.pods.items() if pod.metadata.owner_references[0].uid == job.metadata.uid)
    status = replace(world.pods[name].status, init_container_statuses=(COPIED, replace(COPIED, state=RUNNING)))
    world.pods[name] = replace(world.pods[name], status=status)
    world.settle()
    world.run()
    assert [what for what, _ in world.started] == ["n1:kernel-1.0.0:apply", "n1:kernel-1.0.0:config"]


def test_the_entry_of_a_package_that_left_the_spec_is_not_touched_though_it_never_ran() -> None:
    """LIF-10."""
    world = mistyped()
    before = world.state("n1")
    world.cr(packages={"other": package()})
    world.run()
    assert {key: entry for key, entry in world.state("n1").items() if entry.name == "kernel"} == before


def test_what_never_ran_is_not_what_is_uninstalled() -> None:
    """CHG-7, B73: else the uninstall would wait for the image that is not there."""
    off = {"uninstall": {"enabled": True, "apply": True}}
    world = mistyped(uninstall={"enabled": True})
    world.cr(packages={"kernel": package("1.0.0", **off)})
    world.run()
    assert [what for what, _ in world.started] == ["n1:kernel-1.0.0:uninstall"]


def test_returning_while_the_other_version_runs_applies_again() -> None:
    """CHG-6, B128: and not before the other version's pod is gone."""
    world = at("1.0.0")
    edit(world, "1.1.0")
    world.settle()
    world.turn()
    world.drop(world.job("n1:kernel-1.0.0:apply").metadata.name)  # after its TTL: the name is free
    edit(world, "1.0.0")
    world.settle()
    assert world.stages("n1")["kernel|1.0.0"] == "apply/in_progress"
    assert world.running() == ["n1:kernel-1.1.0:upgrade"]
    world.finish_deletions()
    world.settle()
    assert world.running() == ["n1:kernel-1.0.0:apply"]
    world.run()
    assert world.stages("n1") == {"kernel|1.0.0": "config/complete", "kernel|1.1.0": "upgrade/unknown"}


def test_a_re_created_cr_notices_what_ran_meanwhile() -> None:
    """CHG-6 with CHG-13: its generations start anew, so they cannot tell alone."""
    world = at("1.0.0")
    old = world.state("n1")["kernel|1.0.0"]
    began = Entry(name="kernel", version="1.1.0", stage=Stage.UPGRADE, state=State.ERRORING, run="r", generation=1)
    world.set_state("n1", {"kernel|1.0.0": msgspec.structs.replace(old, generation=9), "kernel|1.1.0": began})
    world.settle()
    assert world.stages("n1")["kernel|1.0.0"] == "apply/in_progress"


def test_an_image_alone_changes_no_stage() -> None:
    """CHG-6: new pods use it."""
    world = at("1.0.0")
    world.cr(packages={"kernel": {**package(), "image": "registry/other"}})
    world.settle()
    assert world.stages("n1") == {"kernel|1.0.0": "config/complete"}
    assert world.running() == []


def test_a_removed_package_stays_as_a_marker_and_counts_for_nothing() -> None:
    """LIF-10."""
    world = World("n1")
    world.cr(packages={"aa": package(), "bb": package()})
    world.run()
    world.cr(packages={"aa": package()})
    world.settle()
    assert world.stages("n1") == {"aa|1.0.0": "config/complete", "bb|1.0.0": "config/complete"}
    assert world.status("n1") == "complete"


@pytest.mark.parametrize("first", ["ok", "fail"])
def test_the_job_of_a_removed_package_holds_its_nodes_slot_until_it_is_gone(first: str) -> None:
    """JOB-12, invariant 1: one node at a time, whether the node is complete without that package or failed."""
    world = World("n1", "n2")
    world.outcomes = {"n1:aa-1.0.0:apply": first, "n1:bb-1.0.0:apply": "hang"}
    world.cr(packages={"aa": package(), "bb": package()}, interruptionBudget={"count": 1})
    world.run()
    world.cr(packages={"aa": package()}, interruptionBudget={"count": 1})
    world.settle()
    assert (world.running(), world.status("n2")) == (["n1:bb-1.0.0:apply"], "waiting")
    world.finish_deletions()
    world.settle()
    assert world.running() == ["n2:aa-1.0.0:apply"]


def test_unknown_keys_of_an_entry_survive() -> None:
    """CON-10."""
    world = at("1.0.0")
    entry = msgspec.structs.replace(
        world.state("n1")["kernel|1.0.0"], state=State.UNKNOWN, other=(("x-note", b'"mine"'),)
    )
    world.set_state("n1", {"kernel|1.0.0": entry})
    world.run()
    after = world.state("n1")["kernel|1.0.0"]
    assert (after.state, after.other) == (State.COMPLETE, (("x-note", b'"mine"'),))


def test_a_generation_of_a_former_cr_does_not_send_a_package_back_for_ever() -> None:
    """CHG-6, CHG-13: deleted in mid-upgrade and made anew with the old version, its generation is below that of the
    other entry.
    """
    world = World("n1")
    world.cr(packages={"kernel": package("1.2.0")})
    key = keys.node_state_key(CR_NAME)
    entry = {"name": "kernel", "image": "registry.example/kernel", "state": "in_progress"}
    state = {
        "kernel|1.2.0": {**entry, "version": "1.2.0", "stage": "apply", "run": "aa", "generation": 1},
        "kernel|1.3.0": {**entry, "version": "1.3.0", "stage": "upgrade", "run": "bb", "generation": 99},
    }
    world.annotate("n1", **{key: json.dumps(state)})
    world.run()
    assert world.status("n1") == "complete"


@pytest.mark.parametrize("former", ["none", "complete", "failed"])
@pytest.mark.parametrize("then", ["uninstall", "deletion", "lower version"])
def test_what_ran_last_is_what_the_host_has_for_a_cr_made_anew_too(former: str, then: str) -> None:
    """CHG-7, CHG-11, CHG-6 with CHG-13: the failed upgrade is undone, whatever generations a former CR of that name had
    reached.
    """
    way_out = {"enabled": True}
    world = at("1.0.0", uninstall=way_out)
    if former != "none":
        for priority in range(10, 15):
            world.cr(packages={"kernel": package()}, priority=priority)
        world.outcomes["n1:kernel-1.1.0:upgrade"] = "fail" if former == "failed" else "ok"
        edit(world, "1.1.0")
        world.run()
        world.delete_cr()
        world.run()
    world.outcomes["n1:kernel-2.0.0:upgrade"] = "fail"
    world.cr(packages={"kernel": package("2.0.0", uninstall=way_out)})
    world.run()
    before = len(world.started)
    if then == "deletion":
        world.delete_cr()
    elif then == "uninstall":
        world.cr(packages={"kernel": package("2.0.0", uninstall={**way_out, "apply": True})})
    else:
        edit(world, "1.5.0")
    world.run()
    expected = "1.5.0:apply" if then == "lower version" else "2.0.0:uninstall"
    assert world.started[before][0] == f"n1:kernel-{expected}"
