"""`config.json`: what it may say, and how a fault is told (AGT-2)."""

import json
from typing import Any

import pytest

from nodewright.agent import config, schema
from nodewright.agent.arguments import INTERRUPT, MODES
from nodewright.agent.config import SCHEMA_FILE, Step
from tests.unit.agent.rig import Rig, step

SCHEMA: Any = json.loads(SCHEMA_FILE.read_text())


def document(**changed: Any) -> dict[str, Any]:
    whole = {"schema_version": "v1", "package_name": "tuning", "package_version": "1.2.3", "modes": {}, **changed}
    return {key: value for key, value in whole.items() if value is not ...}


def with_step(**changed: Any) -> dict[str, Any]:
    one = {"name": "a", "path": "a.sh", **changed}
    return document(modes={"apply": [{key: value for key, value in one.items() if value is not ...}]})


@pytest.mark.parametrize(
    ("found", "told"),
    [
        ([], "is [], not an object"),
        (document(schema_version=...), "schema_version is missing"),
        (document(schema_version="v2"), "schema_version: is 'v2', not 'v1'"),
        (document(package_name="../etc"), "package_name: '../etc' does not match"),
        (document(package_version="1.2"), "package_version: '1.2' does not match"),
        (document(package_version="1.02.3"), "package_version: '1.02.3' does not match"),
        (document(package_version=1), "package_version: is 1, not a string"),
        (document(modes=...), "modes is missing"),
        (document(modes={"aply": []}), "modes: the name 'aply' is not one of apply"),
        (document(modes={"apply": {}}), "modes.apply: is {}, not an array"),
        (document(expected_config_files=["a", 1]), "expected_config_files[1]: is 1, not a string"),
        (document(expected_config_files=["../a"]), "expected_config_files[0]: '../a' points outside configmaps/"),
        (with_step(name=...), "modes.apply[0]: name is missing"),
        (with_step(name="a b"), "modes.apply[0].name: 'a b' does not match"),
        (with_step(name="a\n"), "modes.apply[0].name: 'a\\n' does not match"),
        (with_step(path=...), "modes.apply[0]: path is missing"),
        (with_step(path=""), "modes.apply[0].path: is empty"),
        (with_step(path="/bin/sh"), "modes.apply[0].path: '/bin/sh' points outside skyhook_dir/"),
        (with_step(path="a/../../b"), "modes.apply[0].path: 'a/../../b' points outside skyhook_dir/"),
        (with_step(arguments="x"), "modes.apply[0].arguments: is 'x', not an array"),
        (with_step(arguments=["x", None]), "modes.apply[0].arguments[1]: is null, not a string"),
        (with_step(returncodes=[]), "modes.apply[0].returncodes: is empty"),
        (with_step(returncodes=[True]), "modes.apply[0].returncodes[0]: is True, not an integer"),
        (with_step(returncodes=[256]), "modes.apply[0].returncodes[0]: is 256, above the maximum of 255"),
        (with_step(returncodes=[-1]), "modes.apply[0].returncodes[0]: is -1, below the minimum of 0"),
        (with_step(on_host="yes"), "modes.apply[0].on_host: is 'yes', not a boolean"),
        (with_step(env={"A": 1}), "modes.apply[0].env.A: is 1, not a string"),
        (with_step(env={"A=B": ""}), "modes.apply[0].env: the name 'A=B' does not match"),
    ],
)
def test_a_fault_is_one_message_with_its_path(found: Any, told: str) -> None:
    """AGT-2."""
    (fault,) = config.faults(found)
    assert fault.startswith(told)


def test_every_fault_is_told() -> None:
    assert len(config.faults(with_step(name="a b", returncodes=[]))) == 2


def test_what_a_package_may_leave_out_has_defaults_as_the_schema_says(rig: Rig) -> None:
    """AGT-2."""
    rig.configure({"apply": [{"name": "a", "path": "a.sh"}]})
    (read,) = config.read(rig.copy_dir).modes["apply"]
    assert read == Step("a", "a.sh", env={})
    told = {name: each["default"] for name, each in SCHEMA["$defs"]["step"]["properties"].items() if "default" in each}
    assert told == {
        "arguments": list(read.arguments),
        "returncodes": list(read.returncodes),
        "on_host": read.on_host,
        "idempotence": read.idempotence,
        "upgrade_step": read.upgrade_step,
        "env": read.env,
    }


def test_what_the_agent_does_not_know_is_left_alone() -> None:
    """Packages for other agents may say more."""
    assert config.faults({**with_step(comment="mine"), "author": "me"}) == []


def test_the_schema_names_every_mode() -> None:
    """AGT-1, AGT-2."""
    assert sorted(SCHEMA["properties"]["modes"]["propertyNames"]["enum"]) == sorted((*MODES, INTERRUPT))


def test_a_package_may_name_the_mode_interrupt_and_its_other_modes_run(rig: Rig) -> None:
    """AGT-1, AGT-2: it is one of the modes, though what an interrupt does is in its DATA (AGT-5)."""
    rig.package({"apply": [step("a")], "interrupt": [step("b")]})
    assert rig.run("apply").code == 0
    assert rig.ran == ["a.sh"]


def test_a_keyword_that_is_not_checked_cannot_be_in_the_schema() -> None:
    with pytest.raises(ValueError, match="maxLength"):
        schema.faults("x", {"type": "string", "maxLength": 3})


@pytest.mark.parametrize("version", ["1.2.3", "0.0.1", "1.2.3-rc.1", "1.2.3+build.5", "1.2.3-a.b-c+d"])
def test_semantic_versions_are_taken(version: str) -> None:
    assert config.faults(document(package_version=version)) == []


def test_a_package_with_a_fault_ends_with_1_and_the_message(rig: Rig) -> None:
    """AGT-1, AGT-2."""
    rig.package({"apply": [step("a", returncodes=[])]})
    result = rig.run("apply")
    assert result.code == 1
    assert "config.json: modes.apply[0].returncodes: is empty" in result.err
    assert rig.ran == []


@pytest.mark.parametrize(("content", "told"), [("{", "config.json is not JSON"), (None, "config.json is missing")])
def test_no_json_and_no_file_are_told(rig: Rig, content: str | None, told: str) -> None:
    rig.copy_dir.mkdir(parents=True)
    if content is not None:
        (rig.copy_dir / "config.json").write_text(content)
    result = rig.run("apply")
    assert result.code == 1
    assert told in result.err
    assert "Traceback" not in result.err


def test_an_expected_config_file_has_to_be_there(rig: Rig) -> None:
    """AGT-2: under `configmaps/`."""
    rig.package({"apply": [step("a")]}, expected_config_files=["tuning.conf"])
    result = rig.run("apply")
    assert result.code == 1
    assert "expected_config_files: configmaps/tuning.conf is missing" in result.err
    assert rig.ran == []
    (rig.copy_dir / "configmaps").mkdir()
    (rig.copy_dir / "configmaps/tuning.conf").write_text("x")
    assert rig.run("apply").code == 0


def test_a_root_mount_that_is_not_there_is_told(rig: Rig) -> None:
    rig.root = rig.root / "elsewhere"
    result = rig.run("apply")
    assert result.code == 1
    assert "is not a directory; mount the host's root there" in result.err


def test_an_image_that_was_built_with_the_version_before_in_it_is_told(rig: Rig) -> None:
    """AGT-2, AGT-4: flags and history go by `config.json`, so a downgrade to it or from it would skip steps without a
    word.
    """
    rig.package({"apply": [step("a")]})
    assert "package_version" not in rig.run("apply").err
    rig.environment["SKYHOOK_RESOURCE_ID"] = "uid-7_tuning_1.2.4"
    result = rig.run("apply")
    assert result.code == 0
    assert "config.json has version 1.2.3, but the package is 1.2.4" in result.err


def test_a_byte_order_mark_is_read(rig: Rig) -> None:
    """AGT-2."""
    rig.package({"apply": [step("a")]})
    file = rig.copy_dir / "config.json"
    file.write_text(file.read_text(), "utf-8-sig")
    assert (rig.run("apply").code, rig.ran) == (0, ["a.sh"])
    file.write_text(file.read_text("utf-8-sig"), "utf-16")
    assert "line 1 is not UTF-8; save the file as UTF-8" in rig.run("apply").err
