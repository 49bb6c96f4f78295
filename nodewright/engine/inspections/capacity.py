"""Limits the inspections of all NodeWrights together (INS-2)."""

from collections.abc import Mapping
from typing import Final

from nodewright.api import keys
from nodewright.engine.node.auxiliary_jobs import jobs_of_kind
from nodewright.engine.node.progress import seconds
from nodewright.model.snapshot import Snapshot

MOST_RUNNING: Final = 20
RESERVED: Final = 4
"""Drift detection leaves this many places free if any package uses `IfNeeded`, because rollouts wait for those."""
_ENDING_SECONDS: Final = 30.0
"""How long a deleted Job still counts. On a node that is down, it never goes away."""
_PLANNED_SECONDS: Final = 60.0


class Capacity:
    """Counts the running inspections, and remembers the planned Jobs that no snapshot shows yet."""

    def __init__(self) -> None:
        self._planned: dict[str, tuple[str, str, float]] = {}

    def free(self, snapshot: Snapshot, now: float) -> int:
        """Return how many inspections may start."""
        jobs = [job for cr in snapshot.crs for job in jobs_of_kind(snapshot, cr.name, keys.INSPECT_STAGE)]
        deleted = (job.metadata.deletion_timestamp for job in jobs if not job.finished)
        running = sum(at is None or now < seconds(at) + _ENDING_SECONDS for at in deleted)
        return MOST_RUNNING - running - len(self._planned.keys() - {job.metadata.name for job in jobs})

    def settle(self, snapshot: Snapshot, now: float) -> None:
        """Forget the planned Jobs whose writes have ended."""
        self._planned = {
            job: (cr, node, until)
            for job, (cr, node, until) in self._planned.items()
            if (node in snapshot.busy if cr == snapshot.cr.name else now < until)
        }

    def take(self, cr: str, jobs: Mapping[str, str], now: float) -> None:
        """Remember planned Jobs, given by node."""
        self._planned |= {job: (cr, node, now + _PLANNED_SECONDS) for node, job in jobs.items()}
