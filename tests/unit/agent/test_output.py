"""Where output goes, and how a run ends that is asked to (AGT-6)."""

import os
import re
import subprocess
import sys
import time
from pathlib import Path

import pytest

from nodewright.agent import process
from tests.unit.agent.rig import COPY_DIR, Rig, step

ROOT = Path(__file__).resolve().parents[3]
TIME = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z"


def test_both_streams_are_passed_on_line_by_line_with_the_time(rig: Rig) -> None:
    """AGT-6."""
    rig.package({"apply": [step("a")]}, scripts={"a.sh": "echo one; echo two; echo wrong >&2; printf 'no end'"})
    result = rig.run("apply")
    assert result.said == ["one", "two", "no end"]
    assert re.fullmatch(rf"{TIME} wrong\n", result.err)
    assert all(re.match(rf"{TIME} ", line) for line in result.out.splitlines())


def test_what_is_no_text_is_passed_on_too(rig: Rig) -> None:
    rig.package({"apply": [step("a")]}, scripts={"a.sh": r"printf '\377\n'; printf '%0100000d\n' 7"})
    with started(rig) as agent:
        out, _ = agent.communicate(timeout=10)
    assert agent.returncode == 0
    said = [line.partition(b" ")[2] for line in out.splitlines() if b"nodewright-agent:" not in line]
    assert said[0] == b"\xff"
    assert sum(map(len, said[1:])) == 100000, "a line without end comes in pieces"


def test_the_log_on_the_host_has_both_streams(rig: Rig) -> None:
    """AGT-6: `<SKYHOOK_LOG_DIR>/<package>/<version>/<step>-<time>.log`."""
    rig.package({"apply": [step("a")]}, scripts={"a.sh": "echo one; echo wrong >&2; exit 3"})
    rig.run("apply")
    (log,) = (rig.log_dir / "tuning/1.2.3").iterdir()
    assert re.fullmatch(r"a-\d{8}T\d{6}\.\d{6}Z\.log", log.name)
    text = log.read_text()
    assert {" one", " wrong"} <= {line.partition("Z")[2] for line in text.splitlines()}
    assert "exit code 3" in text


def test_logs_can_be_switched_off(rig: Rig) -> None:
    """AGT-6."""
    rig.environment["SKYHOOK_AGENT_WRITE_LOGS"] = "False"
    rig.package({"apply": [step("a")]})
    assert rig.run("apply").code == 0
    assert not rig.log_dir.exists()


def test_the_newest_five_logs_of_a_step_are_kept(rig: Rig) -> None:
    """AGT-6: of each, also where one's name begins with the other's."""
    rig.package(
        {"config": [step("a"), step("a-b")]}, scripts={"a.sh": 'echo "run $(wc -l < "$SKYHOOK_DIR/ran")"; note a'}
    )
    (rig.copy_dir / "ran").touch()
    directory = rig.log_dir / "tuning/1.2.3"
    directory.mkdir(parents=True)
    (directory / "a-notes.log").write_text("by hand")
    for _ in range(7):
        rig.run("config")
    names = sorted(each.name for each in directory.iterdir())
    assert len([name for name in names if re.match(r"a-\d", name)]) == 5
    assert len([name for name in names if re.match(r"a-b-\d", name)]) == 5
    assert "a-notes.log" in names
    newest = [each.read_text() for each in sorted(directory.glob("a-2*.log"))]
    assert [re.findall(r"run (\d+)", each)[0] for each in newest] == ["4", "6", "8", "10", "12"]


def test_logs_from_before_the_clock_was_put_back_are_the_old_ones(rig: Rig) -> None:
    """AGT-6: the log of the step that runs is not the oldest, whatever the clock said before."""
    rig.package({"config": [step("a")]}, scripts={"a.sh": 'echo "$ROUND"'})
    directory = rig.log_dir / "tuning/1.2.3"
    tomorrow = time.time() + 86400
    for number in range(8):
        rig.environment["ROUND"] = f"round {number}"
        rig.run("config")
        if number < 5:
            for each in directory.iterdir():
                os.utime(each, (tomorrow + number, tomorrow + number))
    kept = {re.findall(r"round \d", each.read_text())[0] for each in directory.iterdir()}
    assert len(kept) == 5
    assert kept > {"round 5", "round 6", "round 7"}


def test_a_host_that_takes_no_log_stops_nothing(rig: Rig) -> None:
    rig.log_dir.parent.mkdir(parents=True)
    rig.log_dir.write_text("a file where a directory should be")
    rig.package({"apply": [step("a")]})
    result = rig.run("apply")
    assert result.code == 0
    assert "cannot create the log of a on the host" in result.err


def test_what_a_step_leaves_running_is_not_waited_for(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(process, "_AFTERWARDS", 0.1)
    rig.package({"apply": [step("a")]}, scripts={"a.sh": "echo said; sleep 20 &"})
    begin = time.monotonic()
    result = rig.run("apply")
    assert result.code == 0
    assert result.said == ["said"]
    assert time.monotonic() - begin < 15


def test_sigterm_lets_the_running_step_end_and_starts_no_other(rig: Rig) -> None:
    """AGT-6: what succeeded is remembered, the rest not done, so the exit code is 1."""
    rig.package({"apply": [step("a"), step("b")]}, scripts={"a.sh": "echo begun; sleep 0.5; note a; echo ended"})
    agent = started(rig)
    assert agent.stdout is not None
    while b"Z begun" not in agent.stdout.readline():
        assert agent.poll() is None
    agent.terminate()
    out, err = agent.communicate(timeout=10)
    assert agent.returncode == 1
    assert b"Z ended" in out
    assert b"step b: not started" in err
    assert rig.ran == ["a"]
    assert len(rig.flags()) == 1


def test_a_reader_that_goes_away_stops_nothing(rig: Rig) -> None:
    rig.package({"apply": [step("a")]}, scripts={"a.sh": "for i in 1 2 3 4 5 6 7 8 9; do echo $i; done; note a"})
    agent = started(rig)
    assert agent.stdout is not None
    agent.stdout.close()
    assert agent.stderr is not None
    agent.stderr.close()
    assert agent.wait(10) == 0
    assert rig.ran == ["a"]


def started(rig: Rig) -> "subprocess.Popen[bytes]":
    return subprocess.Popen(
        [sys.executable, "-m", "nodewright.agent", "apply", str(rig.root), COPY_DIR],
        env={**rig.environment, "PYTHONPATH": str(ROOT)},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
