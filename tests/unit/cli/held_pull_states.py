"""The states in which a node waits for a pull or an inspection; registered like those of `held_states`."""

from tests.unit.cli.engine_sight import Shown
from tests.unit.cli.held_states import state
from tests.unit.engine.world import package
from tests.unit.inspection.fleets import IF_NEEDED, packages

PODS = "kubectl get pods -n nodewright -o wide -l nodewright.nvidia.com/name=tuning,nodewright.nvidia.com/stage=pull"


@state("PullingImages", "pulling images", "the pull finishes", PODS)
def its_images_are_pulled() -> Shown:
    """WRK-2"""
    world = Shown("n1")
    world.cr(packages={"kernel": package()}, prePullImages=True)
    world.settle()
    return world


@state("Inspecting", "need the interrupt", "the inspections finish", PODS.replace("=pull", "=inspect"))
def its_host_is_inspected() -> Shown:
    """INS-7"""
    world = Shown("n1")
    world.cr(packages=packages(**IF_NEEDED))
    world.settle()
    return world
