"""The whole operator under seeded disasters: nothing is broken at any moment, a seed is one history, and planted bugs
are found.

Runs as a command of its own: strings hash the same there in every run, so that a seed that fails here fails everywhere.
"""

import re
from functools import partial
from pathlib import Path

import pytest

from tests.simulation.command import SEEDS, run_command
from tests.simulation.plants import PLANTS

pytestmark = pytest.mark.timeout(2500)  # in the background of `make test-all`, the commands get little of the CPU

HERE = Path(__file__).parent
AT_A_TIME = 100
"""Seeds of one test, whose deadline must not depend on how many there are in all."""
FOUND_WITHIN = 300
"""A planted bug is found within so many seeds."""
MET_BY = {
    "protected-ignored": 185, "blind-patches": 144, "others-cordon-released": 129, "no-relist-difference": 122,
    "blockers-skipped": 58, "others-cordon-taken": 45, "terminating-is-gone": 105, "timeout-forgotten": 36,
    "alone-worked-on": 48, "everything-evicted": 21, "fresh-run-each-time": 19, "group-of-one": 17,
    "members-owe-again": 17, "serial-forgotten": 13, "no-fence": 6, "refusal-is-failure": 4,
    "own-writes-unseen": 7, "pick-apart": 2, "evicted-again": 1, "late-drain-unwatched": 1,
    "failed-frees-place": 25, "reboot-unconfirmed": 51, "upgrade-without-apply": 18,
}  # fmt: skip
"""The seed that meets a planted bug, where it is not the first: the search begins there."""
FOUND_AS = {
    "waiting-not-counted": "budget: ",
    "drains-hold-no-slot": "budget: ",
    "failed-frees-place": "budget: .* out of service",
    "reboot-unconfirmed": "host: .* has not had its reboot",
    "upgrade-without-apply": "host: .* has not had a successful apply",
}
"""What must be reported for the bugs that prove the safety claims, so that no other claim finds them in their place."""


command = partial(run_command, "tests.simulation")


@pytest.mark.slow
@pytest.mark.parametrize("start", range(0, SEEDS, AT_A_TIME))
def test_no_seed_breaks_an_invariant_and_all_converge(start: int) -> None:
    """Invariants 1 to 4 and 7 to 10 (5 and 6 are not looked at here); LIF-2: whatever happens, the rollout ends, and
    ends in silence.
    """
    ended = command("--start", str(start), "--seeds", str(min(AT_A_TIME, SEEDS - start)), "--processes", "2")
    assert ended.returncode == 0, ended.stdout + ended.stderr


@pytest.mark.slow
def test_a_fleet_that_no_pass_takes_as_a_whole_converges_too() -> None:
    """B161, LIF-4: what a pass leaves for the next one comes, whatever else has to be done."""
    ended = command("--seeds", str(max(SEEDS // 10, 40)), "--processes", "2", "--portions", "2")
    assert ended.returncode == 0, ended.stdout + ended.stderr


@pytest.mark.slow
def test_a_seed_is_the_same_history_byte_for_byte() -> None:
    runs = [re.findall(r"[0-9a-f]{32}", command("--seeds", "5", "--digests").stdout) for _ in range(2)]
    assert len(runs[0]) == 5
    assert runs[0] == runs[1]


@pytest.mark.slow
@pytest.mark.parametrize("plant", sorted(PLANTS))
def test_a_planted_bug_is_found(plant: str) -> None:
    start = str(MET_BY.get(plant, 0))
    ended = command("--start", start, "--seeds", str(FOUND_WITHIN), "--first", "--plant", plant)
    assert ended.returncode == 1, f"{plant} is not found within {FOUND_WITHIN} seeds\n{ended.stdout}{ended.stderr}"
    assert "observed -1" not in ended.stdout, "the bug no longer fits the code, and every reconcile crashes"
    problem = FOUND_AS.get(plant, r"\w+: ")
    assert re.search(rf"^seed \d+: {problem}", ended.stdout, re.MULTILINE), ended.stdout + ended.stderr


@pytest.mark.slow
def test_a_failing_history_becomes_short() -> None:
    ended = command("--seeds", str(FOUND_WITHIN), "--first", "--shrink", "--plant", "fresh-run-each-time")
    assert "runs again without a signal" in ended.stdout, ended.stdout + ended.stderr
    kept = ended.stdout.split('"happenings": [')[1].split("]")[0]
    assert kept.count('"do"') <= 3, kept


def test_kept_histories_stay_fixed() -> None:
    """Each once broke an invariant."""
    kept = sorted(str(path) for path in (HERE / "regressions").glob("*.json"))
    if kept:
        ended = command("--play", *kept)
        assert ended.returncode == 0, ended.stdout + ended.stderr
