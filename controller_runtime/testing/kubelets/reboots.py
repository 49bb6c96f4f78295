"""How a simulated machine shuts down and boots. Every boot gives the node a new boot ID."""

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable

from controller_runtime.testing.kubelets.node_body import READY, SHUTTING_DOWN, UNKNOWN
from controller_runtime.testing.kubelets.nodes import Nodes, Power, SimulatedNode
from controller_runtime.testing.kubelets.timing import Timing
from controller_runtime.testing.rules import Kind, Outcome
from controller_runtime.transport import InternalError, NotFound, ServerTimeout, TooManyRequests, TransportError

_logger = logging.getLogger(__name__)


class Reboots:
    """Turns simulated machines off and on.

    It calls `shutting_down`, `went_down` and `booted` so that the kubelets can update their pods.
    """

    def __init__(
        self,
        nodes: Nodes,
        timing: Timing,
        *,
        went_down: Callable[[SimulatedNode], None],
        booted: Callable[[SimulatedNode], None],
        shutting_down: Callable[[SimulatedNode], None] = lambda _: None,
    ) -> None:
        self._nodes = nodes
        self._timing = timing
        self._went_down = went_down
        self._booted = booted
        self._shutting_down = shutting_down

    async def requested(self, node: SimulatedNode, outcome: Outcome) -> None:
        """Carry out a reboot that a container requested.

        `outcome` sets the shutdown delay and whether the node boots.
        """
        boot_id = node.boot_id
        if outcome.kind is Kind.GRACEFUL_SHUTDOWN and node.up:
            await self._announce_shutdown(node)
        if node.boot_id != boot_id:
            return
        if outcome.shutdown_seconds is not None and not await self._same_boot_after(node, outcome.shutdown_seconds):
            return
        if outcome.kind is Kind.NEVER_BOOT:
            await self._stay_off(node)
        else:
            await self.reboot(node)

    async def reboot(self, node: SimulatedNode, *, seconds: float | None = None) -> None:
        """Power the node off now, and boot it after `seconds`. Do nothing if the node is already off."""
        away = self._timing.boot_seconds / self._timing.speed if seconds is None else seconds
        if self._power_off(node) and await self._same_boot_after(node, away):
            await self.power_on(node)

    async def power_on(self, node: SimulatedNode) -> None:
        """Boot the machine if it is off."""
        if node.power is not Power.OFF:
            return
        node.power = Power.BOOTING
        try:
            await persist(lambda: self._nodes.boot(node), f"booting node {node.name}")
        finally:
            node.power = Power.ON
        self._booted(node)

    async def _announce_shutdown(self, node: SimulatedNode) -> None:
        async def mark_not_ready() -> None:
            if node.up and node.shutting_down:
                with contextlib.suppress(NotFound):
                    await self._nodes.patch_ready(node, "False", SHUTTING_DOWN)
                    if node.up and not node.shutting_down:  # it booted while the request was in flight
                        await self._nodes.patch_ready(node, "True", READY)

        node.shutting_down = True
        self._shutting_down(node)
        await persist(mark_not_ready, f"marking node {node.name} as shutting down")

    def _power_off(self, node: SimulatedNode) -> bool:
        if node.power is not Power.ON:
            return False
        node.power, node.up, node.shutting_down = Power.OFF, False, False
        self._went_down(node)
        return True

    async def _stay_off(self, node: SimulatedNode) -> None:
        """Power the node off permanently, and set its Ready condition to Unknown after `Timing.silence_seconds`.

        Normally the node controller sets that condition when heartbeats stop, but a simulation may run without
        heartbeats.
        """

        async def mark_unknown() -> None:
            if node.power is Power.OFF and self._nodes.get(node.name) is node:
                with contextlib.suppress(NotFound):
                    await self._nodes.patch_ready(node, "Unknown", UNKNOWN)
                    if node.up:  # it booted while the request was in flight
                        await self._nodes.patch_ready(node, "True", READY)

        silence = self._timing.silence_seconds / self._timing.speed
        if self._power_off(node) and await self._same_boot_after(node, silence):
            await persist(mark_unknown, f"marking node {node.name} as Unknown")

    async def _same_boot_after(self, node: SimulatedNode, seconds: float) -> bool:
        """Wait for `seconds`. Return False if the node was deleted or has booted during the wait."""
        boot_id = node.boot_id
        await asyncio.sleep(seconds)
        return self._nodes.get(node.name) is node and node.boot_id == boot_id


async def persist(act: Callable[[], Awaitable[None]], what: str) -> None:
    """Call `act`. If the server fails or does not respond, retry every second, and raise the error after a minute."""
    for _ in range(60):
        try:
            await act()
        except (InternalError, ServerTimeout, TooManyRequests, TransportError) as error:
            _logger.warning("%s: %s", what, error)
            await asyncio.sleep(1.0)
        else:
            return
    await act()
