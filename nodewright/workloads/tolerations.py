"""Builds the tolerations of every pod that the operator creates (CON-24).

The default tolerations come first, and cover the taints that a node can have during maintenance. The user's tolerations
follow. Kubernetes uses the first toleration that matches a taint. So if the user tolerates the same taint as a default
does, the default is omitted and the user's `tolerationSeconds` applies.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from nodewright.api.tolerations import EFFECTS, EQUAL, EXISTS, NO_EXECUTE, NO_SCHEDULE, Toleration
from nodewright.model.objects import Taint
from nodewright.model.snapshot import PlanSettings

UNSCHEDULABLE: Final = "node.kubernetes.io/unschedulable"
NOT_READY: Final = "node.kubernetes.io/not-ready"
UNREACHABLE: Final = "node.kubernetes.io/unreachable"
LEGACY_RUNTIME_REQUIRED: Final = ("skyhook.nvidia.com", "runtime-required", NO_SCHEDULE)
"""The key, value and effect of the old operator's taint. Pods tolerate it, but this operator never adds it (MIG-6)."""


def pod_tolerations(additional: Sequence[Toleration], settings: PlanSettings) -> list[dict[str, Any]]:
    """Return all tolerations of a package or interrupt pod: the defaults, followed by the user's `additional` ones."""
    runtime_required = (settings.taint_key, settings.taint_value, settings.taint_effect)
    taints = [runtime_required, *([LEGACY_RUNTIME_REQUIRED] if runtime_required != LEGACY_RUNTIME_REQUIRED else [])]
    defaults = _tolerate(UNSCHEDULABLE, EFFECTS, additional)
    defaults += [
        {"key": key, "operator": EQUAL, "value": value, "effect": effect}
        for key, value, effect in taints
        if not _covered(key, value, effect, additional)
    ]
    for key in (NOT_READY, UNREACHABLE):
        defaults += _tolerate(key, (NO_EXECUTE,), additional)
    return defaults + [toleration.to_manifest() for toleration in additional]


def tolerating(job: Mapping[str, Any], taints: Sequence[Taint]) -> dict[str, Any]:
    """Return a copy of the Job whose pods also tolerate these taints (RBK-5)."""
    spec = job["spec"]
    pod = spec["template"]["spec"]
    more = [{"key": each.key, "operator": EXISTS, "effect": each.effect} for each in taints]
    template = {**spec["template"], "spec": {**pod, "tolerations": [*pod["tolerations"], *more]}}
    return {**job, "spec": {**spec, "template": template}}


def _tolerate(key: str, effects: Sequence[str], additional: Sequence[Toleration]) -> list[dict[str, Any]]:
    left = [effect for effect in effects if not _covered(key, "", effect, additional)]
    if left == list(EFFECTS):
        return [{"key": key, "operator": EXISTS}]
    return [{"key": key, "operator": EXISTS, "effect": effect} for effect in left]


def _covered(key: str, value: str, effect: str, additional: Sequence[Toleration]) -> bool:
    return any(toleration.tolerates(key=key, value=value, effect=effect) for toleration in additional)
