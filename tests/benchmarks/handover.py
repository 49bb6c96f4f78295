"""A standby takes over from a leader that is stopped, then an operator starts where nobody leads: both timed until
their first write.
"""

import asyncio
import os
import signal
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec

from controller_runtime.testing.control_plane import Cluster
from controller_runtime.transport import Client, PatchType, load_config
from nodewright.operator.caches.api_resources import NODEWRIGHT
from nodewright.simulator.processes import Processes
from tests.benchmarks import probes
from tests.benchmarks.operator_process import LEASE, start_operator

WARM_SECONDS = 30.0
"""How long the standby has run when the leader stops."""


async def hand_over(
    cluster: Cluster, processes: Processes, kubeconfig: Path, *, leader: int, cr: str
) -> list[tuple[str, str]]:
    """What was measured, line by line. `leader` is the process named `operator`; the write is the status of an edit of
    `cr`.
    """
    async with Client(await load_config(cluster.admin_kubeconfig), user_agent="handover") as client:
        standby = start_operator(processes, kubeconfig, profile=None, more={"POD_NAME": "standby"}, name="standby")
        await asyncio.sleep(WARM_SECONDS)
        stopped = time.monotonic()
        os.kill(leader, signal.SIGTERM)
        await _until(client, LEASE, lambda lease: str(lease["spec"].get("holderIdentity")).startswith("standby"))
        held = time.monotonic() - stopped
        await _until(client, NODEWRIGHT.path(cr), await _edit(client, cr, 50))
        written = time.monotonic() - stopped
        processes.stop("operator")
        peak = probes.peak_rss_mib(standby)
        processes.stop("standby")
        is_observed, started = await _edit(client, cr, 60), time.monotonic()
        start_operator(processes, kubeconfig, profile=None, more={"POD_NAME": "anew"}, name="anew")
        await _until(client, NODEWRIGHT.path(cr), is_observed)
        return [
            ("a standby takes over", f"{held:.2f} s after SIGTERM, its first write after {written:.2f} s"),
            ("standby's peak memory", f"{peak:.0f} MiB"),
            ("a new operator's first write", f"{time.monotonic() - started:.2f} s after its start"),
        ]


async def _edit(client: Client, cr: str, percent: int) -> Callable[[Any], bool]:
    """Another budget, which nothing follows from but a write of status; tells of a NodeWright whether its status knows
    of it.
    """
    budget = {"spec": {"interruptionBudget": {"percent": percent}}}
    edited = msgspec.json.decode(await client.patch(NODEWRIGHT, cr, budget, PatchType.MERGE))
    return lambda found: found["status"].get("observedGeneration", 0) >= edited["metadata"]["generation"]


async def _until(client: Client, path: str, holds: Callable[[Any], bool]) -> None:
    """Read the object until that is true of it. Raises TimeoutError after five minutes."""
    async with asyncio.timeout(300):
        while not holds(msgspec.json.decode((await client.request("GET", path, timeout=30.0)).body)):  # noqa: ASYNC110
            await asyncio.sleep(0.05)
