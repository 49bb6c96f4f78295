"""UNA-1 to UNA-4, UNA-9: a halt needs evidence against the change, and a good change needs no person."""

from tests.simulation.combined.judge.check import Check, Problems, names
from tests.simulation.combined.judge.record import CAN_FAIL, Change, Host, Record, Rollout, Spec


class Alarms(Check):
    def __init__(self, record: Record) -> None:
        super().__init__(record)
        self._proven: dict[Rollout, dict[Host, float]] = {}
        """When each node passed, if nothing interfered with its change."""
        self._stalls: dict[Rollout, Spec | None] = {}

    def published(self, rollout: Rollout) -> Problems:
        stalled = rollout.conditions.get("Stalled")
        is_new, self._stalls[rollout] = stalled and not self._stalls.get(rollout), stalled
        if is_new and self.record.is_good and not self._is_warranted():
            yield f"GUA-7 stalled-{stalled['reason']}: nothing is wrong, and: {stalled['message']}"

    def explained(self, rollout: Rollout, explanation: Spec) -> Problems:
        if self.record.is_good and not self._is_warranted():
            reasons = "+".join(sorted({row["reason"] for row in explanation["nodes"]}))
            yield f"GUA-7 needs-a-person: nothing is wrong, and the rollout stands still with {reasons}"
        if rollout.conditions.get("RolloutStopped", {}).get("reason") == "TooManyFailures":
            yield from self._halt_has_evidence(rollout)

    def time_passed(self) -> Problems:
        """A machine stops being an excuse when it has been repaired or removed, and no alarm is left."""
        record = self.record
        is_calm = not any(
            it.conditions.keys() & {"Stalled", "RolloutStopped", "RolledBack"} for it in record.rollouts.values()
        )
        for host in record.hosts.values() if is_calm else ():
            is_sound = host.serves and not (host.ailments or host.changes or host.is_off)
            if record.known(host.gone_at, after=30) or (is_sound and record.known(host.disturbed_at)):
                host.alarm = ""
        return ()

    def _is_warranted(self) -> bool:
        """Whether some machine needs a person, who has not dealt with it yet."""
        alarm = next((host.alarm for host in self.record.hosts.values() if host.alarm), "")
        return self.record.excuses(alarm, alarm)

    def _halt_has_evidence(self, rollout: Rollout) -> Problems:
        record, hosts = self.record, self.record.hosts.values()
        if not rollout.health or sum(each.gone_at is not None for each in hosts) >= 3:  # OTH-3
            return
        since = max(rollout.edited_at, record.regrouped_at)
        passes = self._proven.get(rollout, {})
        if "osUpdates" in str(rollout.spec):  # a node's second turn is in a round that earns its own tolerance (DAY-3)
            since = max([since, *(it.changes[rollout.name].started_at for it in passes if rollout.name in it.changes)])
        proven = [it for it, at in passes.items() if at > since and it.gone_at is None]
        proven = [each for each in proven if each.reported(rollout.name) == "complete"]
        suspects = [
            each
            for each in hosts
            if each.causes(*CAN_FAIL) and (each.gone_at is not None or each.reported(rollout.name) != "complete")
            if not self._is_blameless(rollout, each, proven)
        ]
        untried = [each for each in suspects if set(proven).isdisjoint(record.peers(rollout, each))]
        if len(suspects) <= rollout.tolerates(len(proven)) and len(untried) <= rollout.tolerates(0):
            yield f"UNA-1 false-halt: {rollout.name} halts for [{names(suspects)}] after [{names(proven)}] passed"

    def _is_blameless(self, rollout: Rollout, host: Host, proven: list[Host]) -> bool:
        """UNA-2: it was broken before, and another node has passed that check, or should have gone first."""
        sound = [it for it in self.record.peers(rollout, host) if not it.disturbances and rollout.missing(it)]
        has_witness = any(each.has_gpus and rollout.selects(each) for each in proven + sound)
        return host.causes(*CAN_FAIL) == ["defect"] and rollout.was_ailing(host) and has_witness

    def completed(self, rollout: Rollout, host: Host, change: Change) -> Problems:
        if host.had_ordinary(change) and change.back_at and change.begun_at and not change.was_right:
            self._proven.setdefault(rollout, {})[host] = change.started_at
        return ()
