"""How packages are taken off nodes while their NodeWright stays (CHG-7 to CHG-10)."""

from typing import Any

import msgspec
import pytest

from nodewright.api import keys
from nodewright.model.node_plan import JobCreate
from nodewright.model.node_state import Stage, State
from tests.unit.engine.following import NOOP, cordoned, service, started, until
from tests.unit.engine.world import CR_NAME, World, package, replace

ON: dict[str, Any] = {"uninstall": {"enabled": True}}
OFF: dict[str, Any] = {"uninstall": {"enabled": True, "apply": True}}


def skipped(world: World) -> tuple[str, str] | None:
    """Status and message of `PackageSkipped`."""
    found = world.condition("PackageSkipped")
    return (found["status"], found["message"]) if found else None


def test_the_interrupt_of_an_uninstall_is_shared_and_its_entries_go() -> None:
    """INT-12a, CHG-7, CHG-8."""
    world = World("n1")
    uninstall: dict[str, Any] = {"uninstall": {"enabled": True}}
    packages = {"aa": package(**service("a"), **uninstall), "bb": package(**service("b"), **uninstall)}
    world.cr(packages=packages)
    world.run()
    world.started.clear()
    for each in packages.values():
        each["uninstall"] = {"enabled": True, "apply": True}
    world.cr(packages=packages)
    world.run()
    assert sorted(started(world)[:2]) == ["aa:uninstall", "bb:uninstall"]
    assert started(world)[2:] == ["aa:uninstall-interrupt"]
    assert world.state("n1") == {}
    assert (world.status("n1"), cordoned(world)) == ("complete", (False, False))


def test_a_cancelled_uninstall_installs_again() -> None:
    """CHG-9."""
    world = World("n1")
    world.cr(packages={"aa": package(uninstall={"enabled": True})})
    world.run()
    world.cr(packages={"aa": package(uninstall={"enabled": True, "apply": True})})
    until(world, "n1:aa-1.0.0:uninstall")
    world.cr(packages={"aa": package(uninstall={"enabled": True})})
    world.run()
    assert world.stages("n1") == {"aa|1.0.0": "config/complete"}


def test_a_cancel_that_came_with_an_impossible_version_leaves_node_state_readable() -> None:
    """CHG-9, LIF-4: `aa|v2` was written, and read as malformed."""
    world = World("n1")
    world.cr(packages={"aa": package(uninstall={"enabled": True})})
    world.run()
    world.cr(packages={"aa": package(uninstall={"enabled": True, "apply": True})})
    until(world, "n1:aa-1.0.0:uninstall")
    world.cr(packages={"aa": package("v2", **NOOP, uninstall={"enabled": True})})
    world.run()
    assert world.stages("n1") == {"aa|1.0.0": "apply/in_progress"}
    world.started.clear()
    world.cr(packages={"aa": package(**NOOP, uninstall={"enabled": True})})
    world.run()
    assert started(world) == ["aa:apply", "aa:config", "aa:interrupt", "aa:post-interrupt"]


@pytest.mark.parametrize("way", ["asked for again", "deleted"])
def test_what_waits_to_be_installed_again_after_a_cancel_is_still_uninstalled(way: str) -> None:
    """CHG-7, CHG-9, CHG-11: nothing was taken off the node that waited for its turn, so the package must not read
    uninstalled.
    """
    world = World("n1", "n2")
    on, off = ({"aa": package(uninstall={"enabled": True, "apply": apply})} for apply in (False, True))
    world.cr(packages=on, interruptionBudget={"count": 1})
    world.run()
    world.outcomes = {"n1:aa-1.0.0:uninstall": "hang"}
    world.cr(packages=off, interruptionBudget={"count": 1})
    world.run()
    world.order(pause="true")
    world.cr(packages=on, interruptionBudget={"count": 1})
    world.settle()
    assert [world.stages(node) for node in ("n1", "n2")] == [
        {"aa|1.0.0": "apply/in_progress"},
        {"aa|1.0.0": "config/complete"},
    ]
    world.started.clear()
    if way == "deleted":
        world.delete_cr()
    else:
        world.cr(packages=off, interruptionBudget={"count": 1})
    world.order(pause=None)
    world.outcomes = {}
    world.run()
    assert [what for what, _ in world.started] == ["n1:aa-1.0.0:uninstall", "n2:aa-1.0.0:uninstall"]


def test_an_uninstall_whose_package_left_the_spec_keeps_no_configmap() -> None:
    """CHG-5, LIF-10: it does not go on, so it needs none."""
    world = World("n1")
    world.cr(packages={"aa": package(configMap={"a": "1"}, **ON), "bb": package()})
    world.run()
    world.cr(packages={"aa": package(configMap={"a": "1"}, **OFF), "bb": package()})
    until(world, "n1:aa-1.0.0:uninstall")
    world.cr(packages={"bb": package()})
    world.run()
    assert world.stages("n1")["aa|1.0.0"].startswith("uninstall/")
    assert "tuning-aa-1.0.0" not in world.configmaps


def test_what_was_never_installed_is_not_uninstalled() -> None:
    """CHG-7: under somebody else's cordon the node has an entry before its first stage."""
    world = World("n1")
    world.change_node("n1", unschedulable=True)
    world.add_pod("n1", "busy", owner="")
    packages = {"aa": package(interrupt={"type": "noop"}, uninstall={"enabled": True})}
    world.cr(packages=packages, drainConfig={"force": False})
    world.run()
    assert world.stages("n1") == {"aa|1.0.0": "apply/in_progress"}
    world.delete_cr()
    world.run()
    assert (world.crs, world.started) == ({}, [])


def test_dependents_are_uninstalled_first_and_what_waits_for_an_uninstalled_one_is_blocked() -> None:
    """CHG-7, CHG-8, ROL-23."""
    world = World("n1")
    off: dict[str, Any] = {"uninstall": {"enabled": True, "apply": True}}
    on: dict[str, Any] = {"uninstall": {"enabled": True}}
    world.cr(packages={"aa": package(**on), "bb": package(dependsOn={"aa": "1.0.0"}, **on)})
    world.run()
    world.started.clear()
    world.cr(packages={"aa": package(**off), "bb": package(dependsOn={"aa": "1.0.0"}, **off)})
    world.run()
    assert started(world) == ["bb:uninstall", "aa:uninstall"]
    world.cr(packages={"aa": package(**off), "bb": package(dependsOn={"aa": "1.0.0"})})
    world.run()
    assert world.status("n1") == "blocked"
    assert world.condition("Blocked")["reason"] == "DependencyUninstalled"  # type: ignore[index]


def test_every_dependent_of_what_is_away_is_named() -> None:
    """CHG-8: two of them on one node too."""
    world = World("n1")
    after: dict[str, Any] = {"dependsOn": {"aa": "1.0.0"}}
    world.cr(packages={"aa": package(**OFF), "bb": package(**after), "cc": package(**after)})
    world.run()
    blocked = world.condition("Blocked")
    assert blocked is not None
    assert blocked["message"] == (
        "node n1: package bb depends on aa:1.0.0, which is uninstalled; package cc depends on "
        "aa:1.0.0, which is uninstalled"
    )


@pytest.mark.parametrize("end", ["hang", "fail"])
def test_a_dependent_that_has_begun_says_too_that_what_it_needs_is_away(end: str) -> None:
    """CHG-8, B64: whoever reruns one that failed has to know; nothing is said any more once it is complete."""
    world = World("n1")
    world.outcomes = {"n1:bb-1.0.0:apply": end, "n1:aa-1.0.0:uninstall": "hang"}
    after: dict[str, Any] = {"bb": package(dependsOn={"aa": "1.0.0"})}
    world.cr(packages={"aa": package(uninstall={"enabled": True}), **after})
    world.run()
    assert world.condition("Blocked") is None
    world.cr(packages={"aa": package(**OFF), **after})
    for how in ("is being uninstalled", "is uninstalled"):
        world.run()
        blocked = world.condition("Blocked")
        assert blocked is not None
        assert (blocked["status"], blocked["reason"]) == ("True", "DependencyUninstalled")
        assert blocked["message"] == f"node n1: package bb depends on aa:1.0.0, which {how}"
        world.outcomes.pop("n1:aa-1.0.0:uninstall", None)
    if end == "hang":
        world.outcomes = {}
        world.run()
        assert (world.status("n1"), world.condition("Blocked")["status"]) == ("complete", "False")  # type: ignore[index]


@pytest.mark.parametrize("failed", [False, True])
def test_a_reset_during_the_interrupt_of_an_uninstall_gives_it_up(failed: bool) -> None:
    """INT-15a, JOB-8: an entry that is away reads as uninstalled; the interrupt's Job goes, also one that failed for
    good.
    """
    world = World("n1")
    uninstall: dict[str, Any] = {"uninstall": {"enabled": True}}
    world.cr(packages={"aa": package(**NOOP, **uninstall)})
    world.run()
    world.cr(packages={"aa": package(**NOOP, uninstall={"enabled": True, "apply": True})})
    until(world, "n1:aa-1.0.0:uninstall-interrupt")
    if failed:
        world.interrupt_attempt("n1:aa-1.0.0:uninstall-interrupt", 3)
        world.run()
        assert world.status("n1") == "erroring"
    world.set_state("n1", {})
    world.run()
    assert "n1:aa-1.0.0:uninstall-interrupt" not in map(world.describe, world.jobs.values())
    assert started(world).count("aa:uninstall-interrupt") == 1
    assert (world.running(), world.state("n1"), world.status("n1")) == ([], {}, "complete")
    assert cordoned(world) == (False, False)


def test_what_is_to_be_uninstalled_and_was_nowhere_is_named() -> None:
    """CHG-10: until it is installed after all."""
    world = World("n1")
    world.cr(packages={"aa": package(), "bb": package(**OFF)})
    world.run()
    status, message = skipped(world) or ("", "")
    assert status == "True"
    assert "bb" in message
    assert "aa" not in message
    assert (world.status("n1"), started(world)) == ("complete", ["aa:apply", "aa:config"])
    world.cr(packages={"aa": package(), "bb": package(**ON)})
    world.run()
    assert (skipped(world) or ("",))[0] == "False"
    assert world.stages("n1") == {"aa|1.0.0": "config/complete", "bb|1.0.0": "config/complete"}


def test_what_was_uninstalled_is_not_taken_for_one_that_never_was() -> None:
    """CHG-10, CHG-8: while apply stays true it stays away."""
    world = World("n1")
    world.cr(packages={"aa": package(**ON)})
    world.run()
    world.cr(packages={"aa": package(**OFF)})
    world.run()
    world.restart()
    world.run()
    assert world.state("n1") == {}
    assert (skipped(world) or ("False",))[0] == "False"
    world.cr(packages={"aa": package(**OFF)}, priority=100)
    world.run()
    assert (skipped(world) or ("False",))[0] == "False", "also once the spec changes"


def test_what_was_uninstalled_is_not_named_beside_one_that_never_was() -> None:
    """CHG-10."""
    world = World("n1")
    world.cr(packages={"aa": package(**ON)})
    world.run()
    world.cr(packages={"aa": package(**OFF), "bb": package(**OFF)})
    world.run()
    status, message = skipped(world) or ("", "")
    assert (world.state("n1"), status) == ({}, "True")
    assert (
        message == "marked for uninstall, but not installed on any node: bb; to install, set uninstall.apply to false"
    )


@pytest.mark.parametrize("failing", [False, True])
@pytest.mark.parametrize("edit", [{"interruptionBudget": {"count": 1}}, {"serial": True}])
def test_an_edit_does_not_make_an_uninstalled_package_one_that_never_was(edit: dict[str, Any], failing: bool) -> None:
    """CHG-10: beside one that is named rightly, whatever else is edited later, and though no node is complete."""
    world = World("n1")
    world.outcomes = {"n1:cc-1.0.0:apply": "fail"} if failing else {}
    world.cr(packages={"aa": package(**ON), "cc": package()})
    world.run()
    world.cr(packages={"aa": package(**OFF), "bb": package(**OFF), "cc": package()})
    for fields in ({}, edit):
        for name in () if failing else tuple(world.jobs):
            world.drop(name)  # their TTL is over
        world.cr(packages={"aa": package(**OFF), "bb": package(**OFF), "cc": package()}, **fields)
        world.run()
        world.restart()
        world.run()
        assert "aa|1.0.0" not in world.state("n1")
        assert skipped(world) == (
            "True",
            "marked for uninstall, but not installed on any node: bb; to install, set uninstall.apply to false",
        )


def test_an_edit_cannot_strand_the_interrupt_of_an_uninstall() -> None:
    """CHG-8: the interrupt to run is kept in the entry."""
    world = World("n1")
    world.cr(packages={"aa": package(**service("a"), **ON)})
    world.run()
    world.cr(packages={"aa": package(**service("a"), **OFF)})
    until(world, "n1:aa-1.0.0:uninstall-interrupt")
    world.cr(packages={"aa": package(**OFF)})
    world.run()
    assert started(world).count("aa:uninstall-interrupt") == 1
    assert (world.state("n1"), world.status("n1"), cordoned(world)) == ({}, "complete", (False, False))


@pytest.mark.parametrize(("stage", "ends"), [("uninstall", False), ("uninstall-interrupt", True)])
def test_a_cancelled_uninstall_is_given_up_and_its_interrupt_is_not(stage: str, ends: bool) -> None:
    """CHG-9."""
    world = World("n1")
    world.cr(packages={"aa": package(**NOOP, **ON)})
    world.run()
    world.cr(packages={"aa": package(**NOOP, **OFF)})
    until(world, f"n1:aa-1.0.0:{stage}")
    world.cr(packages={"aa": package(**NOOP, **ON)})
    world.settle()
    assert bool(world.job(f"n1:aa-1.0.0:{stage}").metadata.deletion_timestamp) is not ends
    world.run()
    assert world.stages("n1") == {"aa|1.0.0": "post-interrupt/complete"}
    assert started(world).count(f"aa:{stage}") == 1
    assert cordoned(world) == (False, False)


@pytest.mark.parametrize(("old", "keys_mounted"), [({"a": "1"}, ["a"]), ({}, [])])
def test_the_uninstall_of_an_older_version_mounts_what_that_version_had(
    old: dict[str, str], keys_mounted: list[str]
) -> None:
    """CHG-7: version, configMap and `apply` are changed at once; a key that its ConfigMap lacks would hold the pod for
    ever.
    """
    world = World("n1")
    world.cr(packages={"aa": package(configMap=old, uninstall={"enabled": True})})
    world.run()
    world.cr(
        packages={"aa": package(version="2.0.0", configMap={"b": "2"}, uninstall={"enabled": True, "apply": True})}
    )
    bodies: list[Any] = []
    for _ in range(5):
        plan = world.plan()
        bodies += [step.body for node in plan.nodes for step in node.steps() if isinstance(step, JobCreate)]
        world.apply(CR_NAME, plan)
        world.now += 1
    assert [_mounted(body) for body in bodies] == [keys_mounted]
    assert bodies[0]["metadata"]["labels"][keys.LABEL_STAGE] == "uninstall"


def _mounted(body: Any) -> list[str]:
    step = body["spec"]["template"]["spec"]["initContainers"][1]
    return [mount["subPath"] for mount in step["volumeMounts"] if "subPath" in mount]


@pytest.mark.parametrize("restarted", [False, True])
def test_a_cancelled_uninstall_leaves_nodes_alone_on_which_it_never_started(restarted: bool) -> None:
    """CHG-9: they go on as they were, and do not reboot."""
    world = World("n1", "n2", "n3")
    on, off = ({"aa": package(**NOOP, uninstall={"enabled": True, "apply": apply})} for apply in (False, True))
    world.cr(packages=on, interruptionBudget={"count": 1})
    world.run()
    before = {name: world.state(name) for name in world.nodes}
    world.outcomes = {"n1:aa-1.0.0:uninstall": "hang"}
    world.cr(packages=off, interruptionBudget={"count": 1})
    world.run()
    assert {name: world.stages(name)["aa|1.0.0"] for name in world.nodes} == dict.fromkeys(
        before, "uninstall/in_progress"
    )
    world.started.clear()
    if restarted:
        world.restart()
    world.cr(packages=on, interruptionBudget={"count": 1})
    world.run()
    assert {what.partition(":")[0] for what, _ in world.started} == {"n1"}
    assert {name: world.state(name) for name in ("n2", "n3")} == {name: before[name] for name in ("n2", "n3")}
    assert set(world.statuses().values()) == {"complete"}


def test_a_stage_that_failed_is_not_complete_after_a_cancelled_uninstall() -> None:
    """CHG-9: nor does it run again by itself (JOB-6)."""
    world = World("n1")
    world.outcomes = {"n1:aa-1.0.0:config": "fail"}
    world.cr(packages={"aa": package(**ON)})
    world.run()
    world.order(pause="true")
    world.cr(packages={"aa": package(**OFF)})
    world.run()
    assert world.stages("n1") == {"aa|1.0.0": "uninstall/in_progress"}
    world.started.clear()
    world.cr(packages={"aa": package(**ON)})
    world.order(pause=None)
    world.run()
    assert (world.stages("n1"), world.status("n1"), world.started) == ({"aa|1.0.0": "config/erroring"}, "erroring", [])


def test_a_version_that_was_raised_meanwhile_is_an_upgrade_after_a_cancelled_uninstall() -> None:
    """CHG-6, CHG-7, CHG-9: the old one is still on the host."""
    world = World("n1", "n2")
    world.cr(packages={"aa": package(**ON)})
    world.run()
    world.outcomes = {"n1:aa-1.0.0:uninstall": "hang"}
    world.cr(packages={"aa": package(**OFF)}, interruptionBudget={"count": 1})
    world.run()
    world.started.clear()
    world.cr(packages={"aa": package("2.0.0", **ON)}, interruptionBudget={"count": 1})
    world.run()
    assert [what for what, _ in world.started if what.startswith("n2")] == ["n2:aa-2.0.0:upgrade", "n2:aa-2.0.0:config"]
    assert set(world.statuses().values()) == {"complete"}


def test_a_version_that_is_raised_while_a_package_waits_to_be_installed_again_is_an_upgrade() -> None:
    """CHG-6, CHG-9: the uninstall was cancelled in the middle, so the old version may be on the host."""
    world = World("n1")
    world.cr(packages={"aa": package(**ON)})
    world.run()
    world.cr(packages={"aa": package(**OFF)})
    until(world, "n1:aa-1.0.0:uninstall")
    world.cr(packages={"aa": package(**ON)})
    world.order(pause="true")
    world.run()
    assert world.stages("n1") == {"aa|1.0.0": "apply/in_progress"}
    world.started.clear()
    world.cr(packages={"aa": package("2.0.0", **ON)})
    world.order(pause=None)
    world.run()
    assert started(world) == ["aa:apply", "aa:upgrade", "aa:config"]  # SAF-6: it may be half uninstalled
    assert world.stages("n1") == {"aa|2.0.0": "config/complete"}


def test_a_drained_node_is_given_back_when_the_uninstall_is_cancelled_before_it_starts() -> None:
    """CHG-9, INT-16."""
    world = World("n1")
    world.cr(packages={"aa": package(**NOOP, **ON)})
    world.run()
    world.add_pod("n1", "web")
    world.slow_pods.add("default/web")
    world.cr(packages={"aa": package(**NOOP, **OFF)})
    world.run()
    assert cordoned(world) == (True, True)
    world.started.clear()
    world.cr(packages={"aa": package(**NOOP, **ON)})
    world.run()
    assert (world.started, cordoned(world), world.status("n1")) == ([], (False, False), "complete")


def test_what_a_cancelled_uninstall_returns_to_may_be_anything() -> None:
    """CHG-9, LIF-4b: others may write it; what cannot be read is installed again."""
    world = World("n1")
    world.cr(packages={"aa": package(**ON)})
    world.run()
    entry = replace(world.state("n1")["aa|1.0.0"], stage=Stage.UNINSTALL, state=State.IN_PROGRESS, run="")
    for text in (b'"x"', b"[]", b'{"stage":7}', b'{"stage":"uninstall","state":"complete"}', b"{}"):
        world.set_state("n1", {entry.key: replace(entry, before_uninstall=msgspec.Raw(text))})
        world.started.clear()
        world.run()
        assert (started(world), world.stages("n1")) == (["aa:apply", "aa:config"], {"aa|1.0.0": "config/complete"})


def test_a_failed_uninstall_is_told_with_what_runs_it_again() -> None:
    """ROL-22a, INT-15a: a rerun of the package would give it up, and the node read complete."""
    world = World("n1")
    world.cr(packages={"kernel": package(uninstall={"enabled": True})})
    world.run()
    world.cr(packages={"kernel": package(uninstall={"enabled": True, "apply": True})})
    world.outcomes["n1:kernel-1.0.0:uninstall"] = "fail"
    world.run()
    message = world.condition("Stalled")["message"]  # type: ignore[index]
    assert message == "uninstalls of package kernel failed permanently on node n1; delete the failed Jobs"


def test_an_uninstalls_interrupt_that_failed_has_failed_for_all_who_share_it() -> None:
    """INT-12a, ROL-10: the other package waits for nothing that will come, so the batch ends; the node keeps its place
    (SAF-1).
    """
    world = World("n1", "n2")
    on, off = ({name: package(**NOOP, **way) for name in ("aa", "bb")} for way in (ON, OFF))
    world.cr(packages=on, interruptionBudget={"count": 1})
    world.run()
    world.cr(packages=off, interruptionBudget={"count": 1})
    until(world, "n1:aa-1.0.0:uninstall-interrupt")
    world.interrupt_attempt("n1:aa-1.0.0:uninstall-interrupt", 3)
    world.run()
    assert world.stages("n1") == {
        "aa|1.0.0": "uninstall-interrupt/erroring",
        "bb|1.0.0": "uninstall-interrupt/skipped",
    }
    assert (world.statuses(), world.batch()["evaluated"]) == ({"n1": "erroring", "n2": "waiting"}, True)
    world.drop(world.job("n1:aa-1.0.0:uninstall-interrupt").metadata.name)
    world.run()
    assert (world.stages("n1"), world.status("n1")) == ({}, "complete")


def test_a_failed_interrupt_that_uninstalls_share_is_told_as_theirs_while_its_job_ends() -> None:
    """ROL-22a, ROL-23, INT-15a, JOB-6: a rerun would give the uninstalls up; and what has failed does not run."""
    world = World("n1")
    reboot: dict[str, Any] = {"interrupt": {"type": "reboot"}}
    on, off = ({"aa": package(**NOOP, **way), "bb": package(**reboot, **way)} for way in (ON, OFF))
    world.cr(packages=on)
    world.run()
    world.cr(packages=off)
    until(world, "n1:bb-1.0.0:uninstall-interrupt")
    assert world.condition("ApplyPackage")["status"] == "True"  # type: ignore[index]
    world.fail_target(world.job("n1:bb-1.0.0:uninstall-interrupt").metadata.name, "DeadlineExceeded")
    world.settle()
    message = world.condition("Stalled")["message"]  # type: ignore[index]
    assert message == "uninstalls of packages aa, bb failed permanently on node n1; delete the failed Jobs"
    assert world.condition("ApplyPackage")["status"] == "False"  # type: ignore[index]
