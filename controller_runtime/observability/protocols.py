"""Interfaces for recording the runtime's metrics, so that instrumented code does not depend on Prometheus.

`observability.metrics` implements them, and `SILENT` is a no-op implementation for code that records no metrics.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sized
from typing import Any, Final, Protocol


class QueueView(Protocol):
    """The values read from a queue at scrape time."""

    def depths(self) -> Mapping[int, int]:
        """Return how many queue items are ready to process, by priority. Items that are still delayed do not count."""

    def running_seconds(self) -> list[float]:
        """Return for how many seconds each reconcile in progress has been running."""


class QueueMetrics(Protocol):
    """Records the `workqueue_*` metrics of one work queue (OBS-2)."""

    def attach(self, queue: QueueView) -> None:
        """Register the queue whose depth and running times are read at each scrape."""

    def added(self) -> None:
        """Count an object key that was added to the work queue and was not already queued."""

    def retried(self) -> None:
        """Count an object key that was added to the work queue with a delay."""

    def handed_out(self, *, waited: float) -> None:
        """Record that a worker took an item from the queue. The item had waited `waited` seconds for a worker."""

    def finished(self, *, ran: float) -> None:
        """Record that a worker finished processing a queue item, which took `ran` seconds."""


class ControllerMetrics(Protocol):
    """Records the `controller_runtime_*` metrics of one controller (OBS-2)."""

    def workers(self, count: int) -> None:
        """Set the maximum number of concurrent reconciles."""

    def started(self) -> None:
        """Record that a worker started a reconcile."""

    def stopped(self) -> None:
        """Record that a worker's reconcile ended, with any outcome. Called once for each call to `started`."""

    def finished(self, *, result: str, seconds: float) -> None:
        """Record the result and the duration of a reconcile. Not called for a cancelled reconcile.

        `result` is `success`, `error`, `requeue` or `requeue_after`.
        """

    def failed(self, *, terminal: bool, timed_out: bool) -> None:
        """Count a failed reconcile. Called in addition to `finished`."""


class ElectionMetrics(Protocol):
    """Records the metrics of one leader election. The election's own thread calls these methods."""

    def leading(self, *, name: str, is_leader: bool) -> None:
        """Record whether this process holds the lease (`leader_election_master_status`)."""

    def slow_path(self, *, name: str) -> None:
        """Count a lease renewal that hit a conflict and had to reread the lease."""


class EventMetrics(Protocol):
    """Records the metrics of the event recorder."""

    def written(self) -> None:
        """Count a successful write of an event."""

    def dropped(self, *, reason: str) -> None:
        """Count a dropped event. `reason` is queue_full, spam, rejected, unreachable or invalid."""


class CacheView(Protocol):
    """The values read from an informer at scrape time."""

    @property
    def counts(self) -> Mapping[str, int]:
        """The informer's counters, by name.

        `list`, `watch`, `event` and `bookmark` count normal activity, and `undecodable` counts unreadable objects.
        Every other counter counts one kind of watch failure.
        """

    @property
    def store(self) -> Sized | CachedObjects:
        """The informer's cached objects."""

    @property
    def last_progress(self) -> float:
        """Monotonic time at which the server last sent anything."""


class CachedObjects(Protocol):
    """A cache that can list its objects."""

    def values(self) -> Collection[object]:
        """Return all cached objects."""


class _Silent:
    def __getattr__(self, name: str) -> Callable[..., None]:
        setattr(self, name, lambda *_arguments, **_named: None)  # cache it: a failed lookup costs more than the call
        nothing: Callable[..., None] = getattr(self, name)
        return nothing


SILENT: Final[Any] = _Silent()
"""No-op metrics that accept any call, so that callers need not check for None."""
