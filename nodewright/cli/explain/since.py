"""Estimates when a node started waiting (CLI-10)."""

from collections.abc import Iterator, Mapping
from typing import Final

from nodewright.api import keys
from nodewright.api.calendar import WEEK, closed_spans
from nodewright.cli.cluster.view import Sight, published_conditions, seconds_of
from nodewright.model import pick
from nodewright.model.maintenance import Maintenance
from nodewright.model.node_history import changes_of
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import CR

_CONDITIONS: Final[Mapping[Code, str]] = {Code.IGNORED: "NodesIgnored"}
"""Maps a reason's code to the type of the matching condition, where the two names differ."""
_AFTER_OTHER_NODES: Final = frozenset({Code.BATCH_FULL, Code.APPROVAL_REQUIRED, Code.BUDGET_USED_UP, Code.FAILED_FIRST})


def since_of(sight: Sight, cr: CR, name: str, reason: Reason | None) -> float | None:
    """Return since when the node has had this reason: the later of when it began to wait and when the cause arose."""
    waits = _waits_since(sight, cr, name, reason)
    if reason is None or reason.since is not None:
        return waits
    return max(
        (each for each in (waits, *_causes(sight, cr, name, reason)) if each and each <= sight.now), default=waits
    )


def _causes(sight: Sight, cr: CR, name: str, reason: Reason) -> Iterator[float | None]:
    """Yield times before which the reason cannot have applied."""
    node, code = sight.stores.nodes.get(name), reason.code
    for each in published_conditions(cr):
        if each.get("status") == "True" and each.get("reason") == code.value and each.get("type") != "Stalled":
            yield seconds_of(each.get("lastTransitionTime"))
    if node is None:
        return
    policies = [each for each in sight.catalog.maintenance() if each.selects(node.metadata.labels)]
    if code in (Code.FROZEN, Code.OUTSIDE_WINDOW):
        closed = [each for each in policies if not each.calendar.admits(sight.now)]
        yield min((_closed_since(each, code, sight.now) for each in closed), default=None)
    elif code is Code.PREDECESSOR:
        earlier = (each for each in sight.catalog.crs() if each.name == reason.predecessor)
        for condition in (it for each in earlier for it in published_conditions(each)):
            if (condition.get("type"), condition.get("status")) in (("Ready", "False"), ("RolledBack", "True")):
                yield seconds_of(condition.get("lastTransitionTime"))
    elif code in (Code.DRAIN, Code.DRAIN_BLOCKED):
        yield seconds_of(node.metadata.annotations.get(keys.drain_start_key(cr.name)))
    elif code in (Code.TAINT, Code.NOT_SELECTED) and (own := pick.pick_of(cr.name, node)) is not None:
        yield seconds_of(own.blocked_since)
    elif code in _AFTER_OTHER_NODES:
        yield _last_turn(sight, cr, code)


def _closed_since(policy: Maintenance, code: Code, now: float) -> float:
    freeze = policy.calendar.freeze(now) if code is Code.FROZEN else None
    weeks = 18 if any(each.weeks for each in policy.calendar.windows) else 1  # fifth weeks are up to 17 apart
    spans = closed_spans([policy.calendar], now - weeks * WEEK, now + 1)
    closed = freeze.start if freeze else spans[-1].start if spans and spans[-1].end > now else 0.0
    return max(closed, seconds_of(policy.created) or 0.0)


def _last_turn(sight: Sight, cr: CR, code: Code) -> float | None:
    """Return when the last batch finished, for an approval. Otherwise return when a node last started or failed."""
    key = (cr.name, code is Code.APPROVAL_REQUIRED)
    if key not in sight.turns:
        last = [each for node in sight.stores.nodes.values() for each in changes_of(cr.name, node)[-1:]]
        times = [each.ended if key[1] else each.started for each in last]
        times += [failure.time for each in last for failure in each.failures if not each.ended]
        sight.turns[key] = seconds_of(max(times, default=""))
    return sight.turns[key]


def _waits_since(sight: Sight, cr: CR, name: str, reason: Reason | None) -> float | None:
    """Return when the node started waiting.

    Use the time in `reason` if it has one. Otherwise use the first of these times that is available: when the
    NodeWright's condition for this reason last changed, when the node's latest Job was created, when the node was
    selected for a batch, or when the node or the NodeWright became incomplete.
    """
    if reason is not None and reason.since is not None:
        return reason.since
    kind = "" if reason is None else _CONDITIONS.get(reason.code, reason.code.value)
    for each in published_conditions(cr):
        if each.get("type") == kind and each.get("status") == "True":
            return seconds_of(each.get("lastTransitionTime"))
    if reason is not None and reason.code.value in (
        "Running",
        "AwaitingReboot",
        "StageFailed",
        "Reverted",
        "RetryBackoff",
        "StageOverdue",
    ):
        jobs = sight.snapshot(cr).objects.jobs_on(cr.name, keys.label_value(name))
        moments = [seconds_of(job.metadata.creation_timestamp) for job in jobs]
        known = [moment for moment in moments if moment is not None]
        if known:
            return max(known)
    node = sight.stores.nodes.get(name)
    picked = pick.parse(node.metadata.annotations.get(keys.pick_key(cr.name))) if node is not None else None
    if picked is not None and not picked.over:
        return seconds_of(picked.time)
    for condition in node.status.conditions if node is not None else ():
        if condition.type == keys.not_ready_condition(cr.name) and condition.status == "True":
            return seconds_of(condition.last_transition_time) or seconds_of(cr.meta.creation_timestamp)
    for each in published_conditions(cr):
        if each.get("type") == "Ready" and each.get("status") == "False":
            return seconds_of(each.get("lastTransitionTime"))
    return seconds_of(cr.meta.creation_timestamp)
