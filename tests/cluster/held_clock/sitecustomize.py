"""On the `PYTHONPATH` of a playground, this lets a test decide when time passes for the countdown of `revertAfter`.

The countdown runs only while the file `HOSTS_CLOCK_RUNS` exists, and then fifty times as fast.
"""

import asyncio
import os
import sys
from pathlib import Path

if "nodewright.simulator.playground_nodes" in sys.orig_argv:
    from nodewright.simulator.simulated_reverts import TICK_SECONDS, SimulatedReverts

    tick = SimulatedReverts._tick

    def held_tick(self, *host):
        self._tick_seconds = TICK_SECONDS / 50
        if Path(os.environ["HOSTS_CLOCK_RUNS"]).exists():
            tick(self, *host)
        else:
            asyncio.get_running_loop().call_later(self._tick_seconds, self._tick, *host)

    SimulatedReverts._tick = held_tick
