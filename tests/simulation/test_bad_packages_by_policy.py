"""Bad packages under a DeploymentPolicy and the simulation's faults, and planted bugs that are found."""

from unittest import mock

import pytest

from nodewright.engine.rollout.batch import Batch
from tests.simulation.bad_packages_by_policy import BadPackageWorld
from tests.simulation.by_policy import scenario_of
from tests.simulation.checks import Histories

HISTORIES = Histories(scenario_of, BadPackageWorld)
HARMFUL = [25, 38, 44, 83, 92]
"""Seeds in which failed nodes fill a compartment's budget."""
MORE_HARMFUL = [8, 11, 12, 13, 18, 58, 59, 94, 96, 98, 100, 107, 114, 131, 132, 140, 147, 155, 172, 175, 182, 187, 196]


@pytest.mark.parametrize("seed", [*HARMFUL, *(pytest.param(seed, marks=pytest.mark.slow) for seed in MORE_HARMFUL)])
def test_a_bad_package_stays_inside_the_budget_of_each_compartment(seed):
    """SAF-1, SAF-2, SAF-3."""
    HISTORIES.assert_sound(seed)


@pytest.mark.parametrize(("seed", "with_strategy"), [(25, False), (38, True)])
def test_failed_nodes_that_free_their_places_are_found(seed, with_strategy):
    """SAF-1 without a strategy, SAF-2 with one."""
    used_up = Batch._used_up

    def forgetful(batch, more=0):
        return None if (batch._compartment.strategy is not None) == with_strategy else used_up(batch, more)

    assert HISTORIES.broken_by(seed, lambda: mock.patch.object(Batch, "_used_up", forgetful)) == "compartment"
