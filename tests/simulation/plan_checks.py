"""Checks each plan against the snapshot from which it was made.

These checks need no tolerance, because they know what the operator knew. Each yields `<kind>: <what is wrong>`.
"""

import json
from collections import Counter
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Any

from nodewright.model.outcome import NodeOutcomes
from nodewright.model.plan import Plan
from nodewright.model.reason import Code
from nodewright.model.snapshot import Snapshot
from tests.faults.reading import KEY, claimed, entries, pick
from tests.simulation.drains import NEVER
from tests.unit.engine.following import mounted_keys

Pick = dict[str, Any] | None
_INTERRUPTS = ("interrupt", "uninstall-interrupt")


class Planned:
    """A plan of a rollout, with its snapshot and the picks before and after its writes."""

    def __init__(self, snapshot: Snapshot, plan: Plan) -> None:
        self.snapshot, self.plan = snapshot, plan
        self.cr, self.spec, self.published = snapshot.cr.name, snapshot.cr.spec, snapshot.cr.published
        self.nodes = {node.name: node for node in snapshot.nodes}
        self.stored: dict[str, Pick] = {name: pick(node, self.cr) for name, node in self.nodes.items()}
        self.written: dict[str, Pick] = {
            each.node.name: json.loads(each.patch.annotations[key] or "null")
            for each in plan.nodes
            if each.patch is not None and (key := f"{KEY}/pick_{self.cr}") in each.patch.annotations
        }

    @cached_property
    def status(self) -> Mapping[str, Any]:
        return self.plan.status.build()

    @property
    def lacks_policy(self) -> bool:
        return bool(self.spec.deployment_policy) and self.spec.deployment_policy not in self.snapshot.policies

    @cached_property
    def is_quiet(self) -> bool:
        """Whether nothing is being written, and the plan changes nothing."""
        plan, keys = self.plan, ("rollout", "compartmentStatuses", "nodeBootIds")
        writes = plan.nodes or plan.configmaps or plan.job_deletes or self.snapshot.busy
        return not writes and all(self.published.get(key) == self.status.get(key) for key in keys)

    def holds(self, name: str) -> bool:
        """Whether the NodeWright has a cordon or an unfinished Job on the node."""
        jobs = self.snapshot.objects.jobs_on(self.cr, name)
        return f"{KEY}/cordon_{self.cr}" in self.nodes[name].metadata.annotations or not all(j.finished for j in jobs)

    def has_begun(self, name: str) -> bool:
        return bool(entries(self.nodes[name], self.cr)) or self.holds(name)


def is_open(place: Pick) -> bool:
    return place is not None and not place.get("completed") and not place.get("outcome")


def totals_add_up(it: Planned) -> Iterator[str]:
    """CON-5, ROL-6, ROL-12: each total is that of the nodes, and each node is in one compartment."""
    kept, counted, status = it.plan.outcomes, NodeOutcomes(it.plan.outcomes), it.status
    if (kept.statuses, kept.reasons, kept.refused) != (counted.statuses, counted.reasons, counted.refused):
        yield f"totals: the plan counts {kept.statuses} {kept.reasons}, not {counted.statuses} {counted.reasons}"
    nodes, parts = Counter(status["nodeStatus"].values()), status["compartmentStatuses"].values()
    shown = [status["completeNodes"], status["nodesInProgress"]]
    true = [f"{nodes['complete']}/{nodes.total()}", nodes["in_progress"]]
    if not it.lacks_policy:
        shown += [sum(part[key] for part in parts) for key in ("matched", "completed")]
        true += [nodes.total(), nodes["complete"]]
    if shown != true:
        yield f"totals: the status of {it.cr} counts {shown}, not {true}"
    if not status["nodePriority"].keys() == status["nodeOrder"].keys() <= status["nodeStatus"].keys():
        yield f"totals: the status of {it.cr} orders {sorted(status['nodeOrder'])} of {sorted(status['nodeStatus'])}"


def waits_have_reasons(it: Planned) -> Iterator[str]:
    """GUA-7, ROL-10, INT-16: at rest, a node is complete without a cordon or says why not, and no batch is empty."""
    if not it.is_quiet:
        return
    is_at_work = any(is_open(it.stored[name]) or it.holds(name) for name in it.nodes)
    for name, outcome in it.plan.outcomes.items():
        meta, reason = it.nodes[name].metadata, outcome.reason
        if outcome.status == "complete":
            if f"{KEY}/cordon_{it.cr}" in meta.annotations and f"{KEY}/ignore" not in meta.labels:
                yield f"cordoned: {name} is complete, and keeps the cordon of {it.cr}"
        elif reason is None:
            yield f"reason: {name} reads {outcome.status} for {it.cr}, and has no reason"
        elif reason.code in (Code.BATCH_FULL, Code.EVALUATION, Code.RUNNING) and not is_at_work:
            yield f"empty-batch: no node of {it.cr} is in progress, and {name} is {reason.text}"


def jobs_are_prepared(it: Planned) -> Iterator[str]:
    """CON-17, INT-1, INT-2, INT-11: a Job mounts the keys that are there, and an interrupt has its node to itself."""
    objects, written = it.snapshot.objects, {each.name: each.body.get("data", {}) for each in it.plan.configmaps}
    for part, create in [(each, job) for each in it.plan.nodes for job in each.creates]:
        node, what = part.node, f"{create.stage} of {create.package} of {it.cr} on {part.node.name}"
        name, mounted = mounted_keys(create.body)
        data = written.get(name, getattr(objects.configmap(name), "data", None))
        if data is not None and set(mounted) != data.keys():
            yield f"mounts: {what} mounts {mounted} of {sorted(data)}"
        interrupts = create.stage in _INTERRUPTS
        begins = create.stage in ("apply", "upgrade", "uninstall")
        if interrupts or (begins and it.spec.packages[create.package].interrupt is not None):
            pods = objects.workload_pods(node.name) or ()
            left = [pod.key for pod in pods if pod.metadata.labels.get("kind", "mirror") not in NEVER]
            if not node.spec.unschedulable or any(pod.key in left and not pod.finished for pod in pods):
                yield f"undrained: {what} starts with unschedulable={node.spec.unschedulable}, beside {left}"
        for job in objects.jobs_at(node.name):
            other = claimed(job)
            runs = not (job.finished or job.spec.suspend) and other.node_uid == node.metadata.uid
            is_alone = other.stage in _INTERRUPTS or (interrupts and objects.pods_on(other.cr, node.name))
            if other.cr != it.cr and runs and is_alone:
                yield f"beside: {what} starts beside {other.name}"
