"""A node whose writes are refused from some moment on, in the middle of its work, keeps no other back for ever
(ROL-20a, LIF-4).
"""

from typing import Any

import pytest

from nodewright.model.node_plan import NodePatch
from nodewright.model.objects import Node
from nodewright.model.reason import Code
from nodewright.model.snapshot import Answer
from nodewright.model.write_key import node_key
from tests.unit.engine.world import CR_NAME, World, package


class Guarded(World):
    """A cluster where an admission policy refuses every write to the nodes in `guarded`."""

    guarded = frozenset[str]()

    def _patch(self, planned: Node, patch: NodePatch) -> bool:
        key = node_key(planned.metadata.name)
        if planned.metadata.name not in self.guarded:
            self.refused.pop(key, None)
            return super()._patch(planned, patch)
        before = self.refused.get(key)
        self.refused[key] = Answer("denied", self.now, before.count + 1 if before is not None else 1, "Forbidden")
        return False


def under_way(stages: int, **fields: Any) -> Guarded:
    """One node at a time; the first has ended so many stages that it could write, and one more that it cannot."""
    world = Guarded("n1", "n2", "n3")
    world.cr(packages={"kernel": package(**fields)}, interruptionBudget={"count": 1})
    world.settle()
    for _ in range(2 * stages):
        world.turn()
        world.settle()
    world.turn()
    world.turn()
    world.guarded = frozenset({"n1"})
    return world


def go_on(world: World) -> None:
    """Time for some tries, and for the stages of the others."""
    for _ in range(20):
        world.settle()
        world.turn()


@pytest.mark.parametrize("stages", [0, 1])
def test_a_member_that_cannot_be_written_any_more_keeps_no_other_back(stages: int) -> None:
    """ROL-20a, LIF-4, invariants 5 and 6: between two stages, and with only its completion to be written; it is named
    all the same.
    """
    world = under_way(stages)
    go_on(world)
    published = world.crs[CR_NAME].published
    assert published["nodeStatus"] == {"n1": "in_progress", "n2": "complete", "n3": "complete"}
    reason = world.plan().outcomes["n1"].reason
    assert reason is not None
    assert reason.code is Code.WRITE_FAILED
    assert [event.reason for event in world.events if event.type.value == "Warning"] == ["NodeNotWritten"]
    world.guarded = frozenset()
    world.run()
    assert set(world.statuses().values()) == {"complete"}


@pytest.mark.parametrize("restarts", [False, True])
def test_one_that_can_be_written_again_goes_on_once_there_is_room(restarts: bool) -> None:
    """ROL-20a, ROL-10a: never two at work where one may be, also for an operator that saw no rejection."""
    world = under_way(0)
    world.outcomes = {"n2:kernel-1.0.0:apply": "hang"}
    go_on(world)
    assert world.running() == ["n2:kernel-1.0.0:apply"]
    world.guarded = frozenset()
    if restarts:
        world.refused.clear()
        world.restart()
    go_on(world)
    assert world.running() == ["n2:kernel-1.0.0:apply"]
    assert world.status("n1") == "waiting"
    world.outcomes = {}
    while world.status("n1") != "complete":
        assert len(world.running()) <= 1
        assert world.pick("n3") is None  # it goes on before any new pick
        world.turn()
        world.settle()


def test_one_that_is_cordoned_or_has_a_job_keeps_its_slot() -> None:
    """ROL-20a, ROL-10: it is out of service, and another one beside it would be one too many."""
    for world in (under_way(0, interrupt={"type": "noop"}), under_way(0)):
        if not world.nodes["n1"].spec.unschedulable:
            world.guarded = frozenset()
            world.settle()
            world.outcomes = {"n1:kernel-1.0.0:config": "hang"}
            world.guarded = frozenset({"n1"})
            world.refused[node_key("n1")] = Answer("denied", world.now, 9, "Forbidden")
        go_on(world)
        assert world.status("n2") == "waiting"
        assert not [job for job in world.running() if not job.startswith("n1")]


def test_a_refusal_that_passes_costs_no_place() -> None:
    """ROL-10, ROL-20a: four in a row, and not the first one."""
    world = under_way(0)
    world.step()
    world.step()
    world.guarded = frozenset()
    world.settle()
    assert world.running() == ["n1:kernel-1.0.0:config"]


@pytest.mark.parametrize("event", ["version", "pause", "successor deleted"])
def test_a_lost_slot_stays_lost_through_other_events_and_a_new_leader(event: str) -> None:
    """ROL-20a, GUA-1."""
    world = under_way(0)
    world.outcomes = {
        f"{node}:kernel-{version}:apply": "hang" for node in ("n2", "n3") for version in ("1.0.0", "2.0.0")
    }
    go_on(world)
    if event == "version":
        world.cr(packages={"kernel": package("2.0.0")}, interruptionBudget={"count": 1})
    elif event == "pause":
        world.order(pause="true")
    else:
        world.delete_node("n2")
    go_on(world)
    world.order(pause=None)
    world.guarded, world.outcomes = frozenset(), {}
    world.refused.clear()
    world.restart()
    for _ in range(40):
        world.settle()
        assert len({job.partition(":")[0] for job in world.running()}) <= 1
        world.turn()
    assert set(world.statuses().values()) == {"complete"}
