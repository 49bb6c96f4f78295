"""Hosts that revert a change which no pod confirms, and a driver that cuts its node off (RVT-4, RVT-8)."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from controller_runtime.testing.rules import Outcome, Step
from nodewright.agent.revert_contract import RELEASE
from nodewright.simulator.simulated_reverts import SimulatedReverts
from tests.faults.reading import entries
from tests.simulation.combined.judge.record import Content, Host
from tests.simulation.combined.scenario import MAIN

if TYPE_CHECKING:
    from tests.simulation.combined.world import CombinedWorld

_DRIVER = (MAIN, "driver")


class Reverts(SimulatedReverts):
    def __init__(self, world: "CombinedWorld") -> None:
        super().__init__(lambda: world.kubelets, cuts_off=self._is_cut_off, before_change=self._arm)
        self._world, self._record = world, world.record
        self._ever_reverted: set[Host] = set()
        self._is_releasing = False

    def decide(self, step: Step) -> Outcome | None:
        """A pod that ends the protection undoes a change which awaits its interrupt. That is no revert (RVT-3)."""
        self._is_releasing = step.arguments[:1] == (RELEASE,)
        outcome = super().decide(step)
        self._is_releasing = False
        return outcome

    def _content(self, step: Step) -> Content:
        return Content(step.version, self._record.config_of(step.cr, step.package, step.version))

    def _is_cut_off(self, step: Step) -> bool:
        """Only a protected change is harmful here. Without `revertAfter` it would be the harm `dies`."""
        world, host = self._world, self._record.hosts[step.node]
        if (step.package, step.stage) != ("driver", "config") or step.node not in dict(self.unconfirmed()):
            return False
        if world.machines.effect_of(host, self._content(step)) != "cuts-off":
            return False
        world.note(f"the driver cuts {host.name} off")
        world.disturb(host, "harm")
        host.cut_off_at = self._record.now
        world.reach("cut-off", host)
        return True

    def _arm(self, step: Step) -> Callable[[], None]:
        world, host = self._world, self._record.hosts[step.node]
        if (rollout := self._record.rollouts.get(step.cr)) is not None:
            world.observer.call("armed", rollout, host, self._content(step))
        host.cut_off_at, host.rerun = None, False
        restore_files = world.host_agents.saved(host)

        def revert() -> None:
            world.note(f"{host.name} {'undoes' if self._is_releasing else 'reverts'} its change")
            restore_files()
            host.installed[_DRIVER] = None
            host.pending.pop(_DRIVER, None)
            host.unfinished.discard(_DRIVER)
            if self._is_releasing:
                return
            world.observer.call("reverted", host)
            self._ever_reverted.add(host)
            if (change := host.changes.get(MAIN)) is not None:
                change.failed_stage = "driver config"
            world.disturb(host, "harm")
            world.reach("reverting", host)

        return revert

    def node_written(self, host: Host) -> None:
        if host not in self._ever_reverted and any("reverted" in each for each in entries(host.node, MAIN).values()):
            self._world.complain(f"RVT-6 invented: {host.name} is recorded as reverted, and has reverted nothing")

    def at_the_end(self) -> None:
        for node, owner in self.unconfirmed():
            host = self._record.hosts[node]
            is_followed = any("unconfirmed" in each for each in entries(host.node, MAIN).values())
            if host.gone_at is None and not host.is_off and (not is_followed or host.reported(MAIN) == "complete"):
                self._world.complain(f"RVT-3 left: {node} would revert {owner} after its next boot")
