"""`node list|status|reset|ignore|unignore` (CLI-5), and what a reset writes (CHG-14, INT-9, CLI-7)."""

from typing import Any

import pytest

from nodewright.api import keys
from tests.unit.cli.plugin_world import World, entry, state_text

DONE = state_text(entry(run="r1"))


@pytest.fixture
def demo(world: World) -> World:
    """Three nodes of `demo`, one of another pool that has to do with nobody."""
    world.cr()
    world.node("gpu-0", nodeState_demo=DONE, status_demo="complete", version_demo="1.0.0")
    world.node(
        "gpu-1", nodeState_demo=state_text(entry(stage="apply", state="erroring", restarts=3)), status_demo="erroring"
    )
    world.node("gpu-2", status_demo="waiting")
    world.node("cpu-0", labels={"pool": "cpu"})
    return world


def test_list_shows_each_node_of_a_nodewright(demo: World) -> None:
    """CLI-5"""
    listed = demo.run("node list --nodewright demo")
    assert listed.columns == ["NODE", "STATUS", "PACKAGES", "RESTARTS", "CORDONED", "IGNORED"]
    assert [[cell.strip() for cell in row] for row in listed.rows] == [
        ["gpu-0", "complete", "1/1", "0", "false", "false"],
        ["gpu-1", "erroring", "0/1", "3", "false", "false"],
        ["gpu-2", "waiting", "0/1", "0", "false", "false"],
    ]
    assert demo.run("node list --nodewright demo -o name").out == "node/gpu-0\nnode/gpu-1\nnode/gpu-2\n"
    assert demo.run("node list --nodewright demo --no-headers").out.startswith("gpu-0")
    assert demo.run("node list").out == demo.run("node list --nodewright demo").out  # CLI-17


def test_status_tells_cordons_apart(demo: World) -> None:
    """CLI-5: CORDONED and RUNTIME-REQUIRED-CORDON"""
    demo.node("gpu-3", unschedulable=True, runtimeRequiredCordon="true", cordon_demo="true", status_demo="in_progress")
    shown = demo.run("node status gpu-0 gpu-3")
    assert shown.columns == ["NODE", "NODEWRIGHT", "STATUS", "PACKAGES", "CORDONED", "RUNTIME-REQUIRED-CORDON"]
    assert [[cell.strip() for cell in row] for row in shown.rows] == [
        ["gpu-0", "demo", "complete", "1/1", "false", "false"],
        ["gpu-3", "demo", "in_progress", "0/1", "true", "true"],
    ]
    (item,) = demo.run("node status gpu-3 -o json").json
    assert (item["cordoned"], item["runtimeRequiredCordon"], item["cordonedBy"]) == (True, True, ["demo"])


def test_status_marks_the_entry_of_a_package_that_left_the_spec(demo: World) -> None:
    """CLI-5: it would otherwise contradict `complete`."""
    state = state_text(entry(), entry(name="bad", stage="apply", state="erroring"))
    demo.node("gpu-3", nodeState_demo=state, status_demo="complete")
    stages = demo.run("node status gpu-3 -o wide").rows[0][-1].strip().split(",")
    assert sorted(stages) == ["bad:apply:erroring(removed)", "tuning:config:complete"]


@pytest.mark.parametrize("left", [{}, {"status_old": "in_progress"}], ids=["cleaned up", "finalizer removed by hand"])
def test_status_says_that_the_nodewright_of_remaining_state_is_deleted(demo: World, left: dict[str, Any]) -> None:
    """CLI-5, CHG-11: nothing will ever write a status for it."""
    demo.node("gpu-3", nodeState_demo=DONE, status_demo="complete", nodeState_old=DONE, **left)
    rows = [[cell.strip() for cell in row[1:3]] for row in demo.run("node status gpu-3").rows]
    assert rows == [["demo", "complete"], ["old", "deleted"]]
    items = demo.run("node status gpu-3 cpu-0 -o json").json
    assert {item["nodewright"]: item["nodewrightDeleted"] for item in items} == {
        "demo": False,
        "old": True,
        None: False,
    }


def test_nodes_are_meant_by_name_or_by_a_pattern_for_the_whole_name(demo: World) -> None:
    """CLI-5"""
    assert demo.run("node status gpu-[01] -o name").out == "node/gpu-0\nnode/gpu-1\n"
    nothing = demo.run("node status gpu")
    assert (nothing.code, '"gpu"' in nothing.err) == (1, True)
    assert demo.run("node status 'gpu-['").code == 2


@pytest.mark.parametrize(
    ("pattern", "found"), [("^gpu-", "gpu-0 gpu-1 gpu-2"), ("u-1$", "gpu-1"), ("^gpu-0$", "gpu-0"), ("^gpu$", "")]
)
def test_a_pattern_may_say_itself_where_a_name_begins_or_ends(demo: World, pattern: str, found: str) -> None:
    """CLI-5: `^gpu-` was told that no name matches it."""
    assert demo.run(f"node status '{pattern}' -o name").out.split() == [f"node/{name}" for name in found.split()]


def test_a_node_of_no_nodewright_is_shown_when_asked_for(demo: World) -> None:
    assert demo.run("node status cpu-0").rows[0][:2] == ["cpu-0", " <none>"]
    assert len(demo.run("node status").rows) == 3


def test_reset_removes_node_state_and_the_drains_clock_and_nothing_else(demo: World) -> None:
    """CHG-14, INT-9, RTR-2: the version stays, and the cordon where the NodeWright selects the node."""
    more: dict[str, Any] = {"nodeState_demo": DONE, "cordon_demo": "true", "version_demo": "1"}
    demo.node("gpu-3", unschedulable=True, nodeState_other=DONE, drainStart_demo="2026-01-01T00:00:00Z", **more)
    assert demo.run("node reset gpu-3 --nodewright demo -y").out == "node/gpu-3 reset\n"
    assert demo.keys_of("gpu-3") == {"nodeState_other": DONE, "cordon_demo": "true", "version_demo": "1"}
    assert demo.node_now("gpu-3")["spec"]["unschedulable"] is True


def test_reset_removes_the_cordon_annotation_where_nothing_reruns_and_never_uncordons(demo: World) -> None:
    """CLI-7"""
    demo.node("cpu-1", labels={"pool": "cpu"}, unschedulable=True, nodeState_demo=DONE, cordon_demo="true")
    asked = demo.run("node reset cpu-1 --nodewright demo", stdin="y\n")
    assert asked.code == 0
    assert "kubectl uncordon cpu-1" in asked.err
    assert demo.keys_of("cpu-1") == {}
    assert demo.node_now("cpu-1")["spec"]["unschedulable"] is True


@pytest.mark.parametrize("command", ["node reset cpu-1 --nodewright demo -y", "reset demo -y"])
def test_a_cordon_that_nobody_will_release_is_told_without_a_question_too(demo: World, command: str) -> None:
    """CLI-7, B89; one that another NodeWright owns too is not the user's to end."""
    mine: dict[str, Any] = {"unschedulable": True, "nodeState_demo": DONE, "cordon_demo": "true"}
    demo.node("cpu-1", labels={"pool": "cpu"}, **mine)
    demo.node("cpu-2", labels={"pool": "cpu"}, cordon_other="true", **mine)
    note = "node/cpu-1: the node stays cordoned and no NodeWright will uncordon it; run: kubectl uncordon cpu-1\n"
    assert note in demo.run(command).err
    assert "uncordon" not in demo.run("node reset cpu-2 --nodewright demo -y").err


def test_what_a_nodewright_that_is_gone_left_can_be_reset_and_a_mistyped_one_is_told(demo: World) -> None:
    demo.node("gpu-3", nodeState_gone=DONE, cordon_gone="true")
    assert demo.run("node reset gpu-3 --nodewright gone -y").code == 0
    assert demo.keys_of("gpu-3") == {}
    mistyped = demo.run("node reset gpu-0 --nodewright demmo -y")
    assert (mistyped.code, '"demmo" not found' in mistyped.err) == (1, True)


@pytest.mark.parametrize("command", ["node reset gpu-3 --nodewright gone -y", "reset gone -y"])
def test_a_status_alone_that_a_nodewright_left_is_cleaned_up_too(demo: World, command: str) -> None:
    """CLI-7, B88: no operator would do it, and `node status` would show it for ever; the version stays (RTR-2)."""
    label = {f"{keys.PREFIX}status_gone": "erroring"}
    demo.node("gpu-3", labels=label, status_gone="erroring", pick_gone="{}", version_gone="1")
    demo.node("gpu-4", labels=label)
    assert "node/gpu-3 reset\n" in demo.run(command).out
    assert demo.keys_of("gpu-3") == {"version_gone": "1"}
    assert not set(label) & set(demo.node_now("gpu-3")["metadata"]["labels"])
    assert demo.run("node reset gpu-4 --nodewright gone -y").code == (1 if command.startswith("reset") else 0)
    assert not set(label) & set(demo.node_now("gpu-4")["metadata"]["labels"])


def test_a_heartbeat_and_an_edit_meanwhile_are_not_overwritten(demo: World) -> None:
    """CON-11, CLI-7: what changed in that moment is read again, and only our keys go."""
    path = "/api/v1/nodes/gpu-0"
    newer = {keys.node_state_key("demo"): state_text(entry(state="in_progress")), "foreign": "1"}
    demo.before_patch.append(lambda: demo.merge(path, {"metadata": {"annotations": newer}}))
    assert demo.run("node reset gpu-0 --nodewright demo -y").code == 0
    assert len(demo.writes) == 2
    assert "nodeState_demo" not in demo.keys_of("gpu-0")
    assert demo.node_now("gpu-0")["metadata"]["annotations"]["foreign"] == "1"


def test_a_node_that_goes_away_meanwhile_fails_alone(demo: World) -> None:
    async def delete() -> None:
        from controller_runtime.testing.api_server import EmbeddedClient

        await EmbeddedClient(demo.server).request("DELETE", "/api/v1/nodes/gpu-0")

    demo.before_patch.append(delete)
    done = demo.run("node reset gpu-0 gpu-1 --nodewright demo -y")
    assert done.code == 1
    assert done.out == "node/gpu-1 reset\n"
    assert "node/gpu-0 is gone" in done.err


def test_ignore_and_unignore_set_and_remove_the_label(demo: World) -> None:
    """CLI-5, ROL-2: exactly true"""
    assert demo.run("node ignore gpu-[01]").out == "node/gpu-0 ignored\nnode/gpu-1 ignored\n"
    assert demo.node_now("gpu-0")["metadata"]["labels"][keys.IGNORE_LABEL] == "true"
    assert "already" in demo.run("node ignore gpu-0").err
    assert demo.run("node unignore gpu-.").out == "node/gpu-0 unignored\nnode/gpu-1 unignored\n"
    assert keys.IGNORE_LABEL not in demo.node_now("gpu-0")["metadata"]["labels"]


def test_a_label_of_another_value_is_made_true(demo: World) -> None:
    """ROL-2: any other value is not ignored."""
    demo.node("gpu-3", labels={keys.IGNORE_LABEL: "True"})
    assert demo.run("node ignore gpu-3").code == 0
    assert demo.node_now("gpu-3")["metadata"]["labels"][keys.IGNORE_LABEL] == "true"


def uninstalled(**body: Any) -> dict[str, Any]:
    return {"version": "1.0.0", "image": "ghcr.io/x/tuning", "uninstall": {"enabled": True, **body}}


@pytest.mark.parametrize("command", ["node reset gpu-3 --nodewright demo", "reset demo", "reset demo --package tuning"])
def test_a_reset_says_that_it_gives_up_an_uninstall(demo: World, command: str) -> None:
    """CLI-8, INT-15a: it said that all packages run again, and what was on the host stayed there"""
    demo.node("gpu-3", nodeState_demo=state_text(entry(stage="uninstall", state="in_progress")))
    (line,) = [each for each in demo.run(command).err.splitlines() if each.startswith("node/gpu-3")]
    assert "tuning|1.0.0 will count as uninstalled, and its uninstall stage is abandoned" in line
    assert "all packages run again" not in line
    assert "tuning runs again" not in line


def test_a_reset_in_a_deletion_lets_nothing_run_again(world: World) -> None:
    """CLI-8, CHG-12"""
    other = {"version": "1.0.0", "image": "ghcr.io/x/drivers"}
    world.cr(packages={"tuning": uninstalled(), "drivers": other})
    world.node("gpu-0", nodeState_demo=state_text(entry(), entry("drivers")))
    world.ask("DELETE", f"/apis/{keys.API_VERSION}/nodewrights/demo")
    told = world.run("node reset gpu-0 --nodewright demo").err.splitlines()[0]
    assert told == (
        "node/gpu-0: tuning|1.0.0 will count as uninstalled, but is not removed from the host; "
        "node state of demo is removed"
    )
    again = world.run("package rerun tuning --nodewright demo --node gpu-0").err
    assert "is not removed from the host" in again


def test_a_reset_tells_packages_that_run_again_from_those_that_do_not(world: World) -> None:
    """CLI-8"""
    world.cr(
        packages={"tuning": uninstalled(apply=True), "drivers": {"version": "1.0.0", "image": "ghcr.io/x/drivers"}}
    )
    world.node("gpu-0", nodeState_demo=state_text(entry(stage="uninstall", state="erroring"), entry("drivers")))
    told = world.run("node reset gpu-0 --nodewright demo").err.splitlines()[0]
    assert told.startswith("node/gpu-0: tuning|1.0.0 will count as uninstalled")
    assert told.endswith("; all other packages run again")


# --- what a script leaves empty, or passes on -------------------------------------------------------------------------


@pytest.mark.parametrize(
    "line",
    [
        "reset demo --package '' -y", "reset demo --package :1.0.0 -y", "reset demo --package tuning: -y",
        "node reset '' --nodewright demo -y", "node reset gpu-0 '' --nodewright demo -y", "node ignore ''",
        "node ignore ,", "package rerun tuning --nodewright demo --node '' -y",
        "update-state demo tuning 1.0.0 config complete --node '' -y",
    ],
)  # fmt: skip
def test_an_empty_word_is_wrong_usage_and_never_means_all(demo: World, line: str) -> None:
    """CLI-1, CLI-8: `--package "$PACKAGE"` with the variable unset reset every package on every node"""
    before = demo.state("gpu-0")
    refused = demo.run(line)
    assert (refused.code, refused.out) == (2, ""), refused.err
    assert '""' in refused.err or "--package" in refused.err
    assert (demo.writes, demo.state("gpu-0")) == ([], before)


def test_an_empty_name_of_a_nodewright_is_none(demo: World) -> None:
    """CLI-5"""
    assert demo.run("node status --nodewright ''").code == 1


@pytest.mark.parametrize("command", ["node status", "update-state demo tuning 1.0.0 config complete"])
def test_a_selector_that_is_none_is_wrong_usage(demo: World, command: str) -> None:
    """CLI-1"""
    told = demo.run(f"{command} -l 'rack in (7'")
    assert (told.code, told.out, '--selector "rack in (7"' in told.err, demo.writes) == (2, "", True, [])


def test_an_empty_selector_does_not_write_on_all_nodes(demo: World) -> None:
    """CLI-7"""
    told = demo.run("update-state demo tuning 1.0.0 apply complete -l ''")
    assert (told.code, demo.writes) == (2, [])


def test_names_are_understood_as_kubectl_and_o_name_print_them(demo: World) -> None:
    """CLI-1: kubectl get nodes -l rack=7 -o name | xargs kubectl nodewright node ignore"""
    names = demo.run("node list --nodewright nodewright.nodewright.nvidia.com/demo -o name").out.split()
    assert demo.run(f"node ignore {' '.join(names)}").out == "".join(f"{name} ignored\n" for name in names)
    assert (
        demo.run("pause nodewright.nodewright.nvidia.com/demo -y").out
        == "nodewright.nodewright.nvidia.com/demo paused\n"
    )
    assert demo.run("resume nw/demo").code == 0
    assert demo.run("explain nodewright/demo node/gpu-0").code == 0
    assert demo.run("node status node/gpu-0 --nodewright nodewright/demo -o name").out == "node/gpu-0\n"
    assert demo.run("dp reset nodewright/demo -y").code == 0
    assert demo.run("pause deployment/demo -y").code == 1
