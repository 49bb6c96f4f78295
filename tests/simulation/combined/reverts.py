"""Hosts that revert a change which no pod confirms. A good change must never be reverted (RVT-3)."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from controller_runtime.testing.rules import Step
from nodewright.simulator.simulated_reverts import SimulatedReverts
from tests.faults.reading import entries
from tests.simulation.combined.judge.record import Host
from tests.simulation.combined.scenario import MAIN

if TYPE_CHECKING:
    from tests.simulation.combined.world import CombinedWorld


class Reverts(SimulatedReverts):
    def __init__(self, world: "CombinedWorld") -> None:
        super().__init__(lambda: world.kubelets, cuts_off=lambda _step: False, before_change=self._undo)
        self._world = world

    def _undo(self, step: Step) -> Callable[[], None]:
        return lambda: self._world.complain(f"RVT-3 reverted: {step.node} reverts a good change of {step.package}")

    def node_written(self, host: Host) -> None:
        if any("reverted" in each for each in entries(host.node, MAIN).values()):
            self._world.complain(f"RVT-6 invented: {host.name} is recorded as reverted, and no host was cut off")

    def at_the_end(self) -> None:
        for node, owner in self.unconfirmed():
            host = self._world.record.hosts[node]
            is_followed = any("unconfirmed" in each for each in entries(host.node, MAIN).values())
            if host.gone_at is None and not host.is_off and (not is_followed or host.reported(MAIN) == "complete"):
                self._world.complain(f"RVT-3 left: {node} would revert {owner} after its next boot")
