"""HLT-6: a check that the unchanged nodes have begun to fail too fails no node."""

from tests.simulation.combined.judge.check import Check, Problems, names
from tests.simulation.combined.judge.record import Change, Host, Rollout


class Outages(Check):
    def failed(self, rollout: Rollout, host: Host, change: Change) -> Problems:
        record, ailments = self.record, rollout.ailments(host)
        has_other_cause = host.causes("harm", "taint", "lost-label", "defect", "pdb") or rollout.missing(host)
        if len(ailments) != 1 or has_other_cause:
            return
        ((check, since),) = ailments.items()
        unchanged = record.unchanged(rollout)
        is_everywhere = all(each.ailments.get(check) == since for each in unchanged)
        has_seen_both = record.known(since) and record.known(max(rollout.edited_at, change.started_at), at=since)
        if unchanged and is_everywhere and has_seen_both:
            yield f"HLT-6 blamed: {host.name} fails for {check}, which the unchanged {names(unchanged)} lost with it"
