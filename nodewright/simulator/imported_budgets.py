"""Translates a real cluster's PodDisruptionBudgets into budgets that behave the same on the simulated pods.

A real budget also depends on things that the simulation lacks: the replica counts of controllers, including custom
controllers, and pods that are pending or run on other nodes. The simulation assumes that these do not change. Each
budget therefore becomes a fixed `minAvailable` over the simulated pods. The value is chosen so that the simulated
budget allows as many evictions as the real budget does.
"""

import math
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final

import msgspec

from nodewright.model.objects import Condition, ObjectMeta, WorkloadPod
from nodewright.model.reboot_inputs import BudgetSelector
from nodewright.words import shortened

_WITHOUT_SCALE: Final = frozenset({"DaemonSet", "Job", "Node"})
"""The built-in kinds of pod owners that have no scale subresource.

If a PodDisruptionBudget needs the replica count of such an owner, the budget allows no eviction.
"""
_BROKEN: Final = -1
_NAMES_SHOWN: Final = 5


class _Spec(msgspec.Struct, frozen=True, rename="camel"):
    selector: BudgetSelector | None = None
    min_available: int | str | None = None
    max_unavailable: int | str | None = None
    unhealthy_pod_eviction_policy: str | None = None

    def __post_init__(self) -> None:
        for bound in (self.min_available, self.max_unavailable):
            if isinstance(bound, str) and not (bound.endswith("%") and bound[:-1].isdecimal()):
                raise ValueError(f"{bound!r} is neither a number nor a percentage")


class _Status(msgspec.Struct, frozen=True, rename="camel"):
    observed_generation: int = 0
    disruptions_allowed: int = 0
    current_healthy: int = 0
    desired_healthy: int = 0
    expected_pods: int | None = None
    conditions: tuple[Condition, ...] | None = None


class ExportedBudget(msgspec.Struct, frozen=True):
    """A PodDisruptionBudget as `kubectl get` prints it."""

    metadata: ObjectMeta
    spec: _Spec = _Spec()
    status: _Status | None = None

    @property
    def has_failed(self) -> bool:
        """Whether the disruption controller reports that it cannot calculate the budget."""
        return self.status is not None and any(each.reason == "SyncFailed" for each in self.status.conditions or ())

    @property
    def current_status(self) -> _Status | None:
        """The budget's status, or None if the disruption controller has not written a status for the current spec."""
        status = self.status
        if status is None or status.expected_pods is None or status.observed_generation < self.metadata.generation:
            return None
        return status


@dataclass(frozen=True, slots=True)
class ImportedBudgets:
    """The result of `import_budgets`.

    `bounds` maps each budget's `namespace/name` to the spec fields that replace its `minAvailable` or `maxUnavailable`.
    `notes` tells the user what was assumed.
    """

    bounds: dict[str, dict[str, Any]]
    notes: tuple[str, ...]


def is_healthy(pod: WorkloadPod) -> bool:
    """Whether a budget counts the pod as healthy. A running pod exported without conditions counts as Ready."""
    is_ready = pod.ready or (pod.status.phase == "Running" and not pod.status.conditions)
    return is_ready and pod.metadata.deletion_timestamp is None


def import_budgets(
    budgets: Iterable[ExportedBudget], pods: Iterable[WorkloadPod], simulated: Collection[str]
) -> ImportedBudgets:
    """Translate each PodDisruptionBudget that selects at least one simulated pod into a budget for the simulation.

    `pods` has all pods exported from the real cluster. `simulated` has the `namespace/name` of the pods that are
    simulated.
    """
    by_namespace: dict[str, list[WorkloadPod]] = defaultdict(list)
    for pod in pods:
        by_namespace[pod.metadata.namespace].append(pod)
    bounds: dict[str, dict[str, Any]] = {}
    assumed: dict[str, list[str]] = defaultdict(list)
    for budget in budgets:
        if budget.spec.selector is None:
            continue
        matches = budget.spec.selector.parsed().matcher
        covered = [pod for pod in by_namespace[budget.metadata.namespace] if matches(pod.metadata.labels)]
        here = [pod for pod in covered if pod.key in simulated]
        if not here:
            continue
        bounds[budget.metadata.key] = _bounds(budget, covered, healthy_here=sum(map(is_healthy, here)))
        for text in _assumptions(budget, covered):
            assumed[text].append(budget.metadata.key)
    notes = (f"PodDisruptionBudget {shortened(names, _NAMES_SHOWN)}: {text}" for text, names in assumed.items())
    return ImportedBudgets(bounds, tuple(notes))


def _bounds(budget: ExportedBudget, covered: Sequence[WorkloadPod], *, healthy_here: int) -> dict[str, Any]:
    margin, desired = _margin(budget, covered)
    bounds: dict[str, Any] = {"minAvailable": max(0, healthy_here - margin)}
    # The eviction API lets an unhealthy pod go while the budget is met, but `minAvailable: 0` never counts as met.
    if margin > healthy_here or (margin == healthy_here and desired > 0):
        bounds["unhealthyPodEvictionPolicy"] = "AlwaysAllow"
    return bounds


def _margin(budget: ExportedBudget, covered: Sequence[WorkloadPod]) -> tuple[int, int]:
    """Return two numbers of healthy pods: how many the budget can spare, and how many it needs.

    The first number is negative if the budget already has too few healthy pods.
    """
    if budget.has_failed:
        return _BROKEN, 0
    if (status := budget.current_status) is not None:
        margin = min(status.current_healthy - status.desired_healthy, status.disruptions_allowed)
        return margin if status.expected_pods else _BROKEN, status.desired_healthy
    desired = _desired(budget.spec, covered)
    return (_BROKEN, 0) if desired is None else (sum(map(is_healthy, covered)) - desired, desired)


def _desired(spec: _Spec, covered: Sequence[WorkloadPod]) -> int | None:
    """Return how many healthy pods the budget needs, assuming that all replicas exist. None if that is unknown."""
    if spec.max_unavailable is None and not isinstance(spec.min_available, str):
        return spec.min_available
    live = (pod for pod in covered if not pod.finished and pod.metadata.deletion_timestamp is None)
    kinds = [owner.kind for pod in live if (owner := pod.controller) is not None]
    if not kinds or _WITHOUT_SCALE.intersection(kinds):
        return None
    if spec.max_unavailable is not None:
        return max(0, len(kinds) - _share(spec.max_unavailable, len(kinds)))
    return _share(spec.min_available or 0, len(kinds))


def _share(bound: int | str, total: int) -> int:
    return math.ceil(total * int(bound[:-1]) / 100) if isinstance(bound, str) else bound


def _assumptions(budget: ExportedBudget, covered: Sequence[WorkloadPod]) -> Iterable[str]:
    status, healthy = budget.current_status, sum(map(is_healthy, covered))
    if budget.has_failed:
        yield "Kubernetes cannot calculate the budget (SyncFailed); assuming that the budget blocks all evictions"
    elif status is None:
        yield "no current status; assuming that the owners of its pods are scalable and have all their replicas"
    elif status.current_healthy != healthy:
        yield "its status and the export show different numbers of healthy pods; assuming that the status is right"
    elif status.current_healthy < (status.expected_pods or 0):
        yield "has fewer healthy pods than expected; assuming that the missing ones do not recover"
