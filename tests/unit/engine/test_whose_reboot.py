"""Whose reboot it was, with `REAPPLY_ON_REBOOT`: the NodeWright's own, another NodeWright's or
nobody's (RTR-5, RTR-6).
"""

from typing import Any

import pytest

from tests.unit.engine.test_reboots import boot, ids, next_interrupt, world_of
from tests.unit.engine.world import World, package, replace


def interrupts(world: World) -> list[str]:
    """The interrupts that were started, by the package that won."""
    return [what.removeprefix("n1:").partition("-")[0] for what, _ in world.started if what.endswith(":interrupt")]


def test_reboots_of_two_nodewrights_do_not_call_for_each_other() -> None:
    """RTR-6: each reboots the node once; what the other's reboot undid is applied again, without a reboot of its own
    for it.
    """
    world = world_of("n1")
    for priority, name in enumerate(("kernel", "driver"), 1):
        world.cr(name, packages={name: package(interrupt={"type": "reboot"})}, priority=priority)
    boots = 0
    while boots < 6:
        world.settle()
        if not world.turn():
            break
        if len(interrupts(world)) > boots and not any(
            job.endswith(":interrupt") for cr in world.crs for job in world.running(cr)
        ):
            boots += 1
            boot(world, "n1", f"after interrupt {boots}")
    assert interrupts(world) == ["kernel", "driver"]
    assert [world.status("n1", cr) for cr in world.crs] == ["complete", "complete"]


def test_a_reboot_of_somebody_else_is_no_own_one_while_what_was_reapplied_waits() -> None:
    """RTR-5, RTR-6: the first change is the interrupt's, the second is nobody's; a pause between them makes no
    difference.
    """
    world = world_of("n1")
    world.cr(packages={"kernel": package(interrupt={"type": "reboot"}), "plain": package()})
    next_interrupt(world, "interrupt")
    boot(world, "n1", "second")
    world.outcomes = {}
    while ids(world)["n1"] != "second":
        world.step()
    world.order(pause="true")
    world.run()
    assert world.stages("n1") == {"kernel|1.0.0": "apply/in_progress"}
    world.started.clear()
    boot(world, "n1", "third")
    world.run()
    world.order(pause=None)
    world.run()
    assert "n1:plain-1.0.0:apply" in [what for what, _ in world.started]
    boot(world, "n1", "fourth")
    world.run()
    assert (interrupts(world), world.status("n1"), ids(world)) == (["kernel"], "complete", {"n1": "fourth"})


def test_a_reboot_after_a_service_was_restarted_is_no_own_one() -> None:
    """RTR-5: who reboots a node to mend its post-interrupt stage gets everything again, also where the package would
    reboot by itself.
    """
    world = world_of("n1")
    restart = {"type": "service", "services": ["kubelet"]}
    for value in ("1", "2"):
        kernel = package(interrupt={"type": "reboot"}, configMap={"a": value}, configInterrupts={"a": restart})
        world.cr(packages={"kernel": kernel, "plain": package()})
        next_interrupt(world, "interrupt")
        if value == "1":
            boot(world, "n1", "second")
        world.outcomes = {"n1:kernel-1.0.0:post-interrupt": "fail"} if value == "2" else {}
        world.run()
    assert world.stages("n1") == {"kernel|1.0.0": "post-interrupt/erroring", "plain|1.0.0": "config/complete"}
    world.started.clear()
    world.outcomes = {}
    boot(world, "n1", "third")
    world.run()
    assert "n1:plain-1.0.0:apply" in [what for what, _ in world.started]
    boot(world, "n1", "fourth")
    world.run()
    assert (interrupts(world), world.status("n1")) == (["kernel"], "complete")


def test_what_waited_for_its_uninstall_through_a_reboot_is_installed_again_when_that_is_cancelled() -> None:
    """RTR-5, CHG-9: what it was before the reboot is no more."""
    world = world_of("n1", "n2")
    on, off = ({"kernel": package(uninstall={"enabled": True, "apply": apply})} for apply in (False, True))
    world.cr(packages=on, interruptionBudget={"count": 1})
    world.run()
    world.outcomes = {"n1:kernel-1.0.0:uninstall": "hang"}
    world.cr(packages=off, interruptionBudget={"count": 1})
    world.run()
    boot(world, "n2", "second")
    world.run()
    assert world.stages("n2") == {"kernel|1.0.0": "uninstall/in_progress"}
    world.started.clear()
    world.cr(packages=on, interruptionBudget={"count": 1})
    world.run()
    assert [what for what, _ in world.started if what.startswith("n2")] == [
        "n2:kernel-1.0.0:apply",
        "n2:kernel-1.0.0:config",
    ]


@pytest.mark.parametrize("first", ["its dependent", "its stage"])
@pytest.mark.parametrize("cancelled", [False, True])
def test_what_is_to_be_uninstalled_after_something_else_is_not_forgotten_by_a_reboot(
    first: str, cancelled: bool
) -> None:
    """RTR-5, CHG-7: without its entry it would read uninstalled, with all its files on the host."""
    world = world_of("n1")

    def packages(*, apply: bool) -> dict[str, Any]:
        way: dict[str, Any] = {"uninstall": {"enabled": True, "apply": apply}}
        dependent = {"plain": package(dependsOn={"kernel": "1.0.0"}, **way)} if first == "its dependent" else {}
        return {"kernel": package(**way), **dependent}

    world.outcomes = {"n1:plain-1.0.0:uninstall": "hang"}
    if first == "its stage":
        world.outcomes = {"n1:kernel-1.0.0:apply": "hang"}
    world.cr(packages=packages(apply=False))
    world.run()
    world.cr(packages=packages(apply=True))
    world.run()
    boot(world, "n1", "second")
    world.settle()
    world.started.clear()
    world.outcomes = {}
    if cancelled:
        world.cr(packages=packages(apply=False))
    world.run()
    stages = [what.rpartition(":")[2] for what, _ in world.started if what.startswith("n1:kernel")]
    assert stages == (["apply", "config"] if cancelled else ["uninstall"])
    assert ("kernel|1.0.0" in world.stages("n1"), world.status("n1")) == (cancelled, "complete")


def test_what_older_software_installed_is_still_on_the_host_after_its_reboot() -> None:
    """RTR-6, CHG-6: it wrote no generation, by which a package that waits to be applied again is told from one that
    never was there.
    """
    world = world_of("n1")
    kernel: dict[str, Any] = {"interrupt": {"type": "reboot"}}
    world.cr(packages={"kernel": package(**kernel)})
    next_interrupt(world, "interrupt")
    (entry,) = world.state("n1").values()
    world.set_state("n1", {entry.key: replace(entry, generation=0)})
    boot(world, "n1", "second")
    world.order(pause="true")
    world.outcomes = {}
    world.run()
    world.cr(packages={"kernel": package("2.0.0", **kernel)})
    world.order(pause=None)
    world.started.clear()
    world.settle()
    assert [what for what, _ in world.started] == ["n1:kernel-2.0.0:apply"]  # SAF-6: the reboot undid the last one
    assert world.state("n1")["kernel|2.0.0"].upgrade_pending
