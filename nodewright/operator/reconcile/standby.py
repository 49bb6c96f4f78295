"""Warms the engine's cache on a standby replica, so that the replica can plan as soon as it becomes the leader."""

from collections.abc import Callable, Collection
from typing import Final

from controller_runtime.clock import Clock

INTERVAL: Final = 20.0
"""Seconds between two refreshes. A new leader evaluates only what changed since the last one."""
PAUSE: Final = 0.05
"""Seconds between two steps of a refresh, in which the event loop serves webhooks and probes."""


class Standby:
    """Keeps the engine's cache of all NodeWrights warm while another replica leads."""

    def __init__(
        self,
        names: Callable[[], Collection[str]],
        prepare: Callable[[str], bool],
        *,
        is_leading: Callable[[], bool],
        clock: Clock,
    ) -> None:
        self._names = names
        self._prepare = prepare
        self._is_leading = is_leading
        self._clock = clock

    async def run(self) -> None:
        """Refresh the cache periodically until cancelled. Each refresh also drops the deleted NodeWrights."""
        names: Collection[str] = ()
        while True:
            before, names = names, self._names()
            for name in dict.fromkeys((*before, *names)):
                while not self._is_leading() and not self._prepare(name):
                    await self._clock.sleep(PAUSE)
            await self._clock.sleep(INTERVAL)
