"""States in which a MaintenancePolicy's limits hold a node; registered like those of `held_states`."""

from tests.unit.cli.engine_sight import Shown
from tests.unit.cli.held_states import state
from tests.unit.engine.world import package

DESCRIBE = "kubectl describe maintenancepolicy fleet"


def _under(racks: dict[str, str], **spec) -> Shown:
    world = Shown(*racks)
    for node, rack in racks.items():
        world.label(node, rack=rack)
    world.maintain(**spec)
    world.cr(packages={"kernel": package(interrupt={"type": "reboot"})})
    world.settle()
    return world


@state("BudgetExhausted", "MaintenancePolicy fleet allows no more", "raise maxUnavailable", DESCRIBE)
def the_policy_has_no_room() -> Shown:
    """BUD-12"""
    return _under({"n1": "a"}, maxUnavailable={"count": 0})


@state("DomainBusy", "limit of open domains", "of an open domain complete", DESCRIBE)
def another_domain_is_open() -> Shown:
    """BUD-12"""
    return _under({"n1": "b", "n2": "a"}, topology={"key": "rack"})


@state("DomainTooLarge", "domain is too large", "turn off topology.together", DESCRIBE)
def its_domain_never_fits() -> Shown:
    """BUD-6"""
    return _under({"n1": "a", "n2": "a"}, topology={"key": "rack", "together": True}, maxUnavailable={"count": 1})
