"""The command line (AGT-1)."""

import base64
import json
import subprocess
import sys

import pytest

import nodewright
from nodewright.agent import __version__
from nodewright.agent.arguments import Interrupt, Invocation, parse
from nodewright.agent.errors import UsageError
from tests.unit.agent.rig import data

STAGES = ["apply", "config", "upgrade", "uninstall", "post-interrupt"]


def agent(*arguments: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(
        [sys.executable, "-m", "nodewright.agent", *arguments], capture_output=True, text=True, check=False, timeout=60
    )


@pytest.mark.parametrize("mode", [*STAGES, *(f"{stage}-check" for stage in STAGES)])
def test_each_mode_takes_root_mount_and_copy_dir_or_copy_dir_alone(mode: str) -> None:
    """AGT-1."""
    assert parse([mode, "/host", "/copy"]) == Invocation(mode, "/host", "/copy")
    assert parse([mode, "/copy"]) == Invocation(mode, "/root", "/copy", legacy=True)


def test_an_interrupt_takes_data_behind_either_form() -> None:
    """AGT-1, CON-19."""
    restart = Interrupt("service_restart", ("containerd", "kubelet"))
    encoded = data("service_restart", "containerd", "kubelet")
    assert parse(["interrupt", "/host", "/copy", encoded]) == Invocation("interrupt", "/host", "/copy", restart)
    assert parse(["interrupt", "/copy", encoded]) == Invocation("interrupt", "/root", "/copy", restart, legacy=True)


def test_services_may_be_left_out_or_null() -> None:
    for text in ('{"type": "no_op"}', '{"type": "no_op", "services": null}'):
        encoded = base64.b64encode(text.encode()).decode()
        assert parse(["interrupt", "/h", "/c", encoded]).interrupt == Interrupt("no_op")


def encoded(value: object) -> str:
    return base64.b64encode(json.dumps(value).encode()).decode()


@pytest.mark.parametrize(
    ("arguments", "names"),
    [
        ([], "MODE"),
        (["Apply", "/h", "/c"], "'Apply'"),
        (["interrupt-check", "/h", "/c"], "'interrupt-check'"),
        (["--help-me"], "--help-me"),
        (["apply"], "0 arguments"),
        (["apply", "/h", "/c", "more"], "3 arguments"),
        (["apply", "", "/c"], "ROOT_MOUNT is empty"),
        (["apply", "/h", ""], "COPY_DIR is empty"),
        (["interrupt", "/c"], "but got 1 argument"),
        (["interrupt", "/h", "/c", data("no_op"), "more"], "4 arguments"),
        (["interrupt", "/h", "/c", "{}"], "base64"),
        (["interrupt", "/h", "/c", base64.b64encode(b"{").decode()], "JSON"),
        (["interrupt", "/h", "/c", encoded(["no_op"])], "object"),
        (["interrupt", "/h", "/c", encoded({"type": "reboot"})], "'reboot'"),
        (["interrupt", "/h", "/c", encoded({"type": ["no_op"]})], "['no_op']"),
        (["interrupt", "/h", "/c", encoded({"type": "service_restart", "services": "a"})], "services"),
        (["interrupt", "/h", "/c", encoded({"type": "service_restart", "services": [""]})], "services"),
        (["interrupt", "/h", "/c", encoded({"type": "service_restart", "services": ["--all"]})], "service"),
    ],
)
def test_bad_arguments_are_named(arguments: list[str], names: str) -> None:
    """AGT-1."""
    with pytest.raises(UsageError) as fault:
        parse(arguments)
    assert names in str(fault.value)


def test_bad_arguments_end_with_2_and_the_usage() -> None:
    """AGT-1."""
    done = agent("reboot", "/h", "/c")
    assert done.returncode == 2
    assert "unknown mode 'reboot'" in done.stderr
    assert "usage: nodewright-agent MODE ROOT_MOUNT COPY_DIR" in done.stderr
    assert done.stdout == ""


def test_the_version_is_that_of_the_whole() -> None:
    """AGT-1; the agent cannot ask the rest of the repository for it."""
    done = agent("--version")
    assert (done.returncode, done.stdout) == (0, f"{__version__}\n")
    assert __version__ == nodewright.__version__


def test_help_is_no_fault() -> None:
    done = agent("--help")
    assert done.returncode == 0
    assert "DATA" in done.stdout
