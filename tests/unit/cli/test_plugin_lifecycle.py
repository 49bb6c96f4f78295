"""Pause, resume, disable, enable (CLI-4), and what holds for every write: asked for, dry, with
preconditions (CLI-8).
"""

import time

import pytest

from controller_runtime.transport import TransportError
from nodewright.api import keys
from nodewright.api.instants import parse_instant
from tests.unit.cli.plugin_world import World

CR = f"/apis/{keys.API_VERSION}/nodewrights/demo"


def annotations(world: World) -> dict[str, str]:
    return dict(world.cr_now()["metadata"].get("annotations", {}))


@pytest.mark.parametrize("group", ["", "lifecycle "])
def test_the_four_orders_set_and_remove_their_annotations(world: World, group: str) -> None:
    """CLI-4, CON-7a: the exact value true; under `lifecycle` too."""
    world.cr()
    for order, back, key in (("pause", "resume", keys.PAUSE), ("disable", "enable", keys.DISABLE)):
        done = world.run(f"{group}{order} demo -y")
        assert (done.code, done.out) == (0, f"nodewright.nodewright.nvidia.com/demo {order}d\n")
        assert annotations(world)[key] == "true"
        assert world.run(f"{group}{back} demo").code == 0
        assert key not in annotations(world)


def test_a_question_is_asked_and_no_is_an_answer(world: World) -> None:
    """CLI-8"""
    world.cr()
    declined = world.run("pause demo", stdin="n\n")
    assert declined.code == 1
    assert "Pause NodeWright demo? [y/N]" in declined.err
    assert "NodeWrights that run after it on the same nodes wait" in declined.err
    silent = world.run("pause demo")
    assert (silent.code, "-y" in silent.err) == (1, True)
    assert world.writes == []
    assert world.run("pause demo", stdin="y\n").code == 0
    assert annotations(world)[keys.PAUSE] == "true"


@pytest.mark.parametrize("flag", ["--dry-run", "--dry-run=client", "--dry-run=server"])
def test_a_dry_run_says_what_it_would_do_and_writes_nothing(world: World, flag: str) -> None:
    """CLI-8"""
    world.cr()
    done = world.run(f"pause {flag} demo")
    assert done.code == 0
    assert "dry run" in done.out
    assert annotations(world) == {}
    assert len(world.writes) == ("server" in flag)


def test_what_is_so_already_is_said_and_not_written(world: World) -> None:
    world.cr()
    world.run("pause demo -y")
    again = world.run("pause demo")
    assert (again.code, "already" in again.err, again.out) == (0, True, "")
    assert world.run("pause demo -o json").out == "[]\n", "a list for programs, as ever"
    assert len(world.writes) == 1
    assert world.run("enable demo").err == "NodeWright demo is already not disabled\n"


def test_a_nodewright_that_is_not_there_is_named(world: World) -> None:
    """CLI-1: one sentence with the object and the way out, exit code 1"""
    missing = world.run("pause demmo -y")
    assert missing.code == 1
    assert missing.err == 'error: NodeWright "demmo" not found; list them with "kubectl get nodewrights"\n'


@pytest.mark.parametrize("line", ["pause .. -y", "explain .", "package status a --nodewright ..", "dp reset .. -y"])
def test_what_can_name_no_object_is_not_found(world: World, line: str) -> None:
    """CLI-1: no traceback"""
    missing = world.run(line)
    assert (missing.code, missing.out) == (1, "")
    assert missing.err.startswith("error: ")
    assert missing.err.count("\n") == 1


def test_what_somebody_else_writes_meanwhile_is_kept(world: World) -> None:
    """CLI-7, CON-11: a precondition on what was read; the annotations were empty when the patch was made."""
    world.cr()
    world.before_patch.append(lambda: world.merge(CR, {"metadata": {"annotations": {"other": "1"}}}))
    assert world.run("pause demo -y").code == 0
    assert annotations(world) == {"other": "1", keys.PAUSE: "true"}
    assert len(world.writes) == 2


def test_global_flags_stand_before_the_command_or_after_it(world: World) -> None:
    """CLI-1"""
    world.cr()
    for line in (
        "-o json pause demo --dry-run",
        "pause -o json demo --dry-run",
        "lifecycle -ojson pause --dry-run demo",
        "pause demo -o=json --dry-run -n=nodewright -v=6",
        "-o=json lifecycle pause demo --dry-run",
    ):
        (item,) = world.run(line).json
        assert (item["name"], item["action"], item["dryRun"]) == ("demo", "paused", True)
        assert {"op": "add", "path": "/metadata/annotations", "value": {keys.PAUSE: "true"}} in item["patch"]
    assert world.run("pause -o name demo -y").out == "nodewright.nodewright.nvidia.com/demo\n"


@pytest.mark.parametrize(
    "line", ["pause", "pause demo -o xml", "pause demo --dry-run=maybe", "pase demo", "pause demo more"]
)
def test_wrong_usage_is_exit_code_2(world: World, line: str) -> None:
    """CLI-1"""
    wrong = world.run(line)
    assert wrong.code == 2
    assert "Traceback" not in wrong.err


@pytest.mark.parametrize(
    ("sent", "said"),
    [(None, "the write may have been applied"), (False, "cannot reach the cluster")],
)
def test_a_write_whose_answer_is_lost_is_told_as_open(world: World, sent: bool | None, said: str) -> None:
    """CLI-1: `cannot reach the cluster` read as if nothing had been written."""
    world.cr()

    async def lose() -> None:
        raise TransportError("Server disconnected", sent=sent)

    world.before_patch.append(lose)
    told = world.run("pause demo -y")
    assert (told.code, told.out) == (1, "")
    assert said in told.err


def paused(world):
    items = world.ask("GET", CR.removesuffix("/demo"))["items"]
    return [each["metadata"]["name"] for each in items if keys.PAUSE in each["metadata"].get("annotations", {})]


def test_resume_all_ends_only_the_pauses_of_pause_all(world):
    """CLI-25"""
    for name in ("after", "before", "demo"):
        world.cr(name)
    world.run("pause before -y")
    assert (world.run("pause --all", stdin="n\n").code, paused(world)) == (1, ["before"])
    assert [each["name"] for each in world.run("pause --all -y -o json").json] == ["after", "demo"]
    assert world.run("pause --all -y -o json").json == []
    world.run("pause after -y")
    done = world.run("resume --all")
    assert (done.code, paused(world), annotations(world)) == (0, ["after", "before"], {})
    assert "kubectl nodewright resume before" in done.err


@pytest.mark.parametrize("command", ["pause", "resume"])
def test_a_pause_by_name_during_a_command_for_all_stays(world, command):
    """CLI-25"""
    world.cr()
    own = {"metadata": {"annotations": {keys.PAUSE: "true", f"{keys.PREFIX}paused-with-all": None}}}
    for each in ("pause", "resume"):
        world.before_patch += [lambda: world.merge(CR, own)] * (each == command)
        world.run(f"{each} --all -y")
    assert paused(world) == ["demo"]


@pytest.mark.parametrize(
    "line",
    [
        *("pause", "resume", "pause demo --all", "resume demo --all", "urgent demo"),
        *(f"urgent demo --for {each}" for each in ("0s", "-1h", "2", "soon", "9" * 30 + "h", "2h --cancel")),
    ],
)
def test_an_unclear_order_is_a_usage_error(world, line):
    """CLI-25, CLI-26"""
    world.cr()
    assert (world.run(f"{line} -y").code, world.writes) == (2, [])


def test_urgent_sets_the_time_and_names_what_it_does_not_lift(world):
    """CLI-26"""
    world.cr()
    world.node("a")
    assert world.run("urgent demo --for 2h").err == ""
    assert parse_instant(annotations(world)[keys.URGENT_UNTIL]) == pytest.approx(time.time() + 7200, abs=60)
    assert (world.run("urgent demo --cancel").code, annotations(world)) == (0, {})
    world.cr("driver", priority=1)
    world.run("pause demo -y")
    warnings = world.run("urgent demo --for 2h").err
    assert ("resume demo" in warnings, "driver runs first, and can hold a" in warnings) == (True, True)
