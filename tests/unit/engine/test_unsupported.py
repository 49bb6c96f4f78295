"""What happens to package ConfigMaps that cannot be written, or that nothing has begun with (CHG-4 to CHG-5a)."""

from typing import Any

import pytest

from nodewright.api import keys
from nodewright.model.node_plan import ConfigMapWrite
from nodewright.model.reason import Code
from nodewright.model.snapshot import Answer
from nodewright.model.write_key import configmap_key
from tests.unit.engine.machines import replace
from tests.unit.engine.world import CR_NAME, World, package


def test_a_configmap_of_a_package_that_never_began_follows_the_spec() -> None:
    """CHG-4: also when node state already notes its version as due."""
    world = World("n1")
    world.cr(packages={"kernel": package()})
    world.run()
    for data in ("1", "2"):
        world.cr(packages={"kernel": package("2.0.0", configMap={"a": data})}, interruptionBudget={"count": 0})
        world.settle()
        assert world.configmaps["tuning-kernel-2.0.0"].data == {"a": data}


def test_a_refused_configmap_stops_its_package_only_and_shows() -> None:
    """CHG-5a: a Warning with the server's message; tried again by itself."""
    world = World("n1")
    world.refused[configmap_key("tuning-kernel-1.0.0")] = Answer("data is too large", world.now)
    world.cr(packages={"kernel": package(configMap={"a": "1"}), "net": package()})
    world.run()
    assert world.stages("n1") == {"net|1.0.0": "config/complete"}
    assert ["data is too large" in e.note for e in world.events if e.reason == "ConfigMapRefused"] == [True]
    world.refused.clear()
    world.run()
    assert world.status("n1") == "complete"


def test_a_configmap_with_another_claim_is_never_touched() -> None:
    """CON-16."""
    world = World("n1")
    world.cr(packages={"kernel": package(configMap={"a": "1"})})
    world.step()
    mine = world.configmaps["tuning-kernel-1.0.0"]
    foreign = replace(mine, metadata=replace(mine.metadata, owner_references=()), data={"a": "theirs"})
    world.configmaps["tuning-kernel-1.0.0"] = foreign
    world.run()
    assert world.configmaps["tuning-kernel-1.0.0"] is foreign


def without_owners(world: World) -> None:
    """As tools leave objects that they back up and restore."""
    for name, each in world.configmaps.items():
        world.configmaps[name] = replace(each, metadata=replace(each.metadata, owner_references=()))


@pytest.mark.parametrize("is_seen_first", [True, False])
def test_a_configmap_whose_owner_was_taken_away_is_taken_back(is_seen_first: bool) -> None:
    """CON-16, CHG-1: also if the configuration changed in the meantime; only the changed key counts then."""
    world = World("n1")
    first, second = {"a": "1", "b": "1"}, {"a": "1", "b": "2"}
    world.cr(packages={"kernel": package(configMap=first)})
    world.run()
    without_owners(world)
    if is_seen_first:
        world.settle()
        assert world.configmaps["tuning-kernel-1.0.0"].metadata.owner_references
    world.cr(packages={"kernel": package(configMap=second)})
    world.run()
    assert (world.status("n1"), world.condition("Stalled")) == ("complete", None)
    assert world.configmaps["tuning-kernel-1.0.0"].data == second
    assert [each.metadata.name for each in world.configmaps.values() if not each.metadata.owner_references] == []
    assert [e.note for e in world.events if e.reason == "ConfigUpdateApplied"] == [
        "applied the change to b of package kernel"
    ]


def test_a_version_that_differs_in_case_only_gets_the_name_when_the_old_one_has_left_it() -> None:
    """CON-16: names are in lower case."""
    world = World("n1")
    world.cr(packages={"kernel": package("1.0.0-RC1", configMap={"a": "1"})})
    world.settle()
    world.turn()
    world.cr(packages={"kernel": package("1.0.0-rc1", configMap={"a": "2"})})
    world.step()
    assert world.configmaps["tuning-kernel-1.0.0-rc1"].data == {"a": "1"}  # the old version's Job still mounts it
    world.run()
    assert world.configmaps["tuning-kernel-1.0.0-rc1"].data == {"a": "2"}
    assert world.stages("n1") == {"kernel|1.0.0-rc1": "config/complete"}


def test_a_removed_configmap_goes_once_nothing_mounts_it() -> None:
    """CHG-5."""
    world = World("n1")
    world.cr(packages={"kernel": package(configMap={"a": "1"})})
    world.settle()
    world.cr(packages={"kernel": package("2.0.0")})
    world.step()
    assert "tuning-kernel-1.0.0" in world.configmaps
    world.run()
    assert "tuning-kernel-1.0.0" not in world.configmaps


def test_node_metadata_is_brought_up_to_date_only_before_a_job() -> None:
    """CON-16: foreign annotations cause no writes."""
    world = World("n1")
    world.cr(packages={"kernel": package()})
    world.run()
    world.annotate("n1", **{"example.com/x": "1"})
    assert world.step() == 0
    name = keys.node_metadata_configmap_name(cr=CR_NAME, node="n1")
    assert "example.com/x" not in world.configmaps[name].data["annotations.json"]
    world.reset("n1")
    world.run()
    assert "example.com/x" in world.configmaps[name].data["annotations.json"]
    assert "nodeState_" not in world.configmaps[name].data["annotations.json"]


def test_a_refused_configmap_that_is_tried_again_holds_its_package_until_it_is_taken() -> None:
    """CHG-5a, LIF-4: the CR would read `in_progress` at each try, and the node's other writes wait for the next one."""
    world = World("n1")
    world.cr(packages={"aa": package(configMap={"a": "1"})})
    name = keys.package_configmap_name(cr=CR_NAME, package="aa", version="1.0.0")
    world.refused[configmap_key(name)] = Answer("data is too large", world.now)
    for tried, after in ((False, 0), (True, 30)):
        world.now += after
        plan = world.plan()
        assert [write.name for write in plan.configmaps] == ([name] if tried else [])
        assert [node.creates for node in plan.nodes if node.creates] == []
        assert [r.code for outcome in plan.outcomes.values() if (r := outcome.reason)] == [Code.CONFIG_REFUSED]
        assert plan.wake_at is None or plan.wake_at > world.now


class Refusing(World):
    """A cluster whose API server refuses package ConfigMaps while `refuses`."""

    refuses = False

    def _write_configmap(self, write: ConfigMapWrite) -> None:
        if self.refuses and write.package:
            self.refused[configmap_key(write.name)] = Answer("denied by policy", self.now)
        else:
            super()._write_configmap(write)


def test_a_changed_configuration_that_is_refused_takes_no_node_out_of_service() -> None:
    """CHG-5a, INT-1: the last stage's Job was still there, so the nodes were picked and cordoned before the answer
    came, and stayed so.
    """
    world = Refusing("n1", "n2")
    owing: dict[str, Any] = {"configInterrupts": {"a": {"type": "reboot"}}}
    world.cr(packages={"kernel": package(configMap={"a": "1"}, **owing)})
    world.run()
    world.refuses = True
    world.cr(packages={"kernel": package(configMap={"a": "2"}, **owing)})
    world.run()
    assert world.statuses() == {"n1": "blocked", "n2": "blocked"}
    assert world.condition("Stalled")["reason"] == "ConfigMapRefused"  # type: ignore[index]
    assert [line for line in world.log if "cordon_" in line] == []
    world.refuses = False
    world.refused.clear()
    world.run()
    assert world.statuses() == {"n1": "complete", "n2": "complete"}
    assert [node.spec.unschedulable for node in world.nodes.values()] == [False, False]


def test_a_changed_configuration_waits_while_its_package_has_a_fault() -> None:
    """CHG-1, LIF-4: nodes went back to `config` for what could not start, and were interrupted for nothing once it was
    taken back.
    """
    world = World("n1")
    owing: dict[str, Any] = {"configInterrupts": {"a": {"type": "reboot"}}}
    world.cr(packages={"kernel": package(configMap={"a": "1"}, **owing)})
    world.run()
    world.started.clear()
    world.cr(packages={"kernel": package(**owing)})
    world.run()
    assert (world.status("n1"), world.condition("Stalled")["reason"]) == ("complete", "InvalidSpec")  # type: ignore[index]
    assert world.events[-1].reason == "ConfigUpdateHeld"
    world.cr(packages={"kernel": package(configMap={"a": "1"}, **owing)})
    world.run()
    assert (world.crs[CR_NAME].published["status"], world.started) == ("complete", [])
