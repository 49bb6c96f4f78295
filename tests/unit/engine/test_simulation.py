"""Random histories: whatever people, kubelets and crashes do, the budget holds, nothing runs twice, and it ends
complete and silent.
"""

import pytest

from tests.examples import seeds
from tests.unit.engine.fleets import Fleet
from tests.unit.engine.histories import History
from tests.unit.engine.hosts import Truth
from tests.unit.engine.lives import Life
from tests.unit.engine.restless import Restless


def play(history: History, steps: int, *, mend: bool = True) -> None:
    """The whole history; a failure prints how it came to it."""
    try:
        for _ in range(steps):
            history.step()
        if mend:
            history.mend()
    except BaseException:
        print("\n".join(history.trace[-80:]))
        raise


@pytest.mark.parametrize("seed", seeds(range(20)))
def test_a_rollout_survives_crashes_failures_and_edits(seed: int) -> None:
    """LIF-2, ROL-10, ROL-13, ROL-14, ROL-15: with the strict budget at every instant."""
    play(History(seed, wild=False), 120)


@pytest.mark.parametrize("seed", seeds(range(100, 120)))
def test_a_rollout_survives_nodes_that_come_go_and_are_ignored(seed: int) -> None:
    """ROL-1, ROL-2, ROL-12, ROL-19."""
    play(History(seed, wild=True), 120)


@pytest.mark.parametrize("seed", seeds(range(200, 212)))
def test_two_rollouts_in_order_survive_each_other(seed: int) -> None:
    """ROL-17, ROL-18."""
    play(History(seed, wild=True, crs=("tuning", "zoning")), 160)


@pytest.mark.parametrize("seed", seeds(range(300, 316)))
def test_packages_with_all_that_a_package_may_have_end_complete_and_leave_nothing(seed: int) -> None:
    """INT-1, INT-16, CHG-1 to CHG-13, RTR-1, RTR-5: in every fourth history the deletion comes in the middle."""
    life = Life(seed, wild=seed % 2 == 0, crs=("tuning", "zoning") if seed % 5 == 0 else ("tuning",))
    play(life, 100, mend=seed % 4 != 0)
    life.leave()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(400, 412))
def test_several_rollouts_by_compartments_survive_each_other(seed: int) -> None:
    """ROL-6 to ROL-17, INT-3, INT-11: no batch is exceeded, a stop holds and is told, no cordon is nobody's."""
    fleet = Fleet(seed, crs=("tuning", "zoning", "gauging")[: 2 + seed % 2])
    play(fleet, 70, mend=seed % 4 != 0)
    fleet.leave()


@pytest.mark.parametrize("seed", seeds(range(500, 508)))
def test_what_reads_complete_is_on_the_hosts_and_what_was_deleted_is_not(seed: int) -> None:
    """LIF-9, CHG-1 to CHG-11: changes land in the middle of one another."""
    truth = Truth(seed, wild=True)
    play(truth, 60, mend=seed % 4 != 0)
    truth.leave()


@pytest.mark.parametrize("seed", seeds(range(500, 512)))
def test_a_rollout_survives_selectors_and_barriers_that_change(seed: int) -> None:
    """ROL-1, ROL-10 to ROL-13, ROL-17: statuses add up, batches are evaluated by their members, and nobody starves
    unmended.
    """
    restless = Restless(seed, crs=("tuning", "zoning")[: 1 + seed % 2])
    play(restless, 70, mend=False)
    restless.rest()
    restless.mend()
