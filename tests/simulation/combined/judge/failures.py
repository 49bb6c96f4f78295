"""Decides which hosts count against `maxFailed`, by what happened to them (GUA-1, GUA-3)."""

from tests.simulation.combined.judge.check import Check, Problems
from tests.simulation.combined.judge.record import Change, Host, Record, Rollout, Spec, seconds

SLACK = 45.0
"""Added to a health timeout, for hook intervals and for the node controller."""


class Failures(Check):
    """Maintains `Rollout.failed` for the other checks."""

    def __init__(self, record: Record) -> None:
        super().__init__(record)
        self._wanted: dict[Rollout, Spec] = {}

    def time_passed(self) -> Problems:
        for rollout in self.record.rollouts.values():
            for host in self.record.hosts.values():
                change = host.changes.get(rollout.name)
                if not rollout.health or rollout.released(host) or (change and change.accepted):
                    rollout.failed.pop(host, None)
                elif change and change.ran_at > rollout.revised_at and self._has_failed(rollout, host, change):
                    rollout.failed.setdefault(host, self.record.now)
                if host.gone_at is not None:
                    host.changes.pop(rollout.name, None)
        return ()

    def _has_failed(self, rollout: Rollout, host: Host, change: Change) -> bool:
        record, ailments = self.record, rollout.ailments(host)
        if host.gone_at is not None:
            was_watched = not any(start - SLACK < host.gone_at < end for start, end in record.outages)
            was_dead = record.known(ailments.get("ready"), at=host.gone_at)
            return (was_watched and was_dead and not host.being_removed) or (
                was_watched and host.sign_since is not None
            )
        if rollout.paused or host.being_removed:
            return False
        if host.reported(rollout.name) == "erroring" and (change.failed_stage or ailments) and not host.running:
            return "pdb" not in host.obstacles
        is_unwell = host.tainted or host.lost_labels or change.failed_stage or (ailments and not rollout.missing(host))
        since = max(host.active_at, host.disturbed_at, rollout.edited_at)
        is_overdue = record.known(since, after=seconds(rollout.health["timeout"]) + SLACK)
        return bool(is_unwell) and is_overdue and len(host.changes) == 1

    def completed(self, rollout: Rollout, host: Host, change: Change) -> Problems:
        rollout.failed.pop(host, None)
        return ()

    def revised(self, rollout: Rollout) -> Problems:
        """Only new work or the removal of what failed ends a halt. In these histories, `driver` is what fails."""
        before, self._wanted[rollout] = self._wanted.get(rollout, {}), rollout.wanted
        if "driver" not in rollout.wanted or any(before.get(name, ()) != each for name, each in rollout.wanted.items()):
            rollout.failed.clear()
        return ()
