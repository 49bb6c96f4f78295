"""An ignored node holds a config change only if it never completed the package (SAF-16)."""

import pytest

from tests.unit.engine.world import World, package

RESTART = {"configInterrupts": {"*": {"type": "service", "services": ["x"]}}}


def configure(world, value, **fields):
    world.cr(packages={"kernel": package(configMap={"key": value}, **fields)}, interruptionBudget={"count": 1})


def mounted(world):
    return world.configmaps["tuning-kernel-1.0.0"].data["key"]


@pytest.mark.parametrize("fields", [{}, RESTART, RESTART | {"interrupt": {"type": "reboot"}}])
@pytest.mark.parametrize("is_sent_back", [False, True])
def test_an_ignored_node_that_lacks_an_earlier_change_does_not_hold_the_next(fields, is_sent_back):
    """SAF-16: it runs config once, with the latest data, when the label is removed."""
    world = World("n1", "n2")
    configure(world, "1", **fields)
    world.run()
    configure(world, "2", **fields)
    if is_sent_back:
        world.settle()
    world.ignore("n2")
    world.run()
    configure(world, "3", **fields)
    world.run()
    assert (mounted(world), world.statuses()) == ("3", {"n1": "complete", "n2": "blocked"})
    world.started.clear()
    world.ignore("n2", on=False)
    world.run()
    stages = ["config", "interrupt", "post-interrupt"] if fields else ["config"]
    assert [what for what, _ in world.started] == [f"n2:kernel-1.0.0:{stage}" for stage in stages]
    assert world.state("n2")["kernel|1.0.0"].config == world.state("n1")["kernel|1.0.0"].config


def test_an_ignored_node_that_never_completed_holds_it_and_the_ways_out_are_named():
    """SAF-16, CHG-1."""
    world = World("n1", "n2")
    world.ignore("n2")
    configure(world, "1")
    world.run()
    configure(world, "2")
    world.run()
    (note,) = (event.note for event in world.events if event.reason == "ConfigUpdateHeld")
    assert mounted(world) == "1"
    assert "on n2: remove the label, deselect the node, or delete the node" in note
