"""Follows a requested reboot in the node's pick, so that the request outlives its Job (SAF-5, GUA-1).

An edit of the spec or a lost label deletes the Job, but the host still shuts down.
"""

import math
from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from nodewright.api import keys
from nodewright.engine.node.evidence import Verdict, has_not_begun
from nodewright.engine.node.job_views import JobView, Reboot
from nodewright.engine.node.progress import seconds
from nodewright.engine.node.unresponsive import is_ready
from nodewright.model.node_plan import JobCreate
from nodewright.model.objects import Node
from nodewright.model.pick import RebootRequest
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import PlanSettings
from nodewright.model.times import LAST_TIME, rfc3339

AWAITED: Final = Reason(
    Code.AWAITING_REBOOT,
    "the host may still reboot, although its reboot Job was deleted",
    "the node is Ready with a new boot ID, or stays Ready for REBOOT_CONFIRM_TIMEOUT",
)
_WITHOUT_DEADLINE: Final = 3600.0


def requested_by(creates: Iterable[JobCreate], now: float) -> RebootRequest | None:
    """Return the request to record if one of these new Jobs reboots the host."""
    for each in creates:
        if boot_id := each.body["metadata"]["annotations"].get(keys.BOOT_ID):
            return _request(boot_id, now, each.body["spec"].get("activeDeadlineSeconds"))
    return None


def is_back(request: RebootRequest, node: Node) -> bool:
    """Whether the node is Ready after the reboot."""
    return node.status.node_info.boot_id not in (request.boot_id, "") and is_ready(node)


def is_orphaned(request: RebootRequest | None, node: Node, jobs: Iterable[JobView]) -> bool:
    """Whether the reboot is pending and no Job follows it."""
    return request is not None and not is_back(request, node) and _job_of(request.boot_id, jobs) is None


def followed(
    request: RebootRequest | None, node: Node, jobs: Iterable[JobView], settings: PlanSettings, now: float
) -> RebootRequest | None:
    """Return the request as it must be stored now, or None if no reboot is pending."""
    boot_id = node.status.node_info.boot_id if request is None else request.boot_id
    view = _job_of(boot_id, jobs)
    if view is None:
        if request is None or is_back(request, node):
            return None
        request = replace(request, orphaned=request.orphaned or rfc3339(now))
        return request if now < ends_at(request, node, settings) else None
    if view.pods and all(has_not_begun(pod, interrupt=True) for pod in view.pods):
        return None
    if view.evidence.verdict is Verdict.RUNNING:
        if request is not None or (view.terminating and not view.pods):
            return request
        return _request(boot_id, seconds(view.job.metadata.creation_timestamp), view.job.spec.active_deadline_seconds)
    if request is not None and request.overdue and not view.job.finished:
        return request  # a Job fails only once its node is back, whose clock may not show that it was late
    if request is None or is_back(request, node) or view.reboot is Reboot.NOT_CONFIRMED:
        return None
    if view.evidence.verdict is Verdict.COMPLETE:
        return request
    return None if is_ready(node) else replace(request, overdue=True)


def ends_at(request: RebootRequest, node: Node, settings: PlanSettings) -> float:
    """Return when to stop waiting for a reboot that no Job follows. Infinity while a Job does."""
    if not request.orphaned:
        return math.inf
    deadline = seconds(request.deadline) or seconds(request.orphaned) + _WITHOUT_DEADLINE
    return min(deadline, seconds(request.orphaned) + settings.reboot_confirm_timeout) if is_ready(node) else deadline


def _request(boot_id: str, start: float, timeout: int | None) -> RebootRequest:
    return RebootRequest(boot_id, "" if timeout is None else rfc3339(min(start + timeout, LAST_TIME)))


def _job_of(boot_id: str, jobs: Iterable[JobView]) -> JobView | None:
    found = (view for view in jobs if boot_id and view.job.metadata.annotations.get(keys.BOOT_ID) == boot_id)
    return min(found, key=lambda view: view.job.finished, default=None)
