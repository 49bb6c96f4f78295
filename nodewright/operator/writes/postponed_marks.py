"""Marks of succeeded Jobs that wait for a quiet moment during a large rollout (JOB-3a; `docs/design/postponed-marks.md`).

A mark costs the API server as much as a new Job, and no node waits for it. Like all that the executor keeps, this may be lost: the next
leader finds the Jobs unmarked and their outcome in node state.
"""

import logging
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from typing import Final

import anyio

from controller_runtime.backoff import Doubling
from controller_runtime.cache import Change
from nodewright.model.node_plan import JobMark
from nodewright.model.objects import Job
from nodewright.operator.caches.informers import Stores

_log = logging.getLogger(__name__)
LARGE_ROLLOUT: Final = 250
"""Marks are postponed while at least this many Jobs are unfinished, all CRs together."""
QUIET_SECONDS: Final = 2.0
"""Postponed marks are written once no Job has ended for this long."""
QUIET_IN_LARGE_SECONDS: Final = 30.0
"""The same while the rollout is large: a control plane that is overloaded ends Jobs in bursts, seconds apart."""
LONGEST_SECONDS: Final = 600.0
"""A mark waits at most this long, or half of its TTL if that is less. A TTL counts from the Job's end, so no Job stays longer for it."""
AT_ONCE: Final = 16
_FAILED: Final = Doubling(first=1.0, longest=300.0)

StageEnded = Callable[[str, str, Job], None]
"""Told once of each finished Job, with its CR and its node, when it is marked or goes without a mark."""


@dataclass(frozen=True, slots=True)
class _Postponed:
    """The Job is not kept here: the cache has it under `key`. `latest` is on the event loop's clock."""

    cr: str
    node: str
    key: str
    ttl_seconds: int
    latest: float


class PostponedMarks:
    """The UIDs of Jobs whose outcome is in node state and whose mark is still to be written; `run` writes them while leading.

    A UID leaves only when its Job is marked or goes, so the engine may leave these Jobs out of its plans.
    """

    def __init__(
        self,
        stores: Stores,
        write: Callable[[JobMark], Awaitable[None]],
        stage_ended: StageEnded,
        *,
        large_rollout: int = LARGE_ROLLOUT,
    ) -> None:
        self._stores = stores
        self._write = write
        self._stage_ended = stage_ended
        self._large_rollout = large_rollout
        self._waiting: dict[str, _Postponed] = {}
        self._again: dict[str, None] = {}
        """The waiting marks whose write failed, in the order of their last attempts."""
        self._added = anyio.Event()
        self._unfinished = sum(not job.finished for job in stores.jobs.values())
        self._last_end = 0.0
        self._failures = 0
        self._is_running = False
        stores.jobs.subscribe(self._follow)

    def __contains__(self, uid: object) -> bool:
        return uid in self._waiting

    @property
    def _is_large(self) -> bool:
        return self._unfinished >= self._large_rollout

    def postpone(self, cr: str, node: str, mark: JobMark) -> bool:
        """Take over a mark whose outcome is recorded; False if the caller has to write it now.

        None is taken while postponed marks fail: in a node's own writes the failure shows on the NodeWright.
        """
        meta = mark.job.metadata
        if not mark.can_wait or not self._is_large or self._failures:
            return False
        key = self._stores.key(meta.name)
        if not _is_unmarked(self._stores.jobs.get(key), meta.uid):
            return False
        latest = anyio.current_time() + min(LONGEST_SECONDS, mark.ttl_seconds / 2)
        self._waiting.setdefault(meta.uid, _Postponed(cr, node, key, mark.ttl_seconds, latest))
        self._added.set()
        return True

    def has_landed(self, mark: JobMark) -> bool:
        """Whether the Job was marked since `mark` was planned."""
        job = self._stores.jobs.get(self._stores.key(mark.job.metadata.name))
        return job is not None and job.metadata.uid == mark.job.metadata.uid and job.marked

    def _follow(self, change: Change[Job]) -> None:
        old, new = change.old, change.new
        ended = (old is not None and not old.finished) - (new is not None and not new.finished)
        self._unfinished -= ended
        if ended > 0:
            self._last_end = anyio.current_time()
        if old is not None and old.metadata.uid in self._waiting and not _is_unmarked(new, old.metadata.uid):
            self._done(old)

    def _done(self, job: Job) -> None:
        postponed = self._waiting.pop(job.metadata.uid, None)
        self._again.pop(job.metadata.uid, None)
        if postponed is not None and self._is_running:  # or another process leads, and has told of it (OBS-4)
            self._stage_ended(postponed.cr, postponed.node, job)

    async def run(self) -> None:
        """Write the marks that are due, after failures ever more rarely, until cancelled."""
        self._is_running = True
        try:
            while True:
                if not self._waiting:
                    self._failures, self._added = 0, anyio.Event()
                    await self._added.wait()
                elif not self._failures and (wait := self._due_in(next(iter(self._waiting.values())))) > 0:
                    await anyio.sleep(min(wait, QUIET_SECONDS))  # the rollout may cease to be large
                elif await self._write_due():
                    self._failures = 0
                else:
                    self._failures += 1
                    await anyio.sleep(_FAILED.after(self._failures))
        finally:
            self._is_running = False

    def _due_in(self, postponed: _Postponed) -> float:
        quiet = QUIET_IN_LARGE_SECONDS if self._is_large else QUIET_SECONDS
        return min(self._last_end + quiet, postponed.latest) - anyio.current_time()

    def _due(self) -> Iterator[str]:
        """The marks to write now: the oldest first, then those that failed before, so that a refused one holds up no other."""
        again = list(self._again)
        for uid, postponed in self._waiting.copy().items():
            if uid not in self._again:
                if self._due_in(postponed) > 0:
                    break
                yield uid
        yield from again

    async def _write_due(self) -> bool:
        """One round; whether every write went through. It ends early after `AT_ONCE` failures."""
        left, failed = self._due(), list[str]()
        async with anyio.create_task_group() as group:
            for _ in range(AT_ONCE):
                group.start_soon(self._write_each, left, failed)
        return not failed

    async def _write_each(self, left: Iterator[str], failed: list[str]) -> None:
        for uid in left:
            postponed = self._waiting.get(uid)
            job = None if postponed is None else self._stores.jobs.get(postponed.key)
            if postponed is None or job is None:
                continue
            try:
                await self._write(JobMark(job, postponed.ttl_seconds))
            except Exception as error:  # noqa: BLE001 - one Job's trouble must not end the leader (LIF-4)
                if uid not in self._waiting:
                    continue  # the Job is gone, or the mark landed all the same
                if not failed:
                    _log.warning("Job %s was not marked: %s", job.metadata.name, error, extra={"cr": postponed.cr})
                failed.append(uid)
                self._again[uid] = self._again.pop(uid, None)
                return
            self._done(job)


def _is_unmarked(job: Job | None, uid: str) -> bool:
    """Whether it is the Job of that UID, and still needs its mark."""
    if job is None or job.metadata.uid != uid or job.metadata.deletion_timestamp is not None:
        return False
    return not job.marked
