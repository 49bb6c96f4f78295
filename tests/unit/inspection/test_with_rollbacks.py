"""Repairs and `IfNeeded` around a rollback, with the real agent."""

import pytest

from tests.unit.engine.cluster import package
from tests.unit.inspection.fleets import (
    CONF,
    HOUR,
    IF_NEEDED,
    REPAIR,
    REPORT,
    REQUEST,
    SWAPPINESS,
    SYSCTL,
    Fleet,
    packages,
)
from tests.unit.rollback import fleets as rollbacks

REBOOTS = {"interrupt": {"type": "reboot"}}
ON_REQUEST = {"host": {"rebootWhenRequired": True}, **IF_NEEDED, **REPAIR}
AUTOMATIC = {"onHalt": "Rollback"}


class Hosts(Fleet, rollbacks.Fleet):
    def change_node(self, name, **changes):
        """Count no cordons: nodes are labelled before the counter exists."""
        rollbacks.Fleet.change_node(self, name, **changes)

    def put(self, wanted, driver="1.0.0", **spec):
        self.cr(packages=wanted | {"driver": package(driver)}, interruptionBudget={"count": 1}, **spec)
        self.wait(600)
        self.boots.clear()

    def request_reboots(self):
        for host in self.hosts.values():
            host.put(REQUEST)
        self.inspect_now()
        self.wait(600)


@pytest.fixture
def world(tmp_path):
    world = Hosts(tmp_path, 2)
    world.outcomes["n1:driver-2.0.0:config"] = "fail"
    return world


def test_a_rollback_does_not_turn_repairs_on(world):
    """RBK-4."""
    world.put(packages(**REPAIR))
    world.put(packages(**REPORT))
    world.hosts["n2"].put(CONF, "hotfix")
    world.put(packages(**REPORT), "2.0.0", health=AUTOMATIC)
    world.wait(2 * HOUR)
    assert (world.says("Stalled"), world.hosts["n2"].text(CONF)) == ("RolledBack", "hotfix")


def test_a_change_that_always_interrupted_is_undone_with_an_interrupt(world):
    """RBK-4."""
    world.put(packages(SYSCTL, **IF_NEEDED))
    world.put(packages({"sysctls": {"vm.swappiness": 5}}, **REBOOTS))
    world.rollback()
    assert world.boots == {"n1": 1, "n2": 1}


def test_a_later_repair_does_not_get_the_withdrawn_interrupt(world):
    """RBK-4."""
    world.put(packages(SYSCTL, **REPAIR))
    world.put(packages(**REBOOTS, **REPAIR))
    world.rollback()
    world.hosts["n2"].put(SWAPPINESS, "30\n")
    world.wait(2 * HOUR)
    assert (world.boots, world.hosts["n2"].text(SWAPPINESS).strip()) == ({"n1": 1, "n2": 1}, "1")


def test_a_later_repair_soaks(world):
    """RBK-4, RBK-5."""
    world.put(packages(**ON_REQUEST))
    world.put(packages(**ON_REQUEST), "2.0.0", health=AUTOMATIC | {"soak": "30m"})
    assert world.says("Stalled") == "RolledBack"
    world.request_reboots()
    assert len(world.boots) == 1


def test_a_failed_repair_starts_no_rollback(world):
    """RBK-7."""
    world.put(packages(**ON_REQUEST))
    world.put(packages(**ON_REQUEST, stageTimeout="20m"), health=AUTOMATIC)
    world.outcomes["n1:os-1.0.0:post-interrupt"] = "fail"
    world.request_reboots()
    assert (world.says("RolledBack"), world.says("Stalled")) == (None, "TooManyFailures")


@pytest.mark.parametrize("withdrawn", [{"interval": "24h"}, {"interval": "1h"}, None])
def test_a_rollback_keeps_drift_detection_that_has_only_defaults(world, withdrawn):
    """RBK-3."""
    world.put(packages(driftDetection={"interval": "24h"}))
    world.put(packages(**({"driftDetection": withdrawn} if withdrawn else {}), stageTimeout="5m"), "2.0.0")
    world.rollback()
    world.hosts["n2"].put(CONF, "drifted")
    world.inspect_now()
    assert world.says("Drifted")


def test_the_agent_undoes_a_withdrawn_file_with_its_reboot_after_a_revert(world):
    """RBK-4."""
    world.put(packages(SYSCTL))
    world.outcomes["n1:os-1.0.0:post-interrupt"] = "fail"
    world.put(packages(**REBOOTS), health={"stableFor": "1s"})
    world.outcomes.clear()
    world.cr(packages=packages(SYSCTL) | {"driver": package()}, health={"stableFor": "1s"})
    world.wait(600)
    assert (world.boots, (world.hosts["n1"] / CONF).exists(), world.says("Ready")) == (
        {"n1": 1},
        False,
        "NodesConverged",
    )
