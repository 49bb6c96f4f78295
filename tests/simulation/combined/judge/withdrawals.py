"""RBK-3 to RBK-6: what a rollback withdraws stays away, and nothing else does."""

from tests.simulation.combined.judge.check import Check, Problems
from tests.simulation.combined.judge.record import Change, Content, Host, Record, Rollout, Run, Spec, bare


def is_still_withdrawn(withdrawn: Spec | None, target: Spec | None, written: Spec | None) -> bool:
    """Whether an edit has left alone everything in which the withdrawn package differs from the target's."""
    if withdrawn is None or written is None:
        return withdrawn == written
    old, good, new = map(_parts, (withdrawn, target or {}, written))
    watched = {key for key in old if old[key] != good[key] or target is None} | {"apply"}
    return all(old[key] == new[key] for key in watched)


def _parts(package: Spec) -> Spec:
    parts = {key: bare(package.get(key)) or None for key in ("version", "configMap", "host", "env")}
    return parts | {
        "image": package.get("image", "").split("/")[-1],
        "apply": bool(package.get("uninstall", {}).get("apply")),
    }


class Withdrawals(Check):
    def __init__(self, record: Record) -> None:
        super().__init__(record)
        self._withdrawn: dict[tuple[Rollout, str], list[Content]] = {}
        self._wanted: dict[Rollout, list[dict[str, Content | None]]] = {}
        """What was rolled out, in order."""
        self._needs_reboot: dict[tuple[Host, str, str], Content] = {}
        self._live: dict[tuple[Host, str, str], Content] = {}
        """What a reboot has made live. Only another reboot replaces it."""

    def revised(self, rollout: Rollout) -> Problems:
        history = self._wanted.setdefault(rollout, [])
        for name in rollout.withdrawn if history else ():
            if (content := history[-1].get(name)) and content != rollout.wanted.get(name):
                self._withdrawn.setdefault((rollout, name), []).append(content)
        if rollout.withdrawn and len(history) > 2 and rollout.rolled_back_at == self.record.now:
            yield from self._keeps_progress(rollout, *history[-2:])
        history.append(rollout.wanted)

    def _keeps_progress(self, rollout: Rollout, earlier: Spec, halted: Spec) -> Problems:
        changes = [each.changes.get(rollout.name) for each in self.record.nodes()]
        failed = {each.failed_stage.partition(" ")[0] for each in changes if each and each.failed_stage}
        if failed == {"driver"} and earlier.get("driver") == rollout.wanted.get("driver") != halted.get("driver"):
            for name, content in earlier.items():
                if content == halted.get(name) != rollout.wanted.get(name):
                    yield f"RBK-3 lost-progress: driver failed, and the nodes lose {name} {content}"

    def stage_began(self, rollout: Rollout, host: Host, run: Run) -> Problems:
        record, wanted = self.record, rollout.wanted.get(run.package)
        is_known = run.stage in ("apply", "upgrade", "config") and record.known(rollout.edited_at, at=run.ordered_at)
        if is_known and self._is_withdrawn(rollout, run.package, run.content):
            is_spreading = not (rollout.health or rollout.withdrawn)  # CHG-1
            if wanted is None or run.content.version != wanted.version or (run.stage == "config" and not is_spreading):
                yield f"RBK-3 again: {host.name} runs {run.stage} of {run.content}, and nobody has asked for it"
        if run.stage == "config" and "reboot" in str(rollout.spec["packages"].get(run.package, {}).get("interrupt")):
            self._needs_reboot[host, run.cr, run.package] = run.content
        if host.changes[rollout.name].begun_at is None and not (rollout.withdrawn or rollout.deleting or host.is_new):
            yield from self._successor(rollout, host, run)

    def _successor(self, rollout: Rollout, host: Host, run: Run) -> Problems:
        for earlier in self.record.rollouts.values():
            holds = earlier.withdrawn and earlier.rank < rollout.rank and not earlier.deleting and earlier.selects(host)
            is_known = self.record.known(max(earlier.edited_at, host.disturbed_at), at=run.ordered_at)
            if holds and is_known and host.joined_at < earlier.rolled_back_at:
                yield f"RBK-6 successor: {rollout.name} starts on {host.name} while {earlier.name} is rolled back"

    def powered_off(self, host: Host) -> Problems:
        for key in [key for key in (*self._live, *self._needs_reboot) if key[0] is host]:
            self._live.pop(key, None)
            if (content := host.installed.get(key[1:])) and content == self._needs_reboot.get(key):
                self._live[key] = content
        return ()

    def completed(self, rollout: Rollout, host: Host, change: Change) -> Problems:
        if change.accepted or rollout.missing(host) or not self.record.known(rollout.edited_at):
            return
        for name, wanted in rollout.wanted.items():
            live = self._live.get((host, rollout.name, name))
            is_other = (
                wanted and live and (live.config != wanted.config or "host" not in rollout.spec["packages"][name])
            )
            if is_other and self._is_withdrawn(rollout, name, live):
                yield f"RBK-4 live: {host.name} is complete, and has not rebooted since it had {name} {live}"

    def _is_withdrawn(self, rollout: Rollout, name: str, content: Content) -> bool:
        return content != rollout.wanted.get(name) and content in self._withdrawn.get((rollout, name), ())
