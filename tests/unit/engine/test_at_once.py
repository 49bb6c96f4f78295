"""NodeWrights whose writes to a node are under way at the same moment: each was planned before the other's had landed
(CON-11).
"""

from typing import Any

import pytest

from nodewright.api import keys
from tests.unit.engine.following import NOOP
from tests.unit.engine.world import World, package

POOL: dict[str, Any] = {"nodeSelectors": {"matchLabels": {"pool": "a"}}}


def at_once(world: World) -> None:
    """Every NodeWright plans, then all plans are carried out, until nothing moves."""
    for _ in range(30):
        plans = {cr: world.plan(cr) for cr in world.crs}
        if not sum(world.apply(cr, plan) for cr, plan in plans.items()) + world.turn():
            return
        world.now += 1
    raise AssertionError(world.log[-12:])


def both_at_work(**options: Any) -> World:
    """A node with the cordons of two NodeWrights: one was added, with an earlier turn, while the other was at work."""
    world = World("n1")
    world.label("n1", pool="a")
    for name, priority in (("late", 2), ("early", 1)):
        world.outcomes[f"n1:{name}-1.0.0:apply"] = "hang"
        world.cr(name, packages={name: package(**NOOP, **options)}, priority=priority, **POOL)
        world.run()
    assert {keys.cordon_key(name) for name in world.crs} <= world.nodes["n1"].metadata.annotations.keys()
    return world


@pytest.mark.parametrize("why", ["the node leaves both", "both are deleted"])
def test_two_nodewrights_that_give_a_node_back_at_the_same_moment_leave_it_open(why: str) -> None:
    """INT-3: each saw the other's cordon, and left the node to it."""
    world = both_at_work()
    if why == "the node leaves both":
        world.label("n1", pool="b")
    for name in list(world.crs):
        if why == "both are deleted":
            world.delete_cr(name)
    at_once(world)
    assert not [key for key in world.nodes["n1"].metadata.annotations if key.startswith(keys.CORDON_PREFIX)]
    assert not world.nodes["n1"].spec.unschedulable
