"""Input is checked, reported as not checked, or rejected with its limit (CLI-9, CLI-9a)."""

import json

import pytest

from tests.unit.cli.plugin_world import NAMESPACE
from tests.unit.operator.reviewing import cr, package

VALID = json.dumps(cr({"packages": {"tuning": package()}}))


@pytest.mark.parametrize(
    "command", ["lint", "simulate", "plan -f", "simulate - --nodes-from", "simulate - --pods-from"]
)
def test_a_huge_file_is_rejected_with_the_limit(world, tmp_path, command):
    with (tmp_path / "huge").open("wb") as file:
        file.truncate(3 * 1024**3)
    done = world.run(f"{command} {file.name}", stdin=VALID)
    assert (done.code, "larger than the limit of" in done.out + done.err) == (1, True)


def test_an_endless_stream_is_rejected(world):
    assert "limit of 32 MiB" in world.run("lint /dev/zero").out


@pytest.mark.parametrize("command", ["simulate", "plan -f", "diff -f"])
def test_too_many_nodewrights_are_rejected(world, command):
    done = world.run(f"{command} -", stdin="".join(json.dumps(cr({}, name=f"n{n}")) for n in range(5000)))
    assert (done.code, "limit of 200 NodeWrights" in done.err) == (1, True)


@pytest.mark.parametrize("command", ["lint", "simulate --nodes 1", "plan -f"])
def test_a_file_without_objects_among_others_is_named(world, tmp_path, command):
    world.namespace(NAMESPACE)
    (folder := tmp_path / "manifests").mkdir()
    (folder / "a.yaml").write_text(VALID)
    (folder / "b.yaml").write_text("# nothing\n---\n")
    done = world.run(f"{command} {folder}")
    assert (done.code, "b.yaml" in done.out + done.err) == (0, True)


@pytest.mark.parametrize(("version", "code"), [("1.2", 1), ("1.2.0", 0)])
def test_a_skyhook_is_checked_like_its_mirror(world, version, code):
    legacy = {"apiVersion": "skyhook.nvidia.com/v1alpha1", "kind": "Skyhook"}
    spec = {"pause": True, "packages": {"dumps": package(version, name="dumps")}}
    done = world.run("lint -", stdin=json.dumps(cr(spec) | legacy))
    assert (done.code, "legacy kind" in done.out) == (code, True)


def test_lint_counts_the_objects_that_it_skips(world):
    assert "Not checked: 1 object" in world.run("lint -", stdin='{"apiVersion": "v1", "kind": "Pod"}').err
