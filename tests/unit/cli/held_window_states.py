"""States in which a MaintenancePolicy's calendar holds a node; registered like those of `held_states`."""

from tests.unit.cli.engine_sight import Shown
from tests.unit.cli.held_states import state
from tests.unit.engine.world import package

DESCRIBE = "kubectl describe maintenancepolicy fleet"


def _under(**spec) -> Shown:
    world = Shown("n1")
    world.maintain(**spec)
    world.cr(packages={"kernel": package(interrupt={"type": "reboot"})})
    world.settle()
    return world


@state(
    "OutsideWindow",
    "MaintenancePolicy fleet; next opening at 2025-06-15T22:00:00Z",
    "kubectl nodewright urgent",
    DESCRIBE,
)
def its_window_is_closed() -> Shown:
    """WIN-8"""
    return _under(windows=[{"start": "22:00", "duration": "1h"}])


@state("Frozen", "an active freeze, launch", "remove that freeze", DESCRIBE)
def a_freeze_holds() -> Shown:
    """WIN-8"""
    return _under(freezes=[{"name": "launch", "from": "2025-01-01T00:00:00Z"}])
