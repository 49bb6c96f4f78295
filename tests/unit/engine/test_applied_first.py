"""`apply` has succeeded wherever a package reads complete (SAF-6), and an older version keeps its image (SAF-10)."""

import json

import pytest

from nodewright.api import keys
from tests.unit.engine.world import World, package


def ran(world, node="n1"):
    return [what.partition(":kernel-")[2] for what, _ in world.started if what.startswith(node)]


def failed_at(*stages):
    world = World("n1")
    world.outcomes |= {f"n1:kernel-{stage}": "fail" for stage in stages}
    return world


def roll(world, *versions):
    for version in versions:
        world.cr(packages={"kernel": package(version)})
        world.run()


@pytest.mark.parametrize(
    ("failing", "versions", "last"),
    [
        (["1.0.0:apply"], ["1.0.0", "2.0.0"], ["apply", "upgrade", "config"]),
        (["1.0.0:apply", "2.0.0:apply"], ["1.0.0", "2.0.0", "3.0.0"], ["apply", "upgrade", "config"]),
        (["1.0.0:apply", "2.0.0:upgrade"], ["1.0.0", "2.0.0", "3.0.0"], ["upgrade", "config"]),
        (["1.0.0:config"], ["1.0.0", "2.0.0"], ["upgrade", "config"]),
        (["1.0.0:apply"], ["2.0.0", "1.0.0", "3.0.0"], ["upgrade", "config"]),
        (["2.0.0:apply"], ["2.0.0", "1.0.0"], ["apply", "config"]),
    ],
)
def test_a_higher_version_runs_apply_first_only_where_none_has_succeeded(failing, versions, last):
    """SAF-6."""
    world = failed_at(*failing)
    roll(world, *versions)
    version = versions[-1]
    assert [each for each in ran(world) if each.startswith(version)] == [f"{version}:{stage}" for stage in last]
    assert world.stages("n1")[f"kernel|{version}"] == "config/complete"
    assert not world.state("n1")[f"kernel|{version}"].upgrade_pending


def test_a_package_whose_apply_keeps_failing_is_never_complete():
    """SAF-6."""
    world = failed_at("1.0.0:apply", "2.0.0:apply")
    roll(world, "1.0.0", "2.0.0")
    assert (world.status("n1"), ran(world)) == ("erroring", ["1.0.0:apply", "2.0.0:apply"])


@pytest.mark.parametrize("writes", [1, 2, 3])
def test_a_crash_after_any_write_neither_skips_nor_repeats_the_upgrade(writes):
    """SAF-6, LIF-2."""
    world = failed_at("1.0.0:apply")
    roll(world, "1.0.0")
    world.cr(packages={"kernel": package("2.0.0")})
    for _ in range(40):
        world.step(writes=writes)
        world.restart()
        world.turn()
    assert ran(world)[1:] == ["2.0.0:apply", "2.0.0:upgrade", "2.0.0:config"]
    assert world.stages("n1") == {"kernel|2.0.0": "config/complete"}


@pytest.mark.parametrize(
    ("digest", "image"), [("sha256:" + "a" * 64, "old/pkg@sha256:" + "a" * 64), (None, "old/pkg:1.0.0")]
)
def test_an_older_version_is_uninstalled_from_the_image_it_was_installed_from(digest, image):
    """SAF-10: also in a second attempt, after the first start has rewritten the entry."""
    world = World("n1")
    pin = {"containerSHA": digest} if digest else {}
    world.cr(packages={"kernel": package(image="old/pkg", uninstall={"enabled": True}, **pin)})
    world.run()
    newer = {"image": "new/pkg", "containerSHA": "sha256:" + "b" * 64, "uninstall": {"enabled": True, "apply": True}}
    world.cr(packages={"kernel": package("2.0.0", **newer)})
    for _ in range(2):
        while not (creates := [create for node in world.plan().nodes for create in node.creates]):
            assert world.step()
        pod = creates[0].body["spec"]["template"]["spec"]
        assert (pod["initContainers"][0]["image"], pod["containers"][0]["image"]) == (image, image)
        described = json.loads(creates[0].body["metadata"]["annotations"][keys.ANNOTATION_PACKAGE])
        assert (described["image"], described.get("containerSHA")) == ("old/pkg", digest)
        world.settle()
        world.drop(creates[0].name)


def mounted_by_the_next_job(world):
    while not (creates := [create for node in world.plan().nodes for create in node.creates]):
        assert world.step()
    pod = creates[0].body["spec"]["template"]["spec"]
    world.settle()
    world.drop(creates[0].name)
    return pod["initContainers"][0]["image"], "run.sh" in json.dumps(pod)


@pytest.mark.parametrize("original", [{}, {"configMap": {"run.sh": "true"}}], ids=["no configMap", "a configMap"])
@pytest.mark.parametrize(
    ("image", "is_edited"), [("new/pkg", True), ("new/pkg", False), ("old/pkg", True)], ids=["other", "kept", "same"]
)
def test_a_recorded_image_gets_no_configuration_that_was_written_for_another(original, image, is_edited):
    """SAF-10, POL-4: else a user who may not name an image could give it a script, through its uninstall."""
    world = World("n1")
    world.cr(packages={"kernel": package(image="old/pkg", uninstall={"enabled": True}, **original)})
    world.run()
    if is_edited:
        world.ignore("n1")
        world.cr(packages={"kernel": package(image=image, uninstall={"enabled": True}, configMap={"run.sh": "id"})})
        world.run()
    world.cr(packages={"kernel": package("2.0.0", image=image, uninstall={"enabled": True, "apply": True})})
    world.ignore("n1", on=False)
    is_mounted = image == "old/pkg" if is_edited else bool(original)
    for _ in range(2):
        assert mounted_by_the_next_job(world) == ("old/pkg:1.0.0", is_mounted)
