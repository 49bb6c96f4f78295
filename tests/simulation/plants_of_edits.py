"""Bugs to plant in the `edits` histories: one for each check that only these have."""

from nodewright.engine.deletion import cleanup
from nodewright.engine.disruption import gate
from nodewright.engine.node import config_changes
from nodewright.engine.rollout import batch, batch_result
from nodewright.engine.rollout.batch import Batch
from nodewright.engine.rollout.compartments import Layout
from nodewright.engine.writes import node_plan, package_configmaps, starts
from nodewright.model.outcome import NodeOutcomes
from tests.simulation.planting import Bug, Plant, returns, together, wrapped


def _plant(seed: int, kind: str, bug: Bug) -> Plant:
    return Plant(f"edits/{seed}-{seed + 59}", kind, bug)


def _all_in_default(members, self, cohorts):
    found = members(self, cohorts)
    return found | {"__default__": [node for nodes in found.values() for node in nodes]}


def _counts_earlier_batches(evaluate, *arguments, processed, failed, **options):
    return evaluate(*arguments, processed=processed, failed=failed, **options | {"succeeded": 10 * processed + 1})


def _keeps_the_status(leave, own, *arguments, **options):
    if (plan := leave(own, *arguments, **options)) is not None and plan.patch is not None:
        plan.patch.annotations.pop(own.status, None)
    return plan if plan is None or plan.patch is None or plan.patch.annotations or plan.patch.labels else None


PLANTS = {
    "totals-only-rise": _plant(
        0,
        "totals: the plan",
        wrapped(NodeOutcomes, "_count", lambda real, self, name, by: real(self, name, max(by, 0))),
    ),
    "counted-in-two-compartments": _plant(0, "totals: the status", wrapped(Layout, "members", _all_in_default)),
    "no-reason": _plant(0, "reason: ", returns(node_plan, "why_not", None)),
    "batch-never-opens": _plant(
        0,
        "empty-batch: ",
        wrapped(Batch, "closed", lambda real, self, **k: self._too_full() if self.state.evaluated else real(self, **k)),
    ),
    "batch-one-too-large": _plant(0, "batch-size: ", wrapped(batch, "size_of", lambda real, *a: real(*a) + 1)),
    "stop-forgotten": _plant(2, "stop: ", returns(batch, "can_stop", False)),
    "scored-by-all-nodes": _plant(0, "score: ", wrapped(batch_result, "evaluate", _counts_earlier_batches)),
    "mounts-the-spec": _plant(
        0, "mounts: ", wrapped(starts, "mounted_data", lambda _, context, name, package, version: package.config_map)
    ),
    "other-jobs-ignored": _plant(13, "beside: ", returns(gate, "_other_jobs", None)),
    "config-change-skips-nodes": _plant(
        5,
        "content: .* reads complete",
        together(returns(config_changes, "_keys", ()), returns(package_configmaps, "has_landed", True)),
    ),
    "deletion-uninstalls-nothing": _plant(0, "content: .* is deleted", returns(cleanup, "has_to_uninstall", False)),
    "deletion-leaves-a-key": _plant(0, "deletion: .* keeps", wrapped(cleanup, "leave", _keeps_the_status)),
}
