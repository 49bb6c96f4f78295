"""Counts how many times in a row a stage failed for reasons other than its package (JOB-6).

The count is an annotation on the Job. When a Job is deleted, this module remembers the count until the replacement Job
is created. Losing a count only shortens the backoff, so counts that can no longer be used are dropped.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Final

from nodewright.api import keys
from nodewright.model.objects import Job

KEPT_SECONDS: Final = 3600.0
"""The count is reset if no new Job appears within this time (the node is ignored, or the stage was skipped)."""


@dataclass(frozen=True, slots=True)
class _Count:
    count: int
    job_uid: str
    node_uid: str
    package: str
    at: float


class Unproven:
    """The failure counts of one NodeWright, by Job name. A replacement Job has the same name."""

    def __init__(self) -> None:
        self._counts: dict[str, _Count] = {}

    def __bool__(self) -> bool:
        return bool(self._counts)

    def note(self, job: Job, count: int, *, now: float) -> None:
        """Record that the Job is being deleted after `count` consecutive failures."""
        meta = job.metadata
        node, package = meta.annotations.get(keys.NODE_UID, ""), meta.labels.get(keys.LABEL_PACKAGE, "")
        self._counts[meta.name] = _Count(count, meta.uid, node, package, now)

    def forget(self, job_name: str) -> None:
        """Drop the count for this Job name. Call this once the replacement Job exists and has the count."""
        self._counts.pop(job_name, None)

    def drop(
        self, *, nodes: Collection[str], packages: Collection[str], job_uid: Callable[[str], str], now: float
    ) -> None:
        """Drop the counts that are no longer needed.

        A count is dropped if its replacement Job exists, if its node or package is gone, or if it has expired. `nodes`
        has node UIDs and `packages` has package label values. `job_uid` looks up a Job by name, which finds a
        replacement even if the response to its creation was lost.
        """
        self._counts = {
            name: each
            for name, each in self._counts.items()
            if each.node_uid in nodes
            and each.package in packages
            and now - each.at < KEPT_SECONDS
            and job_uid(name) in ("", each.job_uid)
        }

    def by_job(self) -> Mapping[str, int]:
        """Return the counts by Job name, for `Snapshot.unproven`."""
        return {name: each.count for name, each in self._counts.items()}
