"""Names a node's inspection Job, says when it may run, and reads its results (INS-1, INS-2)."""

from collections.abc import Sequence

from nodewright.api import keys
from nodewright.api.status import Status
from nodewright.engine.node.auxiliary_jobs import timeout_of
from nodewright.engine.node.evidence import waiting
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.findings import boot_of, short_digest
from nodewright.model.inspection import DEADLINE_SECONDS, Report, container_name, report_of, unknown
from nodewright.model.objects import Job, Node, Pod
from nodewright.model.snapshot import CR, Snapshot
from nodewright.model.texts import shorten

_LONGEST_REQUEST = 40
_LONGEST_CAUSE = 400


def request_of(cr: CR) -> str:
    """Return what identifies the last `drift --now`, or ""."""
    return cr.meta.annotations.get(keys.INSPECT_NOW, "")[:_LONGEST_REQUEST]


def job_name(cr: CR, facts: NodeFacts) -> str:
    """Return the name of the node's next inspection.

    It changes with everything that would outdate the result, and once the result is stored.
    """
    node, findings = facts.node, facts.inspected.findings if facts.inspected is not None else {}
    known = sorted((name, each.about, each.time, each.boot, each.request) for name, each in findings.items())
    runs = sorted(entry.run for entry in facts.before.values())
    about = short_digest(cr.meta.uid, node.metadata.uid, boot_of(node), request_of(cr), known, runs)
    return keys.safe_name(keys.MAX_LABEL_VALUE, cr.name, keys.INSPECT_STAGE, node.name, about)


def is_being_changed(node: Node, snapshot: Snapshot) -> bool:
    """Whether any NodeWright runs a stage on the node, or has it cordoned for work in progress."""
    if any(not (job.finished or job.spec.suspend) for job in snapshot.objects.jobs_at(keys.label_value(node.name))):
        return True
    statuses = (value for key, value in node.metadata.annotations.items() if key.startswith(keys.STATUS_PREFIX))
    return node.spec.unschedulable and Status.IN_PROGRESS in statuses


def read_job(job: Job, pods: Sequence[Pod], now: float) -> dict[str, Report] | float:
    """Return the report of each package once the inspection has ended. Until then, return its deadline."""
    packages = job.metadata.annotations.get(keys.INSPECTED, "").split(",")
    deadline, why = timeout_of(job, pods, job.spec.active_deadline_seconds or DEADLINE_SECONDS)
    if job.metadata.deletion_timestamp is not None:  # it was cancelled, and its name is not free yet
        return deadline if now < deadline else dict.fromkeys(packages, unknown("the previous inspection does not end"))
    ends = {each.name: each.state.terminated for pod in pods for each in pod.status.container_statuses}
    reports = {name: report_of(end) for name in packages if (end := ends.get(container_name(name))) is not None}
    failure = f"the inspection {why}" if now >= deadline else _failure(job, pods)
    if len(reports) < len(packages) and not failure:
        return deadline
    return dict.fromkeys(packages, unknown(shorten(failure, _LONGEST_CAUSE))) | reports


def _failure(job: Job, pods: Sequence[Pod]) -> str:
    for pod in pods:
        if (cause := waiting(pod)) is not None:
            return f"cannot {'pull' if cause.image_pull else 'start'} {cause.image}: {cause.text}"
        for each in pod.status.init_container_statuses:
            if (end := each.state.terminated) is not None and end.exit_code:
                return end.message.strip() or f"container {each.name} ended with exit code {end.exit_code}"
        if pod.status.phase == "Failed":
            return f"the inspection's pod failed: {pod.status.reason} {pod.status.message}".rstrip(": ")
    failed = job.condition("Failed")
    return f"the inspection's Job failed: {failed.reason}" if failed is not None and not pods else ""
