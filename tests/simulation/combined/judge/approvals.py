"""GUA-5: an approval covers what the approver saw. The generated manifests ask for one after the first batch."""

from tests.simulation.combined.judge.check import Check, Problems, Start, names
from tests.simulation.combined.judge.record import NEVER, Change, Host, Record, Rollout, Run, Spec


class Approvals(Check):
    def __init__(self, record: Record) -> None:
        super().__init__(record)
        self._begun: dict[Rollout, dict[Host, float]] = {}
        """When each host began the current revision."""
        self._had_it: dict[Rollout, list[Host]] = {}
        """The hosts that had the revision when it returned, or needed no change. A repair makes them no canaries."""
        self._canaries: dict[Rollout, list[Host]] = {}
        self._spared: set[tuple[Rollout, Host]] = set()
        """The canaries that stayed in service."""

    def _counting(self, rollout: Rollout) -> list[Host]:
        """INS-7: a canary without an interrupt does not count while a node needs one."""
        is_needed = any("file" in each.drift | each.seen_drift for each in self.record.nodes())
        return [each for each in self._canaries[rollout] if not (is_needed and (rollout, each) in self._spared)]

    def revised(self, rollout: Rollout) -> Problems:
        # A node that is in progress, or already has the revision, may count as its first batch.
        early = (host for host in self.record.nodes() if host.cordoned_by(rollout.name) or not rollout.missing(host))
        self._begun[rollout] = dict.fromkeys(early, self.record.now)
        self._had_it[rollout] = [host for host in self.record.nodes() if not rollout.missing(host)]
        self._canaries[rollout] = []
        return ()

    def stage_began(self, rollout: Rollout, host: Host, run: Run) -> Problems:
        self._begun[rollout].setdefault(host, self.record.now)
        return ()

    def completed(self, rollout: Rollout, host: Host, change: Change) -> Problems:
        if change.was_right and not rollout.missing(host):
            self._had_it[rollout].append(host)
        if change.was_right or host in self._had_it[rollout]:
            return ()
        began = self._begun[rollout].get(host, NEVER) if change.ran_at > rollout.revised_at else NEVER
        if began > rollout.health_edited_at and host.had_ordinary(change) and not rollout.missing(host):
            self._canaries[rollout].append(host)
            (self._spared.add if change.back_at is None else self._spared.discard)((rollout, host))
        return ()

    def started(self, start: Start) -> Problems:
        record, rollout, begun = self.record, start.rollout, self._begun[start.rollout]
        compartment, peers = record.compartment(rollout, start.host), record.peers(rollout, start.host)
        if not (start.joins and rollout.health and compartment) or start.host in begun:
            return
        if max(record.regrouped_at, rollout.health_edited_at) > rollout.revised_at:
            return
        if "strategy" in compartment and not any(each in begun for each in record.hosts.values()):
            yield from self._first_batch(start, compartment["strategy"], peers)
        # Only a node that began with the current images and environment is a canary for them.
        canaries = [each for each in self._counting(rollout) if each in peers and begun[each] >= rollout.repackaged_at]
        if not canaries or not rollout.health.get("approveAfter"):
            return
        first = min(at for each, at in begun.items() if record.compartment(rollout, each) == compartment)
        is_approved = rollout.approved_at >= max(first, rollout.repackaged_at)
        # A canary whose first Job was waiting for the earlier image is tried again, like one that had run it.
        was_pulling = all(
            it.cordoned_at < rollout.repackaged_at and it.causes("registry", since=it.cordoned_at) for it in canaries
        )
        if not (is_approved or record.excuses("stage-awaits-image", was_pulling)):
            yield f"GUA-5 unapproved: {start}, and no approval has followed the canary {names(canaries)}"

    def time_passed(self) -> Problems:
        record = self.record
        for rollout in record.rollouts.values():
            is_due = rollout.health and rollout.health.get("approveAfter") and rollout.approved_at < rollout.edited_at
            is_plain = record.regrouped_at < rollout.edited_at == rollout.revised_at and not (
                rollout.paused or "Stalled" in rollout.conditions
            )
            if is_due and is_plain and "nodewright approve" not in str(rollout.conditions):
                for canary in self._counting(rollout):
                    if record.compartment(rollout, canary) and self._others_wait(rollout, canary):
                        yield f"GUA-7 unannounced: {canary.name} has passed, and no condition asks to approve"

    def _others_wait(self, rollout: Rollout, canary: Host) -> bool:
        peers = self.record.peers(rollout, canary)
        is_quiet = all(not each.changes and self.record.known(each.active_at, after=60) for each in [canary, *peers])
        waiting = (each for each in peers if rollout.selects(each) and rollout.missing(each))
        return is_quiet and any(not self.record.is_excused(rollout, each) for each in waiting)

    def _first_batch(self, start: Start, strategy: Spec, peers: list[Host]) -> Problems:
        if any(each.get("topology", {}).get("together") for each in self.record.policies.values()):
            return
        rollout, (sizes,) = start.rollout, strategy.values()
        batch = [
            each
            for each in peers
            if each.cordoned_by(rollout.name) and each.changes[rollout.name].started_at >= rollout.revised_at
        ]
        size = sizes["initialBatch"]
        if len(batch) >= size and sum(not self.record.is_excused(rollout, each) for each in batch) >= size:
            yield f"GUA-5 first-batch: {start}, although the revision's first batch already has {names(batch)}"
