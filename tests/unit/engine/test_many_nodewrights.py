"""What a pass costs beside many other NodeWrights on the same nodes: counted in instructions of the engine, not in
time.
"""

import msgspec
from msgspec.structs import replace

from nodewright.api import keys
from tests.unit.engine.test_wide_specs import instructions
from tests.unit.engine.world import World, package

NODES = 100
LAST = "z-last"


def beside(count: int) -> World:
    """So many NodeWrights that are complete on every node, and one after them that is, too."""
    world = World(*(f"n{index:03}" for index in range(NODES)))
    entry = {"name": "kernel", **package(), "stage": "config", "state": "complete", "generation": 1}
    state = msgspec.json.encode({f"kernel|{entry['version']}": entry}).decode()
    names = [*(f"cr-{index:02}" for index in range(count)), LAST]
    for name, node in list(world.nodes.items()):
        annotations = {**node.metadata.annotations, **{keys.node_state_key(cr): state for cr in names}}
        world.nodes[name] = replace(node, metadata=replace(node.metadata, annotations=annotations))
    for name in names:
        world.cr(name, packages={"kernel": package()})
    world.settle(LAST)
    return world


def edit(world: World, name: str, count: int) -> int:
    """What a pass of the last one costs after a budget was edited."""
    world.cr(name, packages={"kernel": package()}, interruptionBudget={"count": count})
    return instructions(lambda: world.plan(LAST))


def test_an_edit_of_a_budget_costs_others_next_to_nothing() -> None:
    """LIF-3: they take no notice of it, and what they have worked out holds."""
    world = beside(10)
    edit(world, LAST, 1)
    idle = instructions(lambda: world.plan(LAST))
    assert edit(world, "cr-00", 2) < 1.1 * idle


def test_a_pass_does_not_ask_anew_of_every_predecessor_on_every_node() -> None:
    """ROL-17: of nodes and predecessors of which nothing changed the answer is known."""
    few, many = beside(5), beside(40)
    assert edit(many, LAST, 2) < 1.5 * edit(few, LAST, 2)
