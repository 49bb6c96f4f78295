"""Counts a stage's consecutive failures that were not the package's fault, between one Job and the next (JOB-6).

The count is an annotation on the Job, and is kept here only while no Job exists. Losing it only shortens the back-off,
so counts that can no longer be used are dropped.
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
        """Drop the count once the next Job exists and carries it."""
        self._counts.pop(job_name, None)

    def drop(
        self, *, nodes: Collection[str], packages: Collection[str], job_uid: Callable[[str], str], now: float
    ) -> None:
        """Drop the counts that are no longer needed.

        That is the case if the next Job exists (`job_uid` finds it by name after a lost response), if the node (a UID)
        or the package (a label) is gone, or if the count has expired.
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
        """The counts, as `Snapshot.unproven` has them."""
        return {name: each.count for name, each in self._counts.items()}
