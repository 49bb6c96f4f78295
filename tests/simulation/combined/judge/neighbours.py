"""OTH-2 to OTH-6: what other controllers do to nodes and objects is neither blamed on a change nor hides one."""

from tests.simulation.combined.judge.check import Check, Problems, Start, names
from tests.simulation.combined.judge.record import CAN_FAIL, NEVER, Change, Host, Record, Rollout, Run


class Neighbours(Check):
    def __init__(self, record: Record) -> None:
        super().__init__(record)
        self._tried: dict[str, set[Host]] = {}
        """The hosts that began a change and have not completed it, by the name of the NodeWright."""
        self._passed: set[Host] = set()

    def started(self, start: Start) -> Problems:
        if start.joins and start.host.held_since is not None:
            yield f"OTH-5 held: {start}, which another controller holds"
        rollout, earlier = start.rollout, start.rollout.replaces
        if start.joins and earlier and earlier.needed_approval and self._is_unapproved(start, earlier):
            yield f"OTH-4 approval-skipped: {start}, although the earlier {rollout.name} waited for an approval"

    def _is_unapproved(self, start: Start, earlier: Rollout) -> bool:
        rollout, record = start.rollout, self.record
        is_same = rollout.edited_at == rollout.created_at > record.regrouped_at and rollout.manifest == earlier.manifest
        is_whole = not (record.deployment_policy or {}).get("compartments") and not earlier.withdrawn
        canaries = [
            each
            for each in record.nodes()
            if each in self._passed and each.serves and rollout.selects(each) and not rollout.missing(each)
        ]
        is_waiting = start.host not in self._tried.get(rollout.name, ())
        return is_same and is_whole and is_waiting and bool(canaries) and rollout.approved_at == NEVER

    def stage_began(self, rollout: Rollout, host: Host, run: Run) -> Problems:
        self._tried.setdefault(rollout.name, set()).add(host)
        change = host.changes[rollout.name]
        if change.begun_at is None and self.record.known(host.held_since, at=run.ordered_at):
            yield f"OTH-5 held-stage: the first stage runs on {host.name}, which another controller holds"

    def uncordoned(self, rollout: Rollout, host: Host, change: Change) -> Problems:
        if host.held_since is not None and self.record.sees(self.record.policies_edited_at):
            yield f"OTH-5 uncordoned: {rollout.name} ends its cordon of {host.name}, which another controller holds"

    def completed(self, rollout: Rollout, host: Host, change: Change) -> Problems:
        self._tried.get(rollout.name, set()).discard(host)
        if rollout.health and host.had_ordinary(change) and not change.was_right:
            self._passed.add(host)
        return ()

    def time_passed(self) -> Problems:
        for rollout in self.record.rollouts.values():
            for host in self._tried.get(rollout.name, ()):
                is_sick = host.gone_at is None and self.record.known(rollout.ailments(host).get("gpus"))
                is_new_object = rollout.created_at > host.ailments.get("gpus", self.record.now)
                if is_sick and is_new_object and host.reported(rollout.name) == "complete" and not host.accepted:
                    yield f"OTH-4 recreated: {host.name} is not healthy, and complete for the new {rollout.name}"
        for host in self.record.nodes():
            yield from self._labels(host)

    def _labels(self, host: Host) -> Problems:
        record = self.record
        for policy in record.policies_of(host).values():
            for key, value in policy.get("otherControllers", {}).get("labelsDuringChange", {}).items():
                is_ours = any("/cordon_" in each for each in host.node.metadata.annotations)
                if not is_ours and key in host.labels:
                    yield f"OTH-6 label-left: {host.name} has {key} without a cordon"
                is_later = record.known(record.policies_edited_at, at=host.cordoned_at)
                if is_ours and is_later and host.labels.get(key) != value:
                    yield f"OTH-6 label-missing: {host.name} is cordoned without {key}"

    def published(self, rollout: Rollout) -> Problems:
        if rollout.conditions.get("RolloutStopped", {}).get("reason") != "TooManyFailures":
            return
        touched = [each for each in self.record.hosts.values() if each.causes(*CAN_FAIL) or each.ailments]
        if not touched or not all(each.was_sound_at_notice for each in touched):
            return
        batches = len(touched) if rollout.spec.get("pacing") == "Rolling" else len({it.cordoned_at for it in touched})
        if not self.record.excuses("three-lost-batches", batches >= 3):
            yield f"OTH-2 false-halt: {rollout.name} halts for the announced removal of {names(touched)}"
