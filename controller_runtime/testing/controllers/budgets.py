"""Computes the status of a PodDisruptionBudget. `disruption` writes it."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

import msgspec

from controller_runtime.testing.controllers.times import moment, stamp
from controller_runtime.testing.controllers.views import (
    Budget,
    BudgetStatus,
    Condition,
    LabelSelector,
    Pod,
    Requirement,
    find,
)

DELETION_SECONDS = 120.0
"""How many seconds an evicted pod stays in `status.disruptedPods` if it gets no deletion timestamp."""


_ENOUGH = ("True", "SufficientPods", "")
_TOO_FEW = ("False", "InsufficientPods", "")


@dataclass(frozen=True, slots=True, kw_only=True)
class Numbers:
    """A computed PodDisruptionBudget status, and the seconds until the status must be computed again."""

    status: BudgetStatus
    recheck: float | None = None


def needs_scale(budget: Budget) -> bool:
    """Whether computing the status needs the total replicas of the pods' controllers.

    That is the case if the budget has `maxUnavailable`, or a percentage in `minAvailable`.
    """
    return budget.spec.max_unavailable is not None or isinstance(budget.spec.min_available, str)


def numbers(budget: Budget, pods: Sequence[Pod], scale: int, now: datetime) -> Numbers:
    """Compute the PodDisruptionBudget's status. Percentages are rounded up.

    `scale` is the total number of replicas of the pods' controllers. It is used only if `needs_scale` returns True.
    """
    spec = budget.spec
    if spec.max_unavailable is not None:
        expected, desired = scale, max(0, scale - _of(spec.max_unavailable, scale))
    elif isinstance(spec.min_available, str):
        expected, desired = scale, _of(spec.min_available, scale)
    else:
        expected, desired = len(pods), spec.min_available or 0
    disrupted, recheck = _disrupted(budget.status.disrupted_pods, pods, now)
    healthy = sum(
        pod.ready and pod.metadata.deletion_timestamp is None and pod.metadata.name not in disrupted for pod in pods
    )
    allowed = max(0, healthy - desired) if expected > 0 else 0
    status = BudgetStatus(
        observed_generation=budget.metadata.generation,
        disrupted_pods=disrupted,
        disruptions_allowed=allowed,
        current_healthy=healthy,
        desired_healthy=desired,
        expected_pods=expected,
        conditions=_conditions(budget, _ENOUGH if allowed > 0 else _TOO_FEW, now),
    )
    return Numbers(status=status, recheck=recheck)


def failed(budget: Budget, why: str, now: datetime) -> BudgetStatus:
    """Return the status to write when the budget cannot be computed. That status allows no evictions."""
    conditions = _conditions(budget, ("False", "SyncFailed", why), now)
    return msgspec.structs.replace(budget.status, disruptions_allowed=0, conditions=conditions)


def selects(selector: LabelSelector | None, labels: Mapping[str, str]) -> bool:
    """Whether a selector matches these labels. None matches nothing, and an empty selector everything."""
    if selector is None:
        return False
    if any(labels.get(key) != value for key, value in selector.match_labels.items()):
        return False
    return all(_meets(each, labels) for each in selector.match_expressions)


def _meets(requirement: Requirement, labels: Mapping[str, str]) -> bool:
    value = labels.get(requirement.key)
    match requirement.operator:
        case "In":
            return value in requirement.values
        case "NotIn":
            return value not in requirement.values
        case "Exists":
            return value is not None
        case _:
            return value is None


def _of(bound: int | str, total: int) -> int:
    return math.ceil(total * int(bound.removesuffix("%")) / 100) if isinstance(bound, str) else bound


def _disrupted(named: Mapping[str, str], pods: Sequence[Pod], now: datetime) -> tuple[dict[str, str], float | None]:
    """Return the entries of `status.disruptedPods` to keep, and the seconds until the first of them expires.

    An entry is kept while the evicted pod has no deletion timestamp, for at most `DELETION_SECONDS`.
    """
    still: dict[str, str] = {}
    recheck: float | None = None
    for pod in pods:
        time = named.get(pod.metadata.name)
        granted = moment(time)
        if pod.metadata.deletion_timestamp is not None or time is None or granted is None:
            continue
        left = (granted + timedelta(seconds=DELETION_SECONDS) - now).total_seconds()
        if left >= 0:
            still[pod.metadata.name] = time
            recheck = left if recheck is None else min(left, recheck)
    return still, recheck


def _conditions(budget: Budget, why: tuple[str, str, str], now: datetime) -> tuple[Condition, ...]:
    status, reason, message = why
    old = find(budget.status.conditions, "DisruptionAllowed")
    same = old is not None and old.status == status
    new = Condition(
        type="DisruptionAllowed",
        status=status,
        reason=reason,
        message=message,
        last_transition_time=old.last_transition_time if old is not None and same else stamp(now),
        observed_generation=budget.metadata.generation,
    )
    return (*(condition for condition in budget.status.conditions if condition.type != new.type), new)
