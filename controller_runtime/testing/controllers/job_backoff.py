"""Computes how long a Job waits before it replaces a failed pod.

Like the real controller, this controller keeps `Failures` only in memory. After the controller restarts, the next pod
therefore starts immediately.
"""

from collections.abc import Iterable
from datetime import UTC, datetime, timedelta

import msgspec

from controller_runtime.backoff import Doubling
from controller_runtime.testing.controllers.times import moment
from controller_runtime.testing.controllers.views import Pod, find

_BEGINNING = datetime.fromtimestamp(0, UTC)


class Failures(msgspec.Struct, frozen=True, kw_only=True):
    """A Job's number of failed pods since its last successful pod, and the time of the last failure.

    Failures that the pod failure policy ignores are included.
    """

    count: int = 0
    last: datetime | None = None

    def after(self, succeeded: Iterable[Pod], failed: Iterable[Pod]) -> "Failures":
        """Return a copy of this `Failures` that also accounts for the pods that have just ended."""
        ends = sorted(finish_time(pod) for pod in failed)
        last_success = max((finish_time(pod) for pod in succeeded), default=None)
        if last_success is not None:
            ends = [end for end in ends if end > last_success]
            return Failures(count=len(ends), last=ends[-1] if ends else None)
        return Failures(count=self.count + len(ends), last=ends[-1]) if ends else self

    def wait(self, now: datetime, *, first: float, longest: float) -> float:
        """Return the seconds until the next pod may be created.

        The delay starts at `first` and doubles with each failure.
        """
        if self.last is None or self.count == 0:
            return 0.0
        delay = Doubling(first, longest).after(self.count)
        return max(0.0, delay - (now - self.last).total_seconds())


def finish_time(pod: Pod) -> datetime:
    """Return when a pod ended, which is when its last container ended.

    If that time is unknown, fall back to the time at which the pod became unready, then to its deletion time, then to
    its creation time.
    """
    statuses = pod.status.container_statuses
    ends = [moment(each.state.terminated.finished_at) for each in statuses if each.state.terminated is not None]
    known = [end for end in ends if end is not None]
    if known and len(known) == len(statuses):
        return max(known)
    ready = find(pod.status.conditions, "Ready")
    if ready is not None and ready.status == "False" and ready.last_transition_time:
        return moment(ready.last_transition_time) or _BEGINNING
    deleted = moment(pod.metadata.deletion_timestamp)
    if deleted is not None:
        return deleted - timedelta(seconds=pod.metadata.deletion_grace_period_seconds or 0)
    return moment(pod.metadata.creation_timestamp) or _BEGINNING
