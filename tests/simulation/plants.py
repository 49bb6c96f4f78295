"""Bugs to plant in the fault histories. Each takes away one thing that the design relies on, and must be found."""

from dataclasses import replace as replace_fields

from msgspec.structs import replace

from controller_runtime.cache import Store
from controller_runtime.cache.store import _number
from controller_runtime.cache.tombstones import Tombstones
from controller_runtime.election import Fence
from nodewright.engine import constraints
from nodewright.engine.node import evaluation, evidence, install_lane, recording, startable, version_changes
from nodewright.engine.node.facts import Outcome
from nodewright.engine.node.progress import Progress
from nodewright.engine.rollout import cohorts
from nodewright.engine.status import status
from nodewright.engine.steps import batches, evaluate
from nodewright.model.node_plan import JobDelete
from nodewright.model.node_state import Stage
from nodewright.operator.caches.own_statuses import OwnStatuses
from nodewright.operator.writes import node_patch, status_writer
from nodewright.operator.writes.job_writes import JobWrites
from nodewright.operator.writes.node_sequence import NodeSequence
from nodewright.operator.writes.node_writes import NodeWrites
from nodewright.operator.writes.write_memory import WriteMemory
from tests.simulation.planting import Bug, Plant, replaced, returns, together, wrapped
from tests.simulation.plants_of_drains import PLANTS_OF_DRAINS, slot_is_free

MET_BY = {
    "protected-ignored": 185, "blind-patches": 144, "others-cordon-released": 129, "no-relist-difference": 122,
    "blockers-skipped": 58, "others-cordon-taken": 45, "terminating-is-gone": 105, "timeout-forgotten": 36,
    "alone-worked-on": 48, "everything-evicted": 21, "fresh-run-each-time": 19, "group-of-one": 17,
    "members-owe-again": 17, "serial-forgotten": 13, "no-fence": 6, "refusal-is-failure": 4,
    "own-writes-unseen": 7, "pick-apart": 2, "evicted-again": 1, "late-drain-unwatched": 1,
    "failed-frees-place": 25, "reboot-unconfirmed": 51, "upgrade-without-apply": 18,
}  # fmt: skip
"""The seed that meets a planted bug, where it is not the first: the search begins there."""
FOUND_AS = {
    "waiting-not-counted": "budget: ",
    "drains-hold-no-slot": "budget: ",
    "failed-frees-place": "budget: .* out of service",
    "reboot-unconfirmed": "host: .* has not had its reboot",
    "upgrade-without-apply": "host: .* has not had a successful apply",
}
"""What must be reported for the bugs that prove the safety claims, so that no other claim finds them in their place."""


async def _marks_first(carry_out, self, cr, plan, memory, tally):
    for mark in plan.marks:
        await self._jobs.mark(mark, tally)
    return await carry_out(self, cr, replace(plan, marks=()), memory, tally)


async def _creates_first(carry_out, self, cr, plan, memory, tally):
    for create in plan.creates:
        await self._jobs.create(cr, plan.node.name, create, memory, tally)
    return await carry_out(self, cr, replace(plan, creates=()), memory, tally)


def _observes_the_dead(self, raw):
    item = self._decoder.decode(raw)
    self._notify(self._accept(item.metadata.key, item, _number(item.metadata.resource_version)))
    return self._objects.get(item.metadata.key, item)


def _keeps_everything(real, self, items, resource_version, **_):
    real(self, items, resource_version, unreadable=list(self.keys()))


def _without_terminating(view_jobs, scope, node, jobs, *rest):
    return view_jobs(scope, node, tuple(job for job in jobs if job.metadata.deletion_timestamp is None), *rest)


def _forgets_the_run(package_facts, *arguments, **options):
    found = package_facts(*arguments, **options)
    return replace(found, run="") if found.progress is Progress.DUE else found


async def _without_pick(patch, self, plan, tally):
    if plan.patch is not None and plan.creates:
        kept = {key: value for key, value in plan.patch.annotations.items() if "/pick_" not in key}
        plan = replace(plan, patch=replace(plan.patch, annotations=kept))
    await patch(self, plan, tally)


async def _marks_only_apply(mark, self, one, tally):
    if one.job.metadata.labels.get("nodewright.nvidia.com/stage") == "apply":
        await mark(self, one, tally)


def _sees_no_obstacle(real, *arguments):
    found = real(*arguments)
    outcome = None if found.outcome is Outcome.BLOCKED else found.outcome
    return replace(found, ignored=False, untolerated=(), outcome=outcome)


def _forgets_numbers(read, *arguments, **options):
    found = read(*arguments, **options | {"given": {}, "leaving": ()})
    return replace_fields(found, next_order=found.order_after_reset)


async def _forgets_fruitless(publish, self, name, lane, *rest):
    lane.fruitless = b""
    await publish(self, name, lane, *rest)


async def _sweeps(self, one, tally):
    await self.delete(JobDelete(one.job, "swept"), WriteMemory(uid=""), tally)


def _upgrades_at_once(next_version, *arguments):
    entry = next_version(*arguments)
    return replace(entry, stage=Stage.UPGRADE if entry.upgrade_pending else entry.stage, upgrade_pending=False)


_BUGS: dict[str, Bug] = {
    # JOB-3: state first, mark second.
    "mark-before-state": wrapped(NodeSequence, "carry_out", _marks_first),
    # LIF-12: the entry with its run comes before the Job.
    "job-before-entry": wrapped(NodeSequence, "carry_out", _creates_first),
    # CON-11: each patch tests the UID and the old values.
    "blind-patches": wrapped(
        node_patch, "operations", lambda real, *a, **k: [one for one in real(*a, **k) if one["op"] != "test"]
    ),
    # Trap 36: a late answer about an object that is gone revives nothing.
    "forgotten-dead": together(returns(Tombstones, "refuses", False), replaced(Store, "observe", _observes_the_dead)),
    # Traps 5, 6: what a list does not hold any more is gone.
    "no-relist-difference": wrapped(Store, "replace", _keeps_everything),
    # Trap 35, B160: every answer goes into the store at once. The status has two further defences.
    "own-writes-unseen": together(
        replaced(Store, "observe", lambda self, raw: self._decoder.decode(raw)),
        wrapped(status_writer, "_body", lambda real, source, patch, version=None: real(source, patch)),
        replaced(OwnStatuses, "of", lambda self, cr: cr.status),
    ),
    # ROL-10, B11: a member between two of its stages keeps its slot.
    "waiting-not-counted": slot_is_free(lambda node: not node.unfinished),
    # Trap 33: whoever writes asks first whether it still leads.
    "no-fence": returns(Fence, "check", None),
    # JOB-8, B22: a Job that is being deleted still has its name, and perhaps a pod.
    "terminating-is-gone": wrapped(evaluate, "view_jobs", _without_terminating),
    # LIF-12: an entry that is due keeps its run, so that the same Job is made again.
    "fresh-run-each-time": wrapped(startable, "package_facts", _forgets_the_run),
    # LIF-12a: a Job speaks only for the entry with its run.
    "any-run-speaks": together(
        *(
            replaced(module, "speaks_for", lambda view, entry: entry.stage is view.claim.stage)
            for module in (recording, install_lane, evaluation)
            if hasattr(module, "speaks_for")
        )
    ),
    # ROL-13: the pick comes in the same patch as the first entry.
    "pick-apart": wrapped(NodeWrites, "patch", _without_pick),
    # JOB-5: what the kubelet refused or lost proves nothing.
    "refusal-is-failure": replaced(evidence, "is_genuine_failure", lambda pod: pod.status.phase == "Failed"),
    # JOB-3: a finished Job is marked, by whichever operator finds it.
    "no-marks": wrapped(JobWrites, "mark", _marks_only_apply),
    # ROL-17: what comes first is finished first.
    "turns-ignored": replaced(
        constraints, "CONSTRAINTS", [it for it in constraints.CONSTRAINTS if it is not constraints.predecessors.hold]
    ),
    # ROL-2, ROL-3: nothing is started on ignored and tainted nodes.
    "alone-worked-on": wrapped(evaluate, "evaluate", _sees_no_obstacle),
    # LIF-7: under `serial` one package at a time.
    "serial-forgotten": wrapped(evaluation, "startable_of", lambda real, *a, **k: real(*a, **k | {"serial": False})),
    # ROL-22, B08: a condition that reads as before keeps its time.
    "conditions-restamped": wrapped(status, "merge", lambda real, _, wanted, **k: real([], wanted, **k)),
    # ROL-14, B13: a number is above every one that was ever given.
    "orders-from-live-members": wrapped(batches, "read_rollout", _forgets_numbers),
    # Invariant 3: a status that is there already is not sent again, although the server would change nothing.
    "same-patch-again": together(
        wrapped(status_writer, "difference", lambda real, old, new: real(old, new) or {"status": new["status"]}),
        wrapped(status_writer.StatusWriter, "_publish", _forgets_fruitless),
    ),
    # JOB-8, B25: a finished Job that is not recorded is never deleted.
    "swept-before-recorded": replaced(JobWrites, "mark", _sweeps),
    # SAF-1: a node that is out of service keeps its place in the budget.
    "failed-frees-place": returns(cohorts, "is_out_of_service", False),
    # SAF-5: a reboot is over when the node is back, not when its Job has succeeded.
    "reboot-unconfirmed": replaced(evaluation, "follow_reboots", lambda settings, node, entries, jobs, **_: jobs),
    # SAF-6: where no `apply` has succeeded, a higher version runs `apply` first.
    "upgrade-without-apply": wrapped(version_changes, "_next_version", _upgrades_at_once),
    **PLANTS_OF_DRAINS,
}
PLANTS = {
    name: Plant(f"faults/{MET_BY.get(name, 0)}-{MET_BY.get(name, 0) + 299}", FOUND_AS.get(name, r"\w+: "), bug)
    for name, bug in _BUGS.items()
}
