"""Limits the number of finished Jobs, and so the number of finished pods (JOB-18).

With too many finished pods, Kubernetes' pod garbage collector would start deleting those of other workloads.
"""

import logging
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Final

import anyio

from controller_runtime.backoff import Doubling
from controller_runtime.election import NotLeaderError
from controller_runtime.transport import ApiError, Client, TransportError
from nodewright.api import keys
from nodewright.model.objects import Job, nodewright_uid
from nodewright.operator.caches import api_resources
from nodewright.operator.caches.informers import Stores
from nodewright.operator.writes.observed_writes import Cluster, StaleCache, Target, is_refusal

_log = logging.getLogger(__name__)
PAUSE_SECONDS: Final = 10.0
REFUSED_SECONDS: Final = 3600.0
"""How long to skip a Job whose deletion was rejected."""
_FAILED: Final = Doubling(first=PAUSE_SECONDS, longest=600.0)
_MOST_REFUSALS: Final = 10
AT_ONCE: Final = 16
"""The number of concurrent deletions. Deleting one at a time could not keep up with a large rollout."""

Surplus = Callable[[Iterable[Job], int], list[Job]]
"""A function that chooses which Jobs to delete to stay within `retain`.

It chooses the oldest succeeded Jobs, and never a failed Job.
"""


class JobRetention:
    """Deletes the finished Jobs that exceed `JOB_RETAIN`, shortly after any Job changes. Runs on the leader."""

    def __init__(self, client: Client, stores: Stores, *, retain: int, surplus: Surplus) -> None:
        self._cluster = Cluster(client)
        self._stores = stores
        self._retain = retain
        self._surplus = surplus
        self._refused: dict[str, float] = {}
        """Maps the UID of each Job whose deletion was rejected to the time until which that Job is skipped."""
        self._changed = anyio.Event()
        stores.jobs.subscribe(lambda _change: self._changed.set())

    async def run(self) -> None:
        """Call `sweep` after Jobs change, at most every ten seconds, until cancelled. Back off after a failure."""
        failures = 0
        while True:
            if await self.sweep():
                failures = 0
                await anyio.sleep(PAUSE_SECONDS)
                await self._changed.wait()
            else:
                failures += 1
                await anyio.sleep(_FAILED.after(failures))
            self._changed = anyio.Event()

    async def sweep(self) -> bool:
        """Delete the finished Jobs that exceed `JOB_RETAIN`, and return whether all of them were deleted.

        A single rejected deletion does not stop the others. If many deletions are rejected, or one fails for another
        reason, the remaining Jobs are left for the next call.
        """
        if len(self._stores.jobs.keys()) <= self._retain:
            return True
        # Ignore Jobs that have our labels but another owner (JOB-18, CON-13).
        owners = {cr.metadata.uid for cr in self._stores.nodewrights.values()}
        ours = [job for job in self._stores.jobs.values() if nodewright_uid(job) in owners]
        now, there = anyio.current_time(), {job.metadata.uid for job in ours}
        self._refused = {uid: until for uid, until in self._refused.items() if uid in there and until > now}
        others = [job for job in ours if job.metadata.uid not in self._refused]
        left = max(self._retain - len(self._refused), 0)
        sweep = _Sweep(iter(self._surplus(others, left) or self._surplus(ours, self._retain)))
        async with anyio.create_task_group() as group:
            for _ in range(AT_ONCE):
                group.start_soon(self._delete, sweep)
        return not sweep.ended and not sweep.refusals

    async def _delete(self, sweep: "_Sweep") -> None:
        """Delete the Jobs in `sweep` one at a time, until none is left or failures have ended the sweep early."""
        for job in sweep.left:
            meta = job.metadata
            target = Target(
                api_resources.JOB, self._stores.jobs, meta.name, meta.uid, self._stores.namespace, keys.LABEL_NAME
            )
            try:
                await self._cluster.delete(target, resource_version=target.resource_version, propagation="Background")
            except StaleCache:
                continue
            except NotLeaderError:
                sweep.ended = True
            except (ApiError, TransportError) as error:
                _log.warning("cannot delete finished Job %s to stay within JOB_RETAIN: %s", meta.name, error)
                if is_refusal(error):
                    sweep.refusals += 1
                    self._refused[meta.uid] = anyio.current_time() + REFUSED_SECONDS
                sweep.ended = sweep.ended or not is_refusal(error) or sweep.refusals >= _MOST_REFUSALS
            if sweep.ended:
                return


@dataclass(slots=True)
class _Sweep:
    """The Jobs that one call of `sweep` still has to delete.

    The call ends early if many deletions are rejected, or if a deletion fails for another reason.
    """

    left: Iterator[Job]
    refusals: int = 0
    ended: bool = False
