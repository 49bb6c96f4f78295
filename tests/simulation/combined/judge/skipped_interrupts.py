"""INS-7: a change without its interrupt counts against a policy, and is no canary for one with it."""

from tests.simulation.combined.judge.check import Check, Problems, names
from tests.simulation.combined.judge.record import NEVER, Change, Content, Host, Record, Rollout, Run, ceiling


class SkippedInterrupts(Check):
    def __init__(self, record: Record) -> None:
        super().__init__(record)
        self._interrupted_at = NEVER
        self._interrupted_for: dict[Host, Content] = {}
        self._undrained: dict[Host, Change] = {}
        """The changes that set a sysctl on a serving node."""

    def stage_began(self, rollout: Rollout, host: Host, run: Run) -> Problems:
        record, change = self.record, host.changes[rollout.name]
        if host.cordoned:
            self._interrupted_at = record.now
            if run.package == "driver":
                self._interrupted_for[host] = run.content
        is_first = change.begun_at is None and run.package == "driver" and host.serves
        if not (is_first and "sysctl" in host.seen_drift and "interrupt" in rollout.spec["packages"]["driver"]):
            return
        self._undrained[host] = change
        for name, policy in record.policies_of(host).items():
            peers = [each for each in record.nodes() if name in record.policies_of(each)]
            counted = [each for each in peers if each is not host and self._counts(rollout, each)]
            is_known = record.known(max(record.policies_edited_at, rollout.edited_at), at=run.ordered_at)
            if (
                is_known
                and "maxUnavailable" in policy
                and len(counted) >= ceiling(policy["maxUnavailable"], len(peers))
            ):
                yield f"INS-7 unavailable: {host.name} is changed, although {names(counted)} use up {name}"

    def _counts(self, rollout: Rollout, host: Host) -> bool:
        change = host.changes.get(rollout.name)
        if change is None or host.ignored or host.lost_labels or not rollout.selects(host):
            return False
        is_undrained = self._undrained.get(host) is change and not change.may_disrupt and change.back_at is None
        is_current = change.started_at > max(rollout.revised_at, self.record.policies_edited_at)
        return is_current and (is_undrained or host.cordoned_by(rollout.name))

    def published(self, rollout: Rollout) -> Problems:
        record = self.record
        if (
            rollout.conditions.get("Waiting", {}).get("reason") != "ApprovalRequired"
            or self._interrupted_at > rollout.revised_at
        ):
            return
        wanted = rollout.wanted.get("driver")
        if any(it == wanted and not rollout.missing(host) for host, it in self._interrupted_for.items()):
            return  # it had this revision with its interrupt, before an edit that was reverted
        needy = [each for each in record.nodes() if "file" in each.seen_drift and each.serves and each.workable]
        needy = [each for each in needy if rollout.selects(each) and record.known(each.seen_at)]
        needy = [each for each in needy if "file" in each.drift or rollout.missing(each)]  # the edit may be reverted
        is_whole = not (record.deployment_policy or {}).get("compartments")
        if needy and is_whole and rollout.wanted.get("driver") and record.known(record.acted_at):
            yield f"INS-7 canary: an approval is asked for, and no node has had the interrupt that {names(needy)} need"
