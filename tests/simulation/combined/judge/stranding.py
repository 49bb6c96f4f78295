"""GUA-6: nothing is stranded."""

from tests.simulation.combined.judge.calendar import closed
from tests.simulation.combined.judge.check import Check, Problems, names
from tests.simulation.combined.judge.record import CAN_FAIL, Change, Host, Record, Rollout, Run

IDLE = 420.0
"""Longer than any verification, soak or reboot confirmation in these histories."""


class Stranding(Check):
    def __init__(self, record: Record) -> None:
        super().__init__(record)
        self._reached: dict[Rollout, set[Host]] = {}
        self._passed_over: dict[Rollout, set[Host]] = {}

    def time_passed(self) -> Problems:
        record = self.record
        for rollout, host, change in record.changes():
            if host.cordoned_by(rollout.name) and change.begun_at is None and not rollout.inherits_change(host):
                yield from self._returned(rollout, host)
        if any(each.paused for each in record.rollouts.values()) or record.deployment_policy is None:
            return
        for rollout, host, change in record.changes():
            if host.cordoned_by(rollout.name) and change.begun_at and self._could_continue(host):
                yield f"GUA-6 stranded: {rollout.name} leaves the healthy {host.name} cordoned and idle"
        for host in record.nodes():
            if host.is_new and host.workable and not host.changes and len(record.rollouts) == 1:
                yield from self._grows(host)

    def _could_continue(self, host: Host) -> bool:
        record = self.record
        if not host.workable or host.ailments or any(host.reported(each) == "erroring" for each in record.rollouts):
            return False
        if not record.known(max(record.acted_at, *(each.active_at for each in record.nodes())), after=IDLE):
            return False
        # A node that had failed or was set aside must be admitted again, which can take long (WIN-2, ROL-10a).
        since = min(each.started_at for each in host.changes.values())
        causes = host.causes(*CAN_FAIL, "hold", "ignore", "pdb", "uncordon", "user", since=since)
        return not (causes and record.excuses(f"readmitted-after-{causes[0]}", True))

    def _returned(self, rollout: Rollout, host: Host) -> Problems:
        """WIN-4."""
        record, policies = self.record, self.record.policies_of(host).values()
        if host.ignored or host.is_new or host.is_off or "busy" in host.obstacles or len(host.changes) > 1:
            return
        is_closed = all(closed(policies, at) in ("freeze", "window") for at in (record.now, record.horizon(after=60)))
        is_settled = record.known(max(record.policies_edited_at, host.disturbed_at), after=60)
        if not (is_closed and is_settled) or host.held_since or record.excuses("was-busy", host.was_busy):
            return
        is_pulling = host.causes("registry", since=host.changes[rollout.name].started_at)
        if not record.excuses("stage-awaits-image", is_pulling):
            yield f"GUA-6 closing: {host.name} keeps the cordon of {rollout.name} in a closed time, without a stage"

    def _grows(self, host: Host) -> Problems:
        record, (rollout,) = self.record, self.record.rollouts.values()
        changing = [each for each in record.nodes() if each.changes]
        only_soaks = changing and all(each.serves and not rollout.missing(each) for each in changing)
        since = max(record.acted_at, *(each.active_at for each in record.nodes()))
        if (
            only_soaks
            and rollout.health
            and rollout.selects(host)
            and rollout.missing(host)
            and record.known(since, after=60)
        ):
            yield f"GUA-6 new-node: {host.name} waits while {names(changing)} only soak"

    def uncordoned(self, rollout: Rollout, host: Host, change: Change) -> Problems:
        half_done = [name for cr, name in host.unfinished if cr == rollout.name and name in rollout.wanted]
        has_run = change.ran_at > change.started_at and rollout.selects(host) and not rollout.deleting
        if (
            half_done
            and has_run
            and not change.accepted
            and self.record.sees(max(rollout.edited_at, host.disturbed_at))
        ):
            yield f"GUA-6 half-changed: {host.name} is uncordoned in the middle of {half_done[0]}"

    def stage_began(self, rollout: Rollout, host: Host, run: Run) -> Problems:
        self._reached[rollout].add(host)
        return ()

    def revised(self, rollout: Rollout) -> Problems:
        record, reached = self.record, self._reached.get(rollout)
        waits = reached and closed(record.policies.values(), record.now) and not any(record.changes())
        self._passed_over[rollout] = (
            set(record.nodes()) - reached if waits and "Waiting" in rollout.conditions else set()
        )
        self._reached[rollout] = set()
        return ()

    def completed(self, rollout: Rollout, host: Host, change: Change) -> Problems:
        record, passed_over = self.record, self._passed_over[rollout]
        if rollout.deleting or len(record.rollouts) > 1 or any("topology" in each for each in record.policies.values()):
            return
        waiting = [
            each
            for each in record.peers(rollout, host)
            if each in passed_over
            and each not in self._reached[rollout]
            and rollout.selects(each)
            and rollout.missing(each)
            and record.policies_of(each) == record.policies_of(host)
        ]
        waiting = [each for each in waiting if host not in passed_over and not record.is_excused(rollout, each, host)]
        if waiting and not record.excuses("outage", record.outages):
            yield f"GUA-6 superseded: {host.name} is changed again before {names(waiting)} had a turn"

    def ended(self) -> Problems:
        if left := [each for each in self.record.nodes() if each.cordoned and not each.ignored]:
            yield f"GUA-6 left-cordoned: all rollouts have ended, and these are cordoned: {names(left)}"
