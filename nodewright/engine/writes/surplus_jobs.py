"""Chooses finished Jobs to delete before their TTL expires (JOB-18).

Too many finished pods would make the pod garbage collector delete the finished pods of other workloads.
"""

from collections.abc import Iterable

from nodewright.model.objects import Job


def surplus(jobs: Iterable[Job], retain: int) -> list[Job]:
    """Return the Jobs to delete so that at most `retain` finished Jobs remain, oldest first.

    Only succeeded Jobs whose result is recorded are returned. Failed Jobs count towards `retain`, but are kept.
    """
    finished = [job for job in jobs if job.finished]
    excess = len(finished) - retain
    if excess <= 0:
        return []
    free = [
        job
        for job in finished
        if job.condition("Complete") is not None and job.marked and job.metadata.deletion_timestamp is None
    ]
    free.sort(key=lambda job: (job.status.completion_time or "", job.metadata.name))
    return free[:excess]
