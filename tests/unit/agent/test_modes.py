"""Steps: order, environment, flags, checks (AGT-3, AGT-4)."""

import os
from typing import Any

import pytest

from nodewright.agent.shutdown import Shutdown
from tests.unit.agent.rig import COPY_DIR, Rig, flag, step, userland


def test_steps_run_in_order_and_the_first_failure_ends_the_mode(rig: Rig) -> None:
    """AGT-3, AGT-1: exit 1."""
    rig.package({"apply": [step("a"), step("b"), step("c")]}, scripts={"b.sh": "note b.sh; exit 4"})
    result = rig.run("apply")
    assert result.code == 1
    assert rig.ran == ["a.sh", "b.sh"]
    assert "step b: failed: exit code 4, accepted: 0" in result.err


def test_any_accepted_code_is_success(rig: Rig) -> None:
    """AGT-2."""
    rig.package({"apply": [step("a", returncodes=[0, 4])]}, scripts={"a.sh": "exit 4"})
    assert rig.run("apply").code == 0


def test_a_step_that_a_signal_ended_failed(rig: Rig) -> None:
    rig.package({"apply": [step("a", returncodes=[0, 9])]}, scripts={"a.sh": "kill -9 $$"})
    result = rig.run("apply")
    assert result.code == 1
    assert "exit code -9" in result.err


def test_a_mode_without_steps_succeeds(rig: Rig) -> None:
    rig.package({"apply": [step("a")]})
    for mode in ("config", "config-check"):
        result = rig.run(mode)
        assert result.code == 0
        assert f"has no steps for {mode}" in result.out


def test_environment_is_the_containers_then_the_steps_then_what_cannot_be_overridden(rig: Rig) -> None:
    """AGT-3."""
    rig.environment |= {"A": "container", "B": "container", "SKYHOOK_DIR": "/elsewhere"}
    rig.package(
        {"apply": [step("a", env={"B": "step", "STEP_ROOT": "/elsewhere"})]},
        scripts={"a.sh": 'echo "$A $B"; echo "$STEP_ROOT"; echo "$SKYHOOK_DIR"; pwd'},
    )
    here = str(rig.copy_dir)
    assert rig.run("apply").said == ["container step", f"{here}/skyhook_dir", here, here]


@pytest.mark.usefixtures("chroot")
def test_a_step_on_the_host_sees_the_host_as_its_root(rig: Rig) -> None:
    """AGT-3: a chroot, the copy directory as working directory, and both variables as the host has it."""
    userland(rig.root)
    rig.package({"apply": [step("a", on_host=True)]}, scripts={"a.sh": "pwd; echo $STEP_ROOT $SKYHOOK_DIR; : > /here"})
    result = rig.run("apply")
    assert result.code == 0, result.err
    assert result.said == [COPY_DIR, f"{COPY_DIR}/skyhook_dir {COPY_DIR}"]
    assert (rig.root / "here").exists()


@pytest.mark.skipif(os.geteuid() == 0, reason="root may chroot")
def test_without_the_right_to_chroot_the_message_says_so(rig: Rig) -> None:
    rig.package({"apply": [step("a", on_host=True)]})
    result = rig.run("apply")
    assert result.code == 1
    assert "CAP_SYS_CHROOT" in result.err


def test_an_argument_may_name_a_variable(rig: Rig) -> None:
    """AGT-2; also of the step, and of the agent."""
    rig.environment["OUTER"] = "one two"
    arguments = ["env:OUTER", "env:INNER", "env:SKYHOOK_DIR", "plain", ""]
    rig.package(
        {"apply": [step("a", arguments=arguments, env={"INNER": "three"})]},
        scripts={"a.sh": 'for each; do echo "<$each>"; done'},
    )
    result = rig.run("apply")
    assert result.said == ["<one two>", "<three>", f"<{rig.copy_dir}>", "<plain>", "<>"]


def test_an_argument_that_names_a_variable_that_is_not_set_is_an_error(rig: Rig) -> None:
    """AGT-2."""
    rig.package({"apply": [step("a", arguments=["env:MISSING"])]})
    result = rig.run("apply")
    assert result.code == 1
    assert "step a: failed: the argument env:MISSING names a variable that is not set" in result.err
    assert rig.ran == []


def test_no_value_of_a_packages_variable_is_printed(rig: Rig) -> None:
    """AGT-1: not in the banner, and not by an argument that names it."""
    rig.environment["TOKEN"] = "hunter2"
    rig.package({"apply": [step("a", arguments=["env:TOKEN"], env={"OTHER": "hunter3"})]})
    result = rig.run("apply")
    assert result.code == 0
    assert "hunter" not in result.out + result.err
    written = [path for path in rig.state_dir.rglob("*") if path.is_file() and path.parts[-1] != "config.json"]
    assert written
    assert all("hunter" not in path.read_text() for path in written)


def test_the_banner_tells_mode_paths_and_settings(rig: Rig) -> None:
    """AGT-1."""
    rig.package({"apply": []})
    out = rig.run("apply").out
    for told in ("mode: apply", str(rig.root), COPY_DIR, "SKYHOOK_ROOT_DIR=/var/lib/skyhook/demo", "COPY_RESOLV=false"):
        assert told in out


def test_a_script_that_lost_its_executable_bit_runs(rig: Rig) -> None:
    rig.package({"apply": [step("a")]})
    (rig.copy_dir / "skyhook_dir/a.sh").chmod(0o644)
    assert rig.run("apply").code == 0
    assert rig.ran == ["a.sh"]


def test_a_step_that_is_not_in_the_package_is_named(rig: Rig) -> None:
    rig.package({"apply": [step("a")]})
    (rig.copy_dir / "skyhook_dir/a.sh").unlink()
    result = rig.run("apply")
    assert result.code == 1
    assert "step a: failed: skyhook_dir/a.sh is not in the package" in result.err


def test_a_file_that_is_no_program_is_named(rig: Rig) -> None:
    rig.package({"apply": [step("a")]})
    (rig.copy_dir / "skyhook_dir/a.sh").write_text("exit 0\n")
    result = rig.run("apply")
    assert result.code == 1
    assert "must begin with #!" in result.err
    (log,) = (rig.log_dir / "tuning/1.2.3").iterdir()
    assert "must begin with #!" in log.read_text(), "whoever looks on the host sees it too"


def test_files_under_root_dir_are_on_the_host_before_the_first_step(rig: Rig) -> None:
    """AGT-2."""
    rig.package(
        {"apply": [step("a")]},
        scripts={"a.sh": f"cat {rig.root}/etc/demo/demo.conf"},
        root_files={"etc/demo/demo.conf": "content"},
    )
    assert rig.run("apply").said == ["content"]


def test_an_uninstall_does_not_bring_the_files_back(rig: Rig) -> None:
    rig.package({"uninstall": [], "uninstall-check": []}, root_files={"etc/demo.conf": "content"})
    assert rig.run("uninstall").code == rig.run("uninstall-check").code == 0
    assert not (rig.root / "etc/demo.conf").exists()


def test_a_step_that_succeeded_leaves_a_flag_and_is_skipped_next_time(rig: Rig) -> None:
    """AGT-4: to the letter, also for a step in a directory."""
    first = step("a", "dir/a.sh", arguments=["x", "y z"], returncodes=[0, 3])
    rig.package({"apply": [first, step("b")]}, scripts={"b.sh": "note b.sh; exit 1"})
    rig.run("apply")
    assert rig.flags() == {flag("dir/a.sh", ["x", "y z"], [0, 3])}
    result = rig.run("apply")
    assert rig.ran == ["dir/a.sh", "b.sh", "b.sh"]
    assert "step a: skipped, it already succeeded" in result.out


@pytest.mark.parametrize("changed", [{"arguments": ["new"]}, {"returncodes": [0, 1]}])
def test_a_step_with_other_arguments_or_codes_is_another_one(rig: Rig, changed: dict[str, Any]) -> None:
    """AGT-4."""
    rig.package({"apply": [step("a")]})
    rig.run("apply")
    rig.configure({"apply": [step("a", **changed)]})
    rig.run("apply")
    assert rig.ran == ["a.sh", "a.sh"]


@pytest.mark.parametrize("mode", ["config", "uninstall", "upgrade"])
def test_config_uninstall_and_upgrade_always_run(rig: Rig, mode: str) -> None:
    """AGT-4."""
    rig.package({mode: [step("a")]})
    assert rig.run(mode).code == rig.run(mode).code == 0
    assert rig.ran == ["a.sh", "a.sh"]


@pytest.mark.parametrize("mode", ["apply", "post-interrupt"])
def test_apply_and_post_interrupt_run_once_unless_told_otherwise(rig: Rig, mode: str) -> None:
    """AGT-4."""
    rig.package({mode: [step("a"), step("own", idempotence=True)]})
    rig.run(mode)
    rig.run(mode)
    assert rig.ran == ["a.sh", "own.sh", "own.sh"]
    rig.environment["OVERLAY_ALWAYS_RUN_STEP"] = "true"
    rig.run(mode)
    assert rig.ran[3:] == ["a.sh", "own.sh"]


def test_the_same_step_in_another_mode_is_another_step(rig: Rig) -> None:
    """The flag's name does not have the mode; what is in it does."""
    modes = {mode: [step("a")] for mode in ("apply", "config", "post-interrupt")}
    rig.package(modes)
    for mode in (*modes, *modes):
        assert rig.run(mode).code == 0
    assert rig.ran == ["a.sh"] * 4, "apply, config, post-interrupt, and config again"


def test_two_packages_of_one_image_each_run_their_steps(rig: Rig) -> None:
    """AGT-4: config.json names both alike, the NodeWright does not (AGT-3a)."""
    rig.package({"apply": [step("a", arguments=["env:PROFILE"])]}, scripts={"a.sh": 'note "$1"'})
    for name, profile in (("fast", "1"), ("safe", "2"), ("fast", "3"), ("safe", "4")):
        rig.environment |= {"SKYHOOK_RESOURCE_ID": f"uid-7_{name}_1.2.3", "PROFILE": profile}
        assert rig.run("apply").code == 0
    assert rig.ran == ["1", "2"]


@pytest.mark.parametrize(("setting", "expected"), [("true", 2), ("false", 1)])
def test_what_was_done_before_the_last_boot_counts_unless_everything_is_to_be_reapplied(
    rig: Rig, setting: str, expected: int
) -> None:
    """AGT-4, RTR-5: a disk may keep the flags of what a reboot undid."""
    rig.environment["SKYHOOK_REAPPLY_ON_REBOOT"] = setting
    rig.package({"apply": [step("a")]})
    for boot_id in ("first", "first", "second", "second"):
        rig.boot(boot_id)
        assert rig.run("apply").code == 0
    assert rig.ran == ["a.sh"] * expected


def test_a_flag_of_another_agent_does_not_outlive_a_boot_where_everything_is_to_be_reapplied(rig: Rig) -> None:
    """AGT-4, RTR-5: it does not say when it was left, and hosts that were taken over are full of them."""
    rig.environment["SKYHOOK_REAPPLY_ON_REBOOT"] = "true"
    rig.package({"apply": [step("a")]})
    left = rig.flags_dir / "tuning/1.2.3" / flag("a.sh")
    left.parent.mkdir(parents=True)
    left.touch()
    for boot_id in ("first", "first", "second"):
        rig.boot(boot_id)
        assert rig.run("apply").code == 0
    assert rig.ran == ["a.sh"] * 2


def test_a_flag_of_another_agent_is_honoured(rig: Rig) -> None:
    """AGT-4: whatever is in it."""
    rig.package({"apply": [step("a"), step("b")]})
    for name, content in ((flag("a.sh"), ""), (flag("b.sh"), "2026-01-01 done")):
        path = rig.flags_dir / "tuning/1.2.3" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content)
    assert rig.run("apply").code == 0
    assert rig.ran == []


def test_a_step_that_is_run_again_and_fails_is_not_done_any_more(rig: Rig) -> None:
    rig.package({"apply": [step("a")]})
    rig.run("apply")
    rig.script("a.sh", "note a.sh; exit 1")
    rig.environment["OVERLAY_ALWAYS_RUN_STEP"] = "True"
    assert rig.run("apply").code == 1
    del rig.environment["OVERLAY_ALWAYS_RUN_STEP"]
    rig.run("apply")
    assert rig.ran == ["a.sh"] * 3


def test_a_flag_whose_name_would_be_too_long_works_too(rig: Rig) -> None:
    rig.package({"apply": [step("a", arguments=["x" * 4000])]})
    assert rig.run("apply").code == rig.run("apply").code == 0
    assert rig.ran == ["a.sh"]


def test_a_flag_whose_base64_has_a_slash_works_too(rig: Rig) -> None:
    rig.package({"apply": [step("a", arguments=[each]) for each in ("?", "x?", "xx?")]})
    assert any("/" in flag("a.sh", [each]) for each in ("?", "x?", "xx?"))
    assert rig.run("apply").code == rig.run("apply").code == 0
    assert rig.flags() == {flag("a.sh", [each]) for each in ("?", "x?", "xx?")}
    assert len(rig.ran) == 3


def test_going_back_to_a_version_runs_its_steps_again(rig: Rig) -> None:
    """What another version changed since is not undone by a flag of the first."""
    for version in ("1.2.3", "2.0.0", "1.2.3"):
        rig.package({"apply": [step("a")]}, version=version)
        rig.run("apply")
        assert rig.ran == ["a.sh"], version
        (rig.copy_dir / "ran").unlink()
    assert not (rig.flags_dir / "tuning/2.0.0").exists()


def test_every_check_runs_and_one_that_failed_fails_all(rig: Rig) -> None:
    """AGT-4."""
    checks = [step("a"), step("gone"), step("b")]
    rig.package({"apply-check": checks}, scripts={"a.sh": "note a.sh; exit 1"})
    (rig.copy_dir / "skyhook_dir/gone.sh").unlink()
    result = rig.run("apply-check")
    assert result.code == 1
    assert rig.ran == ["a.sh", "b.sh"]
    assert "apply-check: failed: a, gone" in result.err
    assert not any("ALL_CHECKED" in each for each in rig.flags())


def test_a_check_that_passed_says_so_until_it_runs_again(rig: Rig) -> None:
    """AGT-4: `<mode>_ALL_CHECKED`, by the name of the check and of its stage."""
    rig.package({"config-check": [step("a")]})
    marks = {"config-check_ALL_CHECKED", "config_ALL_CHECKED"}
    assert rig.run("config-check").code == 0
    assert marks <= rig.flags()
    rig.script("a.sh", "exit 1")
    assert rig.run("config-check").code == 1
    assert not marks & rig.flags()


def test_checks_run_every_time(rig: Rig) -> None:
    """AGT-4."""
    rig.package({"apply-check": [step("a")]})
    assert rig.run("apply-check").code == rig.run("apply-check").code == 0
    assert rig.ran == ["a.sh", "a.sh"]


def test_a_check_without_a_result_fails(rig: Rig) -> None:
    """AGT-4, AGT-6: the agent was asked to end before it."""
    rig.package({"apply-check": [step("a"), step("b")]})
    shutdown = Shutdown()
    shutdown.requested = True
    result = rig.run("apply-check", shutdown=shutdown)
    assert result.code == 1
    assert "did not run: a, b" in result.err


def test_a_finished_uninstall_removes_the_packages_flags(rig: Rig) -> None:
    """AGT-4: of this package only; what comes after starts from nothing."""
    rig.package({"apply": [step("a")]}, name="other")
    rig.run("apply")
    rig.package({"apply": [step("a")], "uninstall": [step("u")], "uninstall-check": [step("c")]})
    rig.run("apply")
    assert rig.run("uninstall").code == 0
    assert not (rig.flags_dir / "tuning").exists()
    assert rig.flags(package="other") == {flag("a.sh")}
    assert rig.run("uninstall-check").code == 0
    assert rig.flags() == {"uninstall-check_ALL_CHECKED", "uninstall_ALL_CHECKED"}
    rig.run("apply")
    assert rig.ran == ["a.sh", "u.sh", "c.sh", "a.sh"]


def test_an_uninstall_that_failed_keeps_the_flags(rig: Rig) -> None:
    """AGT-4."""
    rig.package({"apply": [step("a")], "uninstall": [step("u")]}, scripts={"u.sh": "exit 1"})
    rig.run("apply")
    assert rig.run("uninstall").code == 1
    assert rig.flags() == {flag("a.sh")}


def test_an_apply_after_an_uninstall_that_was_cancelled_runs_every_step(rig: Rig) -> None:
    """CHG-9: what the uninstall undid before it failed has to be done again; once, as ever (AGT-4)."""
    rig.package({"apply": [step("a")], "uninstall": [step("u"), step("v")]}, scripts={"v.sh": 'note v.sh; test "$LET"'})
    assert rig.run("apply").code == 0
    assert rig.run("uninstall").code == 1
    assert rig.run("apply").code == 0
    assert rig.run("apply").code == 0
    assert rig.ran == ["a.sh", "u.sh", "v.sh", "a.sh"]


def test_links_of_the_host_lead_to_the_host(rig: Rig) -> None:
    """A directory that the host keeps elsewhere, by an absolute link, which a plain path would
    follow out of the host.
    """
    rig.package({"apply": [step("a")]}, root_files={"etc/demo.conf": "content"})
    for link, target in (("state", "/data/state"), ("logs", "/data/logs"), ("etc", "/data/../data/etc")):
        (rig.root / link).symlink_to(target)
    rig.environment |= {"SKYHOOK_ROOT_DIR": "/state", "SKYHOOK_LOG_DIR": "/logs"}
    assert rig.run("apply").code == 0
    found = {str(path.relative_to(rig.root / "data")).partition("/")[0] for path in (rig.root / "data").rglob("*")}
    assert found == {"state", "logs", "etc"}
    assert (rig.root / "data/etc/demo.conf").read_text() == "content"


def test_a_stage_leaves_the_start_flag_and_a_log_that_all_can_read(rig: Rig) -> None:
    """AGT-4, AGT-6: a step already finds the flag."""
    rig.package({"apply": [step("a")]}, scripts={"a.sh": f"test -f {rig.flags_dir}/START"})
    assert rig.run("apply").code == 0
    assert [log.stat().st_mode & 0o777 for log in rig.log_dir.rglob("*.log")] == [0o644]
