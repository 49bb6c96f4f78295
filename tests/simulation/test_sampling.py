"""Samples and shards leave no history out."""

import pytest

from tests.simulation.catalogue import expand
from tests.simulation.combined.events import EVENTS
from tests.simulation.combined.table import CELLS
from tests.simulation.sampling import SAMPLES, share_of

DAYS = [{"NODEWRIGHT_SAMPLE_SEED": str(740_000 + day), "NODEWRIGHT_SHARD": ""} for day in range(SAMPLES)]
SHARDS = [{"NODEWRIGHT_SAMPLE_SEED": str(7 * k), "NODEWRIGHT_SHARD": f"{k}/8"} for k in range(1, 9)]


@pytest.mark.parametrize("runs", [DAYS, SHARDS, [{"NODEWRIGHT_SHARD": "1/1"}]], ids=["days", "shards", "whole"])
def test_the_runs_together_play_each_history_once(runs):
    assert sorted(name for each in runs for name in share_of(each).among(CELLS)) == sorted(CELLS)
    seeds = expand("6-499")
    assert sorted(name for each in runs for name in share_of(each).block_of(seeds)) == sorted(seeds)


@pytest.mark.parametrize("environment", DAYS)
def test_a_sample_has_every_kind_of_seed(environment):
    assert {int(seed) % 8 for seed in share_of(environment).block_of(expand("2-99"))} == set(range(8))


@pytest.mark.parametrize("environment", DAYS)
def test_a_sample_has_every_row_and_every_event(environment):
    rows, _, columns = zip(*(name.rpartition("/") for name in share_of(environment).among(CELLS)), strict=True)
    assert set(rows) == {name.rpartition("/")[0] for name in CELLS}
    assert set(columns) >= EVENTS.keys()


@pytest.mark.parametrize("shard", ["0/8", "9/8", "3", "1/0"])
def test_a_shard_that_does_not_exist_is_rejected(shard):
    with pytest.raises(ValueError, match="write K/N"):
        share_of({"NODEWRIGHT_SHARD": shard})
