"""GUA-4: missing, old or partial evidence is never a silent pass. What is reported as complete is on the host."""

from tests.simulation.combined.judge.check import Check, Problems
from tests.simulation.combined.judge.record import Change, Host, Rollout, seconds

PROBE_INTERVAL = 30.0


class Evidence(Check):
    def uncordoned(self, rollout: Rollout, host: Host, change: Change) -> Problems:
        if self._needs_proof(rollout, host, change) and not host.cordoned and change.ran_at > change.started_at:
            yield from self._healthy(rollout, host, "uncordoned")
            if (checked := self.record.now - change.ran_at) < seconds(rollout.health["stableFor"]) - 1:
                yield f"GUA-4 unverified: {host.name} is uncordoned {checked:.0f} s after its last stage"

    def completed(self, rollout: Rollout, host: Host, change: Change) -> Problems:
        if not self._needs_proof(rollout, host, change) or rollout.missing(host):
            return
        yield from self._healthy(rollout, host, "complete")
        soaks = host.had_ordinary(change) and change.ran_at > rollout.edited_at
        soaked = self.record.now - (change.back_at or change.ran_at)
        is_early = soaks and soaked < seconds(rollout.health.get("soak", "0s")) - 1
        if is_early and not self.record.excuses("outage", self.record.outages):
            yield f"GUA-4 unsoaked: {host.name} is complete after {soaked:.0f} s in service"
        soaked = self.record.now - host.recovered_at
        soaks = change.failed_in_soak and change.ran_at > rollout.edited_at and host.serves and not change.was_new
        if soaks and soaked < seconds(rollout.health.get("soak", "0s")) - 1:
            yield f"UNA-3 unsoaked: {host.name} failed its soak, and is complete {soaked:.0f} s after it recovered"

    def _needs_proof(self, rollout: Rollout, host: Host, change: Change) -> bool:
        is_checked = (
            rollout.health and change.begun_at and self.record.known(rollout.health_edited_at, at=change.ran_at)
        )
        return bool(is_checked) and not change.accepted and rollout.selects(host)

    def _healthy(self, rollout: Rollout, host: Host, what: str) -> Problems:
        for check, since in rollout.ailments(host).items():
            is_baseline = check == "gpus" and rollout.name not in host.lost_gpu_during and host.gpus != "0"
            if self.record.excuses("lower-baseline", is_baseline):
                continue
            if self.record.known(since, after=PROBE_INTERVAL if check == "probe" else 0):
                yield f"GUA-4 passed-{check}: {host.name} is {what} for {rollout.name}, although it is not healthy"

    def published(self, rollout: Rollout) -> Problems:
        if "Ready" in rollout.conditions and not rollout.deleting and self.record.known(self.record.acted_at):
            yield from self._installed(rollout)

    def ended(self) -> Problems:
        for rollout in self.record.rollouts.values():
            yield from self._installed(rollout)

    def _installed(self, rollout: Rollout) -> Problems:
        for host in self.record.nodes():
            if rollout.selects(host) and not host.being_removed and (missing := rollout.missing(host)):
                has = host.installed.get((rollout.name, missing[0])), host.pending.get((rollout.name, missing[0]))
                yield f"GUA-4 untrue-complete: {rollout.name} is Ready, and {host.name} has {missing[0]} as {has}"
