"""The guarantees hold when features and events are combined, and the judge notices when they do not."""

import ast
import json
import re
import zlib
from functools import partial
from itertools import groupby, islice
from pathlib import Path

import pytest

from tests.simulation.combined.events import EVENTS
from tests.simulation.combined.generator import draw
from tests.simulation.combined.machines import HARMS, TRAITS
from tests.simulation.combined.plans import is_in_flight
from tests.simulation.combined.plants import PLANTS
from tests.simulation.combined.table import CELLS, MOMENTS
from tests.simulation.command import SEEDS, run_command

pytestmark = pytest.mark.timeout(2500)

HERE = Path(__file__).parent
SCATTERED = sorted(CELLS, key=lambda name: (name.split("/")[1], zlib.crc32(name.encode())))
SAMPLE = [name for _, cells in groupby(SCATTERED, key=lambda name: name.split("/")[1]) for name in islice(cells, 2)]
"""Two events at each moment. `make test-all` plays every cell."""


play = partial(run_command, "tests.simulation.combined")


def assert_sound(*histories: str) -> None:
    ended = play(*histories, "--tell")
    assert ended.returncode == 0, ended.stdout + ended.stderr


@pytest.mark.parametrize("histories", [["case/*"], SAMPLE, ["0-5"]], ids=["cases", "cells", "seeds"])
def test_the_guarantees_hold_in_a_sample(histories):
    """GUA-1, GUA-2, GUA-3, GUA-4, GUA-5, GUA-6, GUA-7, RBK-4, RBK-6."""
    assert_sound(*histories)


@pytest.mark.slow
def test_the_seeds_that_found_a_bug_stay_sound():
    """GUA-1 to GUA-7, INS-7, JOB-15b."""
    assert_sound(
        "7124", "7252", "7262", "7265", "7391", "7482", "mixed/complete/roll-back", "mixed/complete/version-in-freeze"
    )


@pytest.mark.parametrize("cell", ["plain/rebooting/edit-image", "guarded/rebooting/revert-image"])
def test_an_edit_of_the_image_during_a_reboot_costs_no_second_one(cell):
    """SAF-5, JOB-10."""
    ended = play(cell)
    assert (ended.returncode, ended.stdout.count("n0 reboots")) == (0, 1), ended.stdout


@pytest.mark.slow
@pytest.mark.parametrize("row", sorted({name.rpartition("/")[0] for name in CELLS}))
def test_the_guarantees_hold_for_every_event_at_every_moment(row):
    """GUA-1 to GUA-7, LIF-1."""
    assert_sound(f"{row}/*")


@pytest.mark.slow
@pytest.mark.parametrize("start", range(0, SEEDS, 50))
def test_the_guarantees_hold_for_any_combination_of_features(start):
    """Also BUD-1, BUD-4, BUD-5, BUD-8, BUD-10, WIN-1 to WIN-4, WIN-7, HLT-2 to HLT-5, HLT-7 to HLT-9, WRK-1 to WRK-6,
    WRK-9, SAF-1 to SAF-3, ROL-6, ROL-12, ROL-14 and ROL-16.
    """
    assert_sound(f"{start}-{min(start + 50, SEEDS) - 1}")


@pytest.mark.slow
@pytest.mark.parametrize("name", PLANTS)
def test_a_planted_bug_is_found(name):
    plant = PLANTS[name]
    ended = play(plant.history, "--plant", name)
    assert f"{plant.history}: {plant.kind}" in ended.stdout, ended.stdout + ended.stderr


@pytest.mark.parametrize("name", PLANTS)
def test_a_planted_bug_still_fits_the_code(name):
    with PLANTS[name].bug() as replacement:
        assert callable(replacement)


@pytest.mark.slow
def test_a_replay_has_the_same_timeline():
    first, second = (play("4").stdout.splitlines()[:-1] for _ in range(2))
    assert len(first) > 20
    assert first == second


def test_the_sample_has_every_moment():
    assert {name.split("/")[1] for name in SAMPLE} >= set(MOMENTS)


def test_the_seeds_draw_every_event_harm_and_trait():
    drawn = [draw(seed) for seed in range(500)]
    assert {each["do"] for scenario in drawn for each in scenario.happenings} >= EVENTS.keys()
    assert {scenario.harm.get("effect") for scenario in drawn} >= HARMS.keys()
    assert {each for scenario in drawn for traits in scenario.traits.values() for each in traits} == TRAITS.keys()


def test_every_two_features_meet_in_some_seed():
    features = (
        "interruptionBudget", "strategy", "maxUnavailable", '"together": true', "windows", "freezes", "soak",
        "approveAfter", "BeforeNode", "Rolling", '"prePullImages": true', "Defer", '"runtimeRequired": true',
        '"driver.conf": "b"', '"enabled": true', "kernel", "onHalt",
    )  # fmt: skip
    texts = [json.dumps([each.crs, each.policies, each.deployment_policy]) for each in map(draw, range(500))]
    assert not [(a, b) for a in features for b in features if not any(a in text and b in text for text in texts)]


@pytest.mark.parametrize("path", sorted((HERE / "combined" / "judge").glob("*.py")), ids=lambda path: path.name)
def test_the_judge_imports_nothing_of_the_product_and_reads_no_pick(path):
    source = path.read_text(encoding="utf-8")
    imports = [
        ast.unparse(each) for each in ast.walk(ast.parse(source)) if isinstance(each, ast.Import | ast.ImportFrom)
    ]
    assert not [each for each in imports if re.search(r"\b(nodewright|pick|entries|claimed)\b", each)]
    assert set(re.findall(r"\{KEY\}/(\w+)", source)) <= {"cordon_", "status_", "rollback"}


@pytest.mark.parametrize(("node", "is_excused"), [("written", True), ("idle", False)])
def test_a_cached_plan_may_differ_only_on_a_node_whose_write_is_in_flight(node, is_excused):
    """LIF-1."""
    states = ("status", "build", "nodeState")
    for difference in (
        (("outcomes", node, "entries"), {"a": 1}, {}),
        (("drains",), {node}, set()),
        (states, {node: 1, "same": 1}, {"same": 1}),
        ((*states, node, "tools|1.0.0", "state"), "in_progress", "complete"),
    ):
        assert is_in_flight(*difference, {"written"}) == is_excused
    assert not is_in_flight(states, {"written": 1, "idle": 1}, {"idle": 2}, {"written"})
    assert not is_in_flight(("status", "build", "nodeStatus", "written"), "waiting", "complete", {"written"})
