"""What holds a CR from outside of its rollout: the old operator, and nodes that are still being taken over (MIG-3,
MIG-4).
"""

import pytest

from nodewright.api import keys
from nodewright.model.migration_hold import MigrationHold
from nodewright.model.reason import Code, Reason
from tests.unit.engine.world import CR_NAME, World, package

AT_WORK = Reason(Code.LEGACY_HOLD, "the old operator is at work on Skyhook fleet", "it is complete")
ADOPTION = Reason(Code.ADOPTION, "its nodes are being taken over", "all are")


def condition(world: World, type_: str) -> tuple[str, str]:
    found = [each for each in world.crs[CR_NAME].published["conditions"] if each["type"] == type_]
    return (found[0]["status"], found[0]["message"]) if found else ("", "")


def test_before_its_nodes_are_taken_over_not_a_thing_is_written_to_them() -> None:
    """MIG-4, ROL-21: not even a finalizer; it waits and says for what."""
    world = World("n1", "n2")
    world.cr(packages={"aa": package()})
    for untouched in (AT_WORK, ADOPTION):
        world.gates[CR_NAME] = MigrationHold(stopped=True, untouched=untouched)
        world.settle()
        assert set(world.log) == {f"status of {CR_NAME}"}
        assert world.crs[CR_NAME].published["status"] == "waiting"
        assert untouched.text in condition(world, "Ready")[1]
        assert condition(world, "LegacyHold")[0] == ("True" if untouched is AT_WORK else "False")
    del world.gates[CR_NAME]
    world.run()
    assert world.statuses() == {"n1": "complete", "n2": "complete"}
    assert condition(world, "LegacyHold") == ("False", "")


@pytest.mark.parametrize("before", [{}, {"a": "1", "b": "1"}])
def test_a_configuration_that_is_changed_before_the_nodes_are_taken_over_is_applied(before: dict[str, str]) -> None:
    """MIG-4, CHG-1: once its Skyhook is deleted. What the NodeWright had at the takeover counted as applied."""
    world = World("n1")
    world.cr(packages={"aa": package(configMap={"a": "0"})})
    world.gates[CR_NAME] = MigrationHold(stopped=True, untouched=AT_WORK, followed=True)
    world.settle()
    world.cr(packages={"aa": package(configMap=before)})
    world.settle()
    assert world.configmaps["tuning-aa-1.0.0"].data == before, "the old operator goes on with it"
    world.gates[CR_NAME] = MigrationHold(stopped=True, untouched=AT_WORK)
    world.cr(packages={"aa": package(configMap={"a": "2", "b": "1"})})
    world.settle()
    assert world.configmaps["tuning-aa-1.0.0"].data == before
    done = '{"aa|1.0.0":{"name":"aa","version":"1.0.0","image":"x/y","stage":"config","state":"complete"}}'
    world.annotate("n1", **{keys.node_state_key(CR_NAME): done})
    del world.gates[CR_NAME]
    world.run()
    assert [what for what, _ in world.started] == ["n1:aa-1.0.0:config"]
    assert (world.status("n1"), world.configmaps["tuning-aa-1.0.0"].data) == ("complete", {"a": "2", "b": "1"})


def test_what_was_ordered_is_told_before_what_it_waits_for() -> None:
    """ROL-21."""
    for annotation in ("pause", "disable"):
        world = World("n1")
        world.cr(packages={"aa": package()})
        world.order(**{annotation: "true"})
        world.gates[CR_NAME] = MigrationHold(stopped=True, untouched=ADOPTION)
        world.settle()
        assert world.crs[CR_NAME].published["status"] == f"{annotation}d"


def test_a_hold_picks_no_node_and_lets_a_picked_one_go_on() -> None:
    """MIG-3: of a NodeWright that was never a Skyhook."""
    world = World("n1", "n2")
    world.cr(packages={"aa": package()}, interruptionBudget={"count": 1})
    world.settle()
    world.gates[CR_NAME] = MigrationHold(held=AT_WORK)
    world.run()
    assert world.statuses() == {"n1": "complete", "n2": "waiting"}
    assert condition(world, "LegacyHold")[0] == "True"
    del world.gates[CR_NAME]
    world.run()
    assert world.statuses() == {"n1": "complete", "n2": "complete"}


def test_a_mirror_that_was_taken_over_ends_its_running_stage_and_starts_no_next() -> None:
    """MIG-3: the old operator was put back."""
    world = World("n1")
    world.cr(packages={"aa": package()})
    world.settle()
    world.gates[CR_NAME] = MigrationHold(held=AT_WORK, stopped=True)
    world.run()
    assert world.stages("n1") == {"aa|1.0.0": "apply/complete"}
    assert world.statuses() == {"n1": "waiting"}
    assert world.crs[CR_NAME].published["status"] == "waiting"
    del world.gates[CR_NAME]
    world.run()
    assert world.statuses() == {"n1": "complete"}


def test_a_gate_that_opens_is_seen_by_a_cr_that_had_nothing_to_do() -> None:
    """A pass that is kept is not kept beyond its gate."""
    world = World("n1")
    world.cr(packages={"aa": package()})
    world.gates[CR_NAME] = MigrationHold(held=AT_WORK)
    world.settle()
    world.settle()
    assert world.statuses() == {"n1": "waiting"}
    del world.gates[CR_NAME]
    world.settle()
    assert world.running() == ["n1:aa-1.0.0:apply"]
