"""Which finished Jobs go before their TTL (JOB-18): the cluster's pod garbage collector would otherwise remove anybody's pods."""

from collections.abc import Container, Iterable

from nodewright.model.objects import Job


def surplus(jobs: Iterable[Job], retain: int, postponed: Container[str] = ()) -> list[Job]:
    """The oldest succeeded and recorded Jobs above `retain` finished ones. Failed ones count but never go.

    A Job is recorded if it is marked, or its UID is in `postponed` (JOB-3a).
    """
    finished = [job for job in jobs if job.finished]
    excess = len(finished) - retain
    if excess <= 0:
        return []
    free = [
        job
        for job in finished
        if job.condition("Complete") is not None
        and (job.marked or job.metadata.uid in postponed)
        and job.metadata.deletion_timestamp is None
    ]
    free.sort(key=lambda job: (job.status.completion_time or "", job.metadata.name))
    return free[:excess]
