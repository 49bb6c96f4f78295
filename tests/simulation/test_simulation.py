"""No history breaks a claim, a name is always the same history, and the checks find each planted bug.

Each test runs the command, in which strings hash the same in every run: a history that fails here fails everywhere.
"""

import os
import re
import zlib
from itertools import groupby, islice
from pathlib import Path

import pytest

from tests.simulation.catalogue import PLANTS, expand
from tests.simulation.combined.table import CELLS, MOMENTS
from tests.simulation.command import SEEDS, run_command
from tests.simulation.sampling import share_of

pytestmark = pytest.mark.timeout(7200)  # in the background of `make test-all`, the commands get little of the CPU

SCATTERED = sorted(CELLS, key=lambda name: (name.split("/")[1], zlib.crc32(name.encode())))
SAMPLE = [name for _, cells in groupby(SCATTERED, key=lambda name: name.split("/")[1]) for name in islice(cells, 1)]
"""One event at each moment."""
SHARE = share_of(os.environ)
ROWS = [list(row) for _, row in groupby(SHARE.among(CELLS), lambda name: name.rpartition("/")[0])]
PORTIONS = 7
CASES = expand("case/*")


def assert_sound(*arguments: str) -> None:
    ended = run_command(*arguments)
    assert ended.returncode == 0, ended.stdout + ended.stderr


def seeds(prefix: str, quick: int, total: int) -> list:
    """The first `quick` seeds, and then this run's share of the others, which is `slow`."""
    first, rest = f"{prefix}0-{quick - 1}", f"{prefix}{quick}-{total - 1}"
    names = SHARE.block_of(expand(rest))
    return [pytest.param([first], id=first)] + [
        pytest.param(names, id=f"{rest}, {SHARE}", marks=pytest.mark.slow)
    ] * bool(names)


@pytest.mark.parametrize("histories", [CASES[::8], SAMPLE], ids=["cases", "cells"])
def test_the_guarantees_hold_in_a_sample(histories):
    """GUA-1, GUA-2, GUA-3, GUA-4, GUA-5, GUA-6, GUA-7, RBK-4, RBK-6."""
    assert_sound(*histories, "--tell")


@pytest.mark.slow
def test_the_guarantees_hold_in_the_other_cases():
    """GUA-1 to GUA-7, RBK-4, RBK-6."""
    assert_sound(*(name for name in CASES if name not in CASES[::8]), "--tell")


def test_the_sample_has_every_moment():
    assert {name.split("/")[1] for name in SAMPLE} >= set(MOMENTS)


@pytest.mark.slow
@pytest.mark.parametrize("portion", range(PORTIONS), ids=lambda portion: f"portion {portion}, {SHARE}")
def test_the_guarantees_hold_for_every_event_at_every_moment(portion):
    """GUA-1 to GUA-7, LIF-1."""
    assert_sound(*(name for row in ROWS[portion::PORTIONS] for name in row), "--tell")


@pytest.mark.parametrize("histories", seeds("", 6, SEEDS))
def test_the_guarantees_hold_for_any_combination_of_features(histories):
    """Also BUD-1, BUD-4, BUD-5, BUD-8, BUD-10, WIN-1 to WIN-4, WIN-7, HLT-2 to HLT-5, HLT-7 to HLT-9, WRK-1 to WRK-6,
    WRK-9, SAF-1 to SAF-3, ROL-6, ROL-12, ROL-14 and ROL-16.
    """
    assert_sound(*histories, "--tell")


@pytest.mark.parametrize("histories", seeds("faults/", 5, SEEDS))
def test_no_fault_breaks_an_invariant_and_every_rollout_ends(histories):
    """Invariants 1 to 4 and 7 to 10; LIF-2, ROL-1, ROL-2, ROL-10, ROL-13, ROL-14, ROL-17, ROL-18, ROL-19."""
    assert_sound(*histories)


@pytest.mark.parametrize("histories", seeds("edits/", 2, SEEDS // 5))
def test_edits_in_the_middle_of_a_rollout_end_complete_and_leave_nothing(histories):
    """ROL-6 to ROL-17, LIF-9, CHG-1 to CHG-13, INT-1, INT-3, INT-11, INT-16, RTR-1, RTR-5, CON-5, CON-8, CON-17."""
    assert_sound(*histories)


@pytest.mark.parametrize("histories", seeds("migration/", 2, 10))
def test_a_migration_loses_nothing_and_runs_nothing_twice(histories):
    """MIG-3, MIG-4, MIG-5, LIF-2."""
    assert_sound(*histories)


@pytest.mark.slow
def test_a_fleet_that_no_reconcile_takes_as_a_whole_converges_too():
    """B161, LIF-4: what a reconcile leaves for the next one is done, whatever else happens."""
    assert_sound(f"faults/0-{max(SEEDS // 10, 40) - 1}", "--portions", "2")


def test_kept_histories_stay_fixed():
    """Each once broke an invariant."""
    assert_sound("kept/*")


@pytest.mark.slow
def test_the_seeds_that_found_a_bug_stay_sound():
    """GUA-1 to GUA-7, INS-7, JOB-15b."""
    assert_sound(
        *(f"quiet/{seed}" for seed in (375, 7124, 7252, 7262, 7265, 7391, 7482)),
        "144",
        "21051",
        "21057",
        "21141",
        "22189",
        "22222",
        "23020",
        "23053",
        "23268",
        "24103",
        "24139",
        "24233",
        "31117",
        "70117",
        "70172",
        "edits/31003",
        "--tell",
    )


def test_crashes_after_a_change_stop_it_and_an_outage_or_a_rename_does_not():
    """UNA-10, HLT-6, CHG-12."""
    assert_sound("case/crashes", "case/zone-outage-in-a-soak", "case/renamed", "--tell")


def test_a_change_that_loses_its_pick_around_its_reboot_still_ends_as_a_whole_canary():
    """RVT-3, GUA-4, GUA-5, INS-7."""
    assert_sound("protected/rebooting/forced-sync", "protected/post-interrupt/revert-selector", "--tell")


def test_a_soaking_node_whose_inspection_is_erased_is_inspected_again():
    """UNA-12, GUA-7."""
    assert_sound("slow-start/soaking/forced-sync", "slow-start/soaking/revert-replace-package", "--tell")


def test_a_rejected_nodewright_inherits_no_watch_from_a_deleted_one_of_its_name():
    """DAY-3."""
    assert_sound("back-config/config/forced-sync", "--tell")


@pytest.mark.parametrize("cell", ["plain/rebooting/edit-image", "guarded/rebooting/revert-image"])
def test_an_edit_of_the_image_during_a_reboot_costs_no_second_one(cell):
    """SAF-5, JOB-10."""
    ended = run_command(cell)
    assert (ended.returncode, ended.stdout.count("n0 reboots")) == (0, 1), ended.stdout


@pytest.mark.slow
@pytest.mark.parametrize("name", PLANTS)
def test_a_planted_bug_is_found(name):
    plant = PLANTS[name]
    ended = run_command(plant.history, "--first", "--plant", name)
    assert "observed -1" not in ended.stdout, "the bug no longer fits the code, and every reconcile crashes"
    histories = "|".join(map(re.escape, expand(plant.history)))
    assert re.search(rf"^({histories}): {plant.kind}", ended.stdout, re.MULTILINE), ended.stdout + ended.stderr


@pytest.mark.parametrize("name", PLANTS)
def test_a_planted_bug_still_fits_the_code(name):
    """What it replaces may have been renamed, which the test above would tell only in `make test-all`."""
    with PLANTS[name].bug():
        assert expand(PLANTS[name].history)


def test_there_are_as_many_planted_bugs_as_the_design_note_says():
    note = (Path(__file__).parents[2] / "docs" / "design" / "simulation.md").read_text(encoding="utf-8")
    assert f"{len(PLANTS)} planted bugs" in note


@pytest.mark.slow
def test_a_name_is_the_same_history_byte_for_byte():
    names = ("4", "faults/0-4", "edits/1")
    first, second = (re.findall(r"digest \w{32}", run_command(*names, "--digests").stdout) for _ in range(2))
    assert len(first) == 7
    assert first == second


@pytest.mark.slow
def test_a_failing_history_becomes_short():
    ended = run_command(PLANTS["fresh-run-each-time"].history, "--first", "--shrink", "--plant", "fresh-run-each-time")
    assert "runs again without a signal" in ended.stdout, ended.stdout + ended.stderr
    kept = ended.stdout.split('"happenings": [')[1].split("]")[0]
    assert kept.count('"do"') <= 3, kept
