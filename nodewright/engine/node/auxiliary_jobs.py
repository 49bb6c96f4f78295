"""Finds and judges the Jobs that are not stages: image pulls and inspections."""

from collections.abc import Sequence
from typing import Final

from nodewright.api import keys
from nodewright.engine.node.progress import seconds
from nodewright.model.objects import Job, Pod, nodewright_uid
from nodewright.model.snapshot import Snapshot

START_SECONDS: Final = 120.0
"""A Job fails if no kubelet has acknowledged its pod this long after it was created."""


def jobs_of_kind(snapshot: Snapshot, cr: str, kind: str) -> list[Job]:
    """Return the Jobs that have this NodeWright's name, and `kind` in their stage label."""
    return [job for job in snapshot.objects.auxiliary_jobs(cr) if job.metadata.labels[keys.LABEL_STAGE] == kind]


def own_jobs(snapshot: Snapshot, kind: str) -> list[Job]:
    """Return the Jobs of that kind that the reconciled NodeWright owns."""
    cr = snapshot.cr
    return [job for job in jobs_of_kind(snapshot, cr.name, kind) if nodewright_uid(job) == cr.meta.uid]


def timeout_of(job: Job, pods: Sequence[Pod], limit: float) -> tuple[float, str]:
    """Return when the Job is given up, and the end of a sentence that says why."""
    created = seconds(job.metadata.creation_timestamp)
    if job.status.succeeded or any(pod.status.start_time is not None for pod in pods):
        return created + limit, f"took over {limit:.0f} s"
    cause = "no kubelet acknowledged its pod" if pods else "its Job has no pod; check quotas and admission webhooks"
    return created + START_SECONDS, f"failed: {cause}"
