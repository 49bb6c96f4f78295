"""What the plugin's resets and reruns write, carried on by the operator's engine."""

from typing import Any

import pytest

from nodewright.cli.actions import node_edits
from nodewright.cli.actions.node_edits import Edit
from nodewright.cli.cluster.found import Known
from nodewright.model.objects import NodeWrightObject
from tests.unit.engine.world import CR_NAME, World, package

ON: dict[str, Any] = {"uninstall": {"enabled": True}}
OFF: dict[str, Any] = {"uninstall": {"enabled": True, "apply": True}}
ONE: dict[str, Any] = {"interruptionBudget": {"count": 1}}
COMMANDS = ["reset", "reset --package", "rerun"]


def edit_of(world: World, command: str) -> Edit:
    cr = world.crs[CR_NAME]
    assert cr.spec is not None
    known = Known(NodeWrightObject(cr.meta), cr.spec)
    if command == "rerun":
        return node_edits.rerun(known, "kernel", None)
    return node_edits.reset(CR_NAME, known, package="kernel" if command == "reset --package" else None)


def carry_out(world: World, command: str, node: str) -> None:
    patch = edit_of(world, command)(world.nodes[node])
    assert patch is not None
    world.annotate(node, **patch.annotations)


@pytest.mark.parametrize("way", ["asked for", "deleted"])
@pytest.mark.parametrize("command", [*COMMANDS, "by hand"])
def test_what_waits_to_run_again_can_still_be_uninstalled_unless_its_entry_was_removed_by_hand(
    command: str, way: str
) -> None:
    """CHG-7, CHG-11, CHG-14, CLI-6, CLI-7: it is on the host of a node that waits for its turn."""
    world = World("n1", "n2")
    world.cr(packages={"kernel": package(**ON), "other": package()}, **ONE)
    world.run()
    world.outcomes["n1:kernel-1.0.0:apply"] = "hang"
    for node in world.nodes:
        if command == "by hand":
            world.reset(node, "kernel|1.0.0")
        else:
            carry_out(world, command, node)
    world.run()
    assert world.status("n2") == "waiting"
    world.outcomes.clear()
    world.started.clear()
    if way == "deleted":
        world.delete_cr()
    else:
        world.cr(packages={"kernel": package(**OFF), "other": package()}, **ONE)
    world.run()
    uninstalled = "n2:kernel-1.0.0:uninstall" in [what for what, _ in world.started]
    assert uninstalled is (command != "by hand")


@pytest.mark.parametrize("end", ["hang", "fail"])
@pytest.mark.parametrize("command", COMMANDS)
def test_a_first_stage_that_runs_or_failed_is_begun_anew(command: str, end: str) -> None:
    """CHG-14, LIF-12a: the Job of before is replaced, not taken on, also where the entry stays."""
    world = World("n1")
    world.cr(packages={"kernel": package(**ON)})
    world.outcomes["n1:kernel-1.0.0:apply"] = end
    world.run()
    before = world.job("n1:kernel-1.0.0:apply").metadata.uid
    world.outcomes.clear()
    carry_out(world, command, "n1")
    world.settle()
    assert before not in [job.metadata.uid for job in world.jobs.values() if job.metadata.deletion_timestamp is None]
    world.run()
    assert world.status("n1") == "complete"
    assert [what for what, _ in world.started].count("n1:kernel-1.0.0:apply") == 2


@pytest.mark.parametrize("command", COMMANDS)
def test_what_cannot_be_uninstalled_or_runs_nowhere_again_leaves_no_entry(command: str) -> None:
    """CHG-14, CLI-6, CLI-7, INT-15a."""
    world = World("n1")
    world.cr(packages={"kernel": package()})
    world.run()
    carry_out(world, command, "n1")
    assert world.state("n1") == {}
    world.cr(packages={"kernel": package(**ON)})
    world.run()
    world.outcomes["n1:kernel-1.0.0:uninstall"] = "fail"
    world.cr(packages={"kernel": package(**OFF)})
    world.run()
    carry_out(world, command, "n1")
    if command == "rerun":  # it retries the uninstall
        world.outcomes.clear()
        world.run()
        assert [what for what, _ in world.started].count("n1:kernel-1.0.0:uninstall") == 2
    assert world.state("n1") == {}
