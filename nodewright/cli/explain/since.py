"""Estimates when a node started waiting (CLI-10)."""

from collections.abc import Mapping
from typing import Final

from nodewright.api import keys
from nodewright.cli.cluster.view import Sight, published_conditions, seconds_of
from nodewright.model import pick
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import CR

_CONDITIONS: Final[Mapping[Code, str]] = {Code.IGNORED: "NodesIgnored"}
"""Maps a reason's code to the type of the matching condition, where the two names differ."""


def since_of(sight: Sight, cr: CR, name: str, reason: Reason | None) -> float | None:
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
