"""No-op metrics classes. Subclass one to record only some metrics, or use `SILENT` to record none."""

from __future__ import annotations

from controller_runtime.observability.protocols import QueueView


class SilentQueueMetrics:
    """A `QueueMetrics` that records nothing."""

    def attach(self, queue: QueueView) -> None:
        """Do nothing."""

    def added(self) -> None:
        """Do nothing."""

    def retried(self) -> None:
        """Do nothing."""

    def handed_out(self, *, waited: float) -> None:
        """Do nothing."""

    def finished(self, *, ran: float) -> None:
        """Do nothing."""


class SilentControllerMetrics:
    """A `ControllerMetrics` that records nothing."""

    def workers(self, count: int) -> None:
        """Do nothing."""

    def started(self) -> None:
        """Do nothing."""

    def stopped(self) -> None:
        """Do nothing."""

    def finished(self, *, result: str, seconds: float) -> None:
        """Do nothing."""

    def failed(self, *, terminal: bool, timed_out: bool) -> None:
        """Do nothing."""


class SilentElectionMetrics:
    """An `ElectionMetrics` that records nothing."""

    def leading(self, *, name: str, is_leader: bool) -> None:
        """Do nothing."""

    def slow_path(self, *, name: str) -> None:
        """Do nothing."""


class SilentEventMetrics:
    """An `EventMetrics` that records nothing."""

    def written(self) -> None:
        """Do nothing."""

    def dropped(self, *, reason: str) -> None:
        """Do nothing."""
