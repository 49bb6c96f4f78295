"""CHG-12: the uninstall of a deleted NodeWright has its node to itself, and removes nothing that another one needs."""

from tests.simulation.combined.judge.check import Check, Problems
from tests.simulation.combined.judge.record import Host, Rollout, Run


class Deletions(Check):
    def stage_began(self, rollout: Rollout, host: Host, run: Run) -> Problems:
        for other in host.running.values():
            if other.cr != run.cr and (self._is_of_a_deletion(run) or self._is_of_a_deletion(other)):
                yield f"CHG-12 shared: {host.name} runs {run.stage} of {run.cr} beside {other.stage} of {other.cr}"
        if run.stage != "uninstall" or not self._is_of_a_deletion(run):
            return
        key = (run.cr, run.package)
        is_whole = host.installed.get(key) == run.content and key not in host.pending.keys() | host.unfinished
        for heir in self.record.rollouts.values():
            if heir.deleting or not heir.selects(host):
                continue
            if host.installed.get((heir.name, run.package)):
                yield f"CHG-12 underneath: {run.cr} uninstalls {run.package} on {host.name} after {heir.name} has run"
            is_same = heir.spec["packages"].get(run.package) == rollout.spec["packages"].get(run.package)
            if is_whole and is_same and heir.wanted.get(run.package) == run.content and not host.left_mid_stage:
                yield f"CHG-12 needless: {run.cr} uninstalls {run.package} on {host.name}, which {heir.name} declares"

    def _is_of_a_deletion(self, run: Run) -> bool:
        rollout = self.record.rollouts.get(run.cr)
        if rollout is None or not rollout.deleting:
            return False
        return run.stage.startswith("uninstall") and run.ordered_at >= rollout.edited_at
