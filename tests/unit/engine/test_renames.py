"""A deletion takes its turn, and skips what a live NodeWright declares (CHG-12)."""

import pytest

from nodewright.model.times import rfc3339
from tests.unit.engine.guarded_world import POOL, Guarded
from tests.unit.engine.world import package

REMOVABLE = {"uninstall": {"enabled": True}, "interrupt": {"type": "noop"}}
either_order = pytest.mark.parametrize("new", ["early", "zulu"])


def declare(world, name, version="1.0.0", *, more=None, **fields):
    world.cr(
        name, packages={"driver": package(version, **REMOVABLE | fields)}, interruptionBudget={"count": 1}, **more or {}
    )


@pytest.fixture
def world():
    world = Guarded("ab")
    declare(world, "old")
    world.run()
    world.started.clear()
    return world


def stages(world, node):
    return [job.rpartition(":")[2] for job, _ in world.started if job.startswith(node)]


@either_order
def test_a_rename_uninstalls_only_where_the_new_name_does_not_select(world, new):
    """CHG-12."""
    world.label("b", pool="other")
    declare(world, new, more=POOL)
    world.delete_cr("old")
    world.run()
    assert (set(world.ran("uninstall")), list(world.crs), world.state("a", "old")) == ({"b"}, [new], {})
    assert {each.node for each in world.events if each.reason == "UninstallSkipped"} == {"a", None}


@either_order
@pytest.mark.parametrize("edit", [{"version": "2.0.0"}, {"configMap": {"a": "b"}}, {"image": "registry.example/other"}])
def test_a_different_package_is_installed_after_the_uninstall(world, new, edit):
    """CHG-12."""
    declare(world, new, **edit)
    world.delete_cr("old")
    world.run()
    assert stages(world, "a")[:3] == stages(world, "b")[:3] == ["uninstall", "uninstall-interrupt", "apply"]
    assert world.statuses(new) == {"a": "complete", "b": "complete"}


@either_order
def test_an_uninstall_waits_for_a_running_stage_and_takes_another_node_meanwhile(world, new):
    """CHG-12."""
    declare(world.hang("a", version="2.0.0"), new, "2.0.0")
    world.run()
    world.delete_cr("old")
    world.run()
    assert (set(world.ran("uninstall")), world.plan("old").outcomes["a"].reason.code) == ({"b"}, "Predecessor")
    assert f"NodeWright {new}" in world.condition("DeletionBlocked", "old")["message"]
    assert world.condition("Stalled", "old") is None
    world.release()
    assert (list(world.crs), world.cordoned()) == ([new], [])


@pytest.mark.parametrize("first", ["early", "old"])
def test_of_an_upgrade_and_an_uninstall_that_are_planned_concurrently_only_one_starts(first):
    """CHG-12."""
    world = Guarded("a")
    world.cr("old", packages={"driver": package(uninstall={"enabled": True})})
    world.cr("early", packages={"tuning": package()}, deploymentPolicyOptions={"resetBatchStateOnCompletion": False})
    world.run()
    world.cr(
        "early", packages={"tuning": package("2.0.0")}, deploymentPolicyOptions={"resetBatchStateOnCompletion": False}
    )
    world.delete_cr("old")
    for _ in range(3):
        for name, plan in [(each, world.plan(each)) for each in sorted(world.crs, key=first.__ne__)]:
            world.apply(name, plan)
    assert len(world.running("old") + world.running("early")) == 1


@pytest.mark.parametrize("edit", [{"version": "2.0.0"}, {"configMap": {"a": "b"}}])
def test_a_rename_in_the_middle_of_a_rollout_takes_nothing_from_the_waiting_nodes(world, edit):
    """CHG-12."""
    declare(world, "old", more={"health": {"approveAfter": [1]}}, **edit)
    world.wait(100)
    assert world.statuses("old") == {"a": "complete", "b": "waiting"}
    declare(world, "new", **edit)
    world.delete_cr("old")
    world.run()
    assert (world.ran("uninstall"), list(world.crs)) == ("", ["new"])


def test_a_first_install_behind_a_failed_uninstall_is_stalled_and_its_way_out_works(world):
    """CHG-12, UNA-9."""
    world.outcomes["a:driver-1.0.0:uninstall"] = "fail"
    world.delete_cr("old")
    world.run()
    world.cr(packages={"fix": package()}, priority=10)
    world.wait(60)
    assert (world.ran("fix"), world.says("Stalled")) == ("", "Predecessor")
    assert "kubectl nodewright urgent" in world.reason("b").release
    world.order(**{"urgent-until": rfc3339(world.now + 3600)})
    world.wait(60)
    assert (world.status("b"), world.says("Stalled")) == ("complete", None)
