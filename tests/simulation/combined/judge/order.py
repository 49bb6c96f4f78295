"""ROL-17: NodeWrights work on a node in the order of their priorities."""

from tests.simulation.combined.judge.check import Check, Problems
from tests.simulation.combined.judge.record import CAN_FAIL, LEAVE_NO_TRACE, Host, Rollout, Run

_HOLD = (*CAN_FAIL, *LEAVE_NO_TRACE)
"""What can make a predecessor wait."""


class Order(Check):
    def stage_began(self, rollout: Rollout, host: Host, run: Run) -> Problems:
        record = self.record
        for earlier in record.rollouts.values():
            if earlier.rank >= rollout.rank or earlier.deleting or rollout.deleting:
                continue
            if not record.known(max(earlier.edited_at, host.disturbed_at), at=run.ordered_at):
                continue
            if host.changes[rollout.name].is_update and self._is_idle(earlier, host):
                continue
            if self._is_pending(earlier, host) and not record.excuses("held-predecessor", self._yields(earlier, host)):
                yield f"ROL-17 order: {run.stage} of {rollout.name} runs on {host.name} before {earlier.name}"
            behind = (each for each in record.nodes() if record.known(each.disturbed_at, at=run.ordered_at))
            if earlier.spec.get("sequencing") == "all" and any(self._is_pending(earlier, each) for each in behind):
                is_claimed = bool(record.policies_of(host)) and host.cordoned  # BUD-10
                if not record.excuses("barrier-passed", is_claimed or self._yields(earlier, host)):
                    yield f"ROL-17 barrier: {rollout.name} runs on {host.name} before {earlier.name} is complete"

    def _is_idle(self, earlier: Rollout, host: Host) -> bool:
        """DAY-3: whether the predecessor lets recurring work pass."""
        is_at_work = host.cordoned_by(earlier.name) or any(each.cr == earlier.name for each in host.running.values())
        return not (is_at_work or earlier.paused or earlier.spec.get("sequencing") == "all")

    def _is_pending(self, earlier: Rollout, host: Host) -> bool:
        """Whether the host lacks a version, or is in a change. A new configuration may still wait at its gate."""
        has = {name: host.installed.get((earlier.name, name)) for name in earlier.wanted}
        lacks = any(it and (not has[name] or has[name].version != it.version) for name, it in earlier.wanted.items())
        change = host.changes.get(earlier.name)
        is_changing = change is not None and change.begun_at is not None and host.reported(earlier.name) != "complete"
        return earlier.selects(host) and (lacks or is_changing)

    def _yields(self, earlier: Rollout, host: Host) -> bool:
        """GUA-6: a cordoned node finishes if its predecessor has a cause to wait. The operator's word is no cause."""
        record = self.record
        has_cause = (
            record.policies_of(host)
            or record.alerts_since is not None
            or (earlier.health or {}).get("approveAfter")
            or any(each.obstacles or each.causes(*_HOLD, since=earlier.created_at) for each in record.hosts.values())
            or any(each.changes.get(earlier.name) and not each.workable for each in record.nodes())
        )
        is_running = any(each.cr == earlier.name for each in host.running.values())
        return bool(has_cause) and host.cordoned and not is_running and not earlier.paused
