"""Which versions a host has had, and what upgrades are told of them (AGT-7, AGT-3)."""

import json
from datetime import datetime

import pytest

from tests.unit.agent.rig import Rig, step

UPGRADE = {"upgrade": [step("up", upgrade_step=True, arguments=["own"])]}
SHOW = {"up.sh": 'echo "$*|$PREVIOUS_VERSION|$CURRENT_VERSION"'}


def versions(rig: Rig) -> list[str]:
    return [each["version"] for each in rig.history()["history"]]


def test_history_is_newest_first(rig: Rig) -> None:
    """AGT-7."""
    for version in ("1.2.3", "2.0.0"):
        rig.package({}, version=version)
        assert rig.run("apply").code == 0
    found = rig.history()
    assert set(found) == {"current-version", "history"}
    assert found["current-version"] == "2.0.0"
    assert versions(rig) == ["2.0.0", "1.2.3"]
    assert all(set(each) == {"version", "time"} for each in found["history"])
    assert all(datetime.fromisoformat(each["time"]).tzinfo for each in found["history"])


def test_a_version_is_recorded_once_however_often_it_is_applied(rig: Rig) -> None:
    rig.package({})
    for mode in ("apply", "apply-check", "apply"):
        rig.run(mode)
    assert versions(rig) == ["1.2.3"]


def test_an_apply_that_failed_is_not_recorded(rig: Rig) -> None:
    rig.package({"apply": [step("a")]}, scripts={"a.sh": "exit 1"})
    rig.run("apply")
    assert not (rig.state_dir / "history").exists()


def test_an_upgrade_step_gets_the_previous_and_the_current_version(rig: Rig) -> None:
    """AGT-3, AGT-7: as variables and as its last arguments; nothing can override them."""
    rig.package({})
    rig.run("apply")
    rig.package(UPGRADE, scripts=SHOW, version="2.0.0")
    told = "own 1.2.3 2.0.0|1.2.3|2.0.0"
    assert rig.run("upgrade").said == [told]
    assert versions(rig) == ["2.0.0", "1.2.3"]
    assert rig.run("upgrade").said == [told], "the same after it was recorded"


@pytest.mark.parametrize("mode", ["upgrade", "upgrade-check"])
@pytest.mark.parametrize("previous", ["1.0.0", "unknown"])
def test_every_step_of_an_upgrade_gets_the_versions_as_variables(rig: Rig, mode: str, previous: str) -> None:
    """AGT-3: but not as arguments."""
    if previous != "unknown":
        rig.package({}, version=previous)
        rig.run("apply")
    rig.package({mode: [step("up")]}, scripts=SHOW, version="2.0.0")
    assert rig.run(mode).said == [f"|{previous}|2.0.0"]


def test_other_steps_keep_their_own_version_variables(rig: Rig) -> None:
    """AGT-3."""
    modes = {"apply": [step("up")], "upgrade": [step("up", env={"CURRENT_VERSION": "mine"})]}
    rig.package(modes, scripts=SHOW, version="2.0.0")
    assert rig.run("apply").said == ["||"]
    assert rig.run("upgrade").said == ["|unknown|mine"]


def test_without_a_history_the_previous_version_is_empty(rig: Rig) -> None:
    rig.package(UPGRADE, scripts=SHOW, version="2.0.0")
    assert rig.run("upgrade").said == ["own  2.0.0||2.0.0"]


def test_after_the_uninstall_check_it_says_uninstalled(rig: Rig) -> None:
    """AGT-7: not before."""
    rig.package({})
    rig.run("apply")
    rig.run("uninstall")
    assert rig.history()["current-version"] == "1.2.3"
    rig.run("uninstall-check")
    assert rig.history()["current-version"] == "uninstalled"
    assert versions(rig) == ["uninstalled", "1.2.3"]
    rig.run("apply")
    assert versions(rig) == ["1.2.3", "uninstalled", "1.2.3"]


def test_an_uninstall_check_that_failed_records_nothing(rig: Rig) -> None:
    """AGT-7."""
    rig.package({"uninstall-check": [step("c")]}, scripts={"c.sh": "exit 1"})
    rig.run("apply")
    rig.run("uninstall-check")
    assert rig.history()["current-version"] == "1.2.3"


@pytest.mark.parametrize(
    "content",
    [
        "",
        "{",
        "[]",
        "\xff",
        json.dumps({"current-version": 1, "history": []}),
        json.dumps({"current-version": "1.0.0"}),
    ],
)
def test_a_corrupt_file_is_kept_as_backup(rig: Rig, content: str) -> None:
    """AGT-7: a new one begins."""
    path = rig.state_dir / "history/tuning.json"
    path.parent.mkdir(parents=True)
    path.write_bytes(content.encode("latin-1"))
    rig.package(UPGRADE, scripts=SHOW, version="2.0.0")
    result = rig.run("upgrade")
    assert result.code == 0
    assert "is invalid; renaming it" in result.err
    assert (path.parent / "tuning.json.backup").read_bytes() == content.encode("latin-1")
    assert versions(rig) == ["2.0.0"]


def test_a_history_of_another_agent_is_gone_on_with(rig: Rig) -> None:
    """AGT-7; with what else it says of an entry."""
    path = rig.state_dir / "history/tuning.json"
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps({"current-version": "1.0.0", "history": [{"version": "1.0.0", "time": "x", "by": "y"}]}))
    rig.package(UPGRADE, scripts=SHOW, version="2.0.0")
    assert rig.run("upgrade").said == ["own 1.0.0 2.0.0|1.0.0|2.0.0"]
    assert rig.history()["history"][1] == {"version": "1.0.0", "time": "x", "by": "y"}


def test_packages_of_one_image_each_have_their_own_previous_version(rig: Rig) -> None:
    """AGT-7: they share the file, since `config.json` names them alike; one that is uninstalled or upgraded first
    changes nothing.
    """

    def run(package: str, mode: str, version: str) -> list[str]:
        rig.environment["SKYHOOK_RESOURCE_ID"] = f"uid-7_{package}_{version}"
        rig.package({**UPGRADE, "apply": []}, scripts=SHOW, version=version)
        result = rig.run(mode)
        assert result.code == 0
        return [line.rpartition("|")[0].rpartition("|")[2] for line in result.said]

    for package, version in (("tuning", "1.0.0"), ("second", "2.0.0"), ("third", "3.0.0")):
        run(package, "apply", version)
    run("third", "uninstall-check", "3.0.0")
    assert run("tuning", "upgrade", "4.0.0") == ["1.0.0"]
    assert run("second", "upgrade", "4.0.0") == ["2.0.0"]
    assert run("second", "upgrade", "5.0.0") == ["4.0.0"]


def test_an_upgrade_that_is_tried_again_is_told_the_version_of_another_agent_again(rig: Rig) -> None:
    """AGT-7: also where the NodeWright and `config.json` name the package differently."""
    path = rig.state_dir / "history/tuning.json"
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps({"current-version": "1.0.0", "history": [{"version": "1.0.0", "time": "x"}]}))
    rig.environment["SKYHOOK_RESOURCE_ID"] = "uid-7_second_2.0.0"
    rig.package(UPGRADE, scripts=SHOW, version="2.0.0")
    assert [rig.run("upgrade").said for _ in range(2)] == [["own 1.0.0 2.0.0|1.0.0|2.0.0"]] * 2
