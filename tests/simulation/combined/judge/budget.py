"""GUA-1: a changed node counts until it is proven or a person releases it."""

from tests.simulation.combined.judge.check import Check, Problems, Start, names
from tests.simulation.combined.judge.record import Change, Host, Rollout, Run, ceiling


class Budget(Check):
    def started(self, start: Start) -> Problems:
        record, rollout = self.record, start.rollout
        compartment, peers = record.compartment(rollout, start.host), record.peers(rollout, start.host)
        if not start.joins or "budget" not in compartment:
            return
        just_gone = sum(each.gone_at is not None and not record.known(each.gone_at) for each in record.hosts.values())
        allowed = ceiling(compartment["budget"], len(peers) + 1 + just_gone)
        counted = {host: why for host in peers if (why := self._counts(rollout, host))}
        if strategy := compartment.get("strategy"):
            # SAF-2: a strategy sizes its own batches, until failed nodes fill the budget.
            counted = {host: why for host, why in counted.items() if why == "failed"}
            if start.host.changes[rollout.name].begun_at or any("failureThreshold" in s for s in strategy.values()):
                return
        if len(counted) >= allowed:
            kind = "strategy" if strategy else max(counted.values(), default="zero")
            yield f"GUA-1 budget-{kind}: {start}, although the budget is {allowed} and {names(counted)} must count"

    def _counts(self, rollout: Rollout, host: Host) -> str:
        """Why the node has a place in the budget; empty if it has none."""
        change = host.changes.get(rollout.name)
        if change is None or rollout.released(host) or host.is_new or change.accepted:
            return ""
        if change.started_at < self.record.regrouped_at or not self.record.sees(host.disturbed_at):
            return ""
        if change.begun_at is None:
            is_draining = (
                host.cordoned_by(rollout.name)
                and host.ready
                and not (host.tainted or host.lost_labels or host.held_since)
            )
            return "draining" if is_draining else ""
        if host.lost_labels:
            is_rebooting = host.is_off and host.ready
            return "unselected" if is_rebooting or (rollout.health and not host.serves) else ""
        if host.serves:
            if any(run.cr == rollout.name for run in host.running.values()):
                return "running"
            soaks = rollout.health and change.ran_at > rollout.revised_at and not rollout.missing(host)
            return "soaking" if soaks and host.reported(rollout.name) == "in_progress" else ""
        if not host.cordoned_by(rollout.name) and not self.record.known(host.serving_changed_at):
            return ""
        if host.reported(rollout.name) == "erroring" and self.record.known(rollout.revised_at):
            return "failed"
        return "tainted" if host.tainted else "unproven"

    def stage_began(self, rollout: Rollout, host: Host, run: Run) -> Problems:
        if self.record.known(max(host.disturbed_at, rollout.edited_at), at=run.ordered_at):
            if host.ignored or not (rollout.selects(host) or rollout.deleting):
                yield f"GUA-1 left-alone: {run.stage} runs on {host.name}, which is ignored or not selected"
            if host.being_removed and self.record.known(host.disturbed_at, at=host.changes[run.cr].started_at):
                yield f"GUA-1 being-removed: {run.stage} runs on {host.name}, which an autoscaler is removing"

    def uncordoned(self, rollout: Rollout, host: Host, change: Change) -> Problems:
        is_unproven = rollout.health and change.begun_at and not (change.accepted or rollout.released(host))
        if is_unproven and host.lost_labels and rollout.missing(host):
            yield f"GUA-1 lost-label: {host.name} is half changed, and is uncordoned because it lost a label"
