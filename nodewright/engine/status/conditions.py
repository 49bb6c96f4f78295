"""Merges the conditions that apply now with those already in an object's status (ROL-22, ROL-23a).

`lastTransitionTime` changes only when the condition's status changes. A condition that has never been true is left out.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from nodewright.model.texts import shorten
from nodewright.model.times import rfc3339

NAMES_SHOWN = 10
LONGEST_MESSAGE = 8 * 1024
"""The maximum length of a message in bytes. The API server allows 32 KiB, but the whole status must fit (CON-6)."""
OURS = frozenset({
    "Ready", "ApplyPackage", "PackageSkipped", "TaintNotTolerable", "NodesIgnored", "DeploymentPolicyNotFound",
    "Blocked", "DrainBlocked", "DeletionBlocked", "NodeStateMalformed", "ImagePullFailed", "StatusTruncated", "Stalled",
    "RolloutStopped", "Unsupported", "NodesUnresponsive", "LegacyHold", "UninstallInProgress", "UninstallFailed",
    "Waiting", "RebootNotConfirmed", "RolledBack", "Drifted",
})  # fmt: skip
"""The condition types that the operator owns (ROL-23). Conditions of other types are left unchanged."""


@dataclass(frozen=True, slots=True)
class Wanted:
    """A condition that applies now.

    `status` is True except for conditions that are always shown, such as `Ready`. `reason` defaults to the type.
    """

    type: str
    message: str = ""
    reason: str = ""
    status: bool = True
    cause: str = ""
    """For `Stalled`: the wait that holds the rollout, if the reason names something else."""


def merge(published: object, wanted: Iterable[Wanted], *, generation: int, now: float) -> list[dict[str, Any]]:
    """Return the conditions to publish, sorted by type.

    The result has the `wanted` conditions, the operator's conditions that are no longer true (with the reason
    `Resolved`), and the conditions of other controllers.
    """
    before = {c["type"]: c for c in _readable(published)}
    after: dict[str, dict[str, Any]] = {}
    for each in wanted:
        after[each.type] = _condition(before.get(each.type), each, generation, now)
    for type_, old in before.items():
        if type_ in after:
            continue
        if old.get("status") == "True" and type_ in OURS:
            after[type_] = _condition(old, Wanted(type_, "", "Resolved", status=False), generation, now)
        else:
            after[type_] = _kept(old, generation) if type_ in OURS else dict(old)
    return [after[type_] for type_ in sorted(after)]


def _kept(old: Mapping[str, Any], generation: int) -> dict[str, Any]:
    """Return a copy of an operator condition that stays False, updated to the current generation.

    The message is shortened, because a user may have edited it to any length.
    """
    message = old.get("message")
    short = {"message": shorten(message, LONGEST_MESSAGE)} if isinstance(message, str) else {}
    return {**old, **short, "observedGeneration": generation}


def condition_of(published: Mapping[str, Any], type_: str) -> Mapping[str, Any]:
    """Return a published condition, or an empty mapping if there is none."""
    return next((c for c in _readable(published.get("conditions")) if c["type"] == type_), {})


def _readable(published: object) -> list[Mapping[str, Any]]:
    if not isinstance(published, Sequence):
        return []
    return [c for c in published if isinstance(c, Mapping) and isinstance(c.get("type"), str)]


def _condition(old: Mapping[str, Any] | None, each: Wanted, generation: int, now: float) -> dict[str, Any]:
    status = "True" if each.status else "False"
    since = old.get("lastTransitionTime") if old is not None and old.get("status") == status else None
    since = since if isinstance(since, str) else None
    return {
        "type": each.type,
        "status": status,
        "reason": each.reason or each.type,
        "message": shorten(each.message, LONGEST_MESSAGE),
        "lastTransitionTime": since or rfc3339(now),
        "observedGeneration": generation,
    }


def names_or_count(names: Sequence[str], noun: str) -> str:
    """Return a phrase such as "nodes a, b", or just "12 nodes" if there are more than ten names (ROL-2)."""
    if len(names) > NAMES_SHOWN:
        return f"{len(names)} {noun}s"
    return f"{noun}{'s' if len(names) > 1 else ''} {', '.join(sorted(names))}"


def first_names(names: Sequence[str], noun: str) -> str:
    """Return a phrase such as "nodes a, b". With more than ten names, give the total and the first ten.

    Use this instead of `names_or_count` if the user has to act on the named objects (LIF-4, ROL-3).
    """
    if len(names) <= NAMES_SHOWN:
        return names_or_count(names, noun)
    shown = ", ".join(sorted(names)[:NAMES_SHOWN])
    return f"{len(names)} {noun}s ({shown} and {len(names) - NAMES_SHOWN} more)"
