"""The admission rules of `revertAfter` (RVT-1, RVT-8)."""

from collections.abc import Iterator
from typing import Final

from nodewright.api.durations import DurationError, duration_seconds
from nodewright.api.nodewright import NodeWrightSpec, Package
from nodewright.api.shape import Fault, child, entry

_SHORTEST: Final = 60


def revert_faults(package: Package, path: str) -> Iterator[Fault]:
    """Yield the errors of a package's `revertAfter`."""
    text, where = package.revert_after, child(path, "revertAfter")
    if text is None:
        return
    if package.host is None:
        yield Fault(where, text, "works only for a package with host; remove the field", reads=(child(path, "host"),))
    elif not _is_valid(text):
        yield Fault(where, text, "must be a duration of 1m or more, such as 10m, or 0s to turn it off")


def revert_warnings(spec: NodeWrightSpec) -> Iterator[Fault]:
    """Warn if nothing limits how many nodes an outage reverts. The spec has no DeploymentPolicy."""
    if spec.interruption_budget is not None and spec.interruption_budget.is_set:
        return
    for name, package in spec.packages.items():
        if package.revert_after_seconds:
            default = "" if package.revert_after else "defaults to 10m with host.kubelet, and "
            message = (
                f"{default}reverts every node that is being changed during an outage of the API server; "
                "set interruptionBudget or deploymentPolicy"
            )
            yield Fault(child(entry("spec.packages", name), "revertAfter"), package.revert_after, message)


def _is_valid(text: str) -> bool:
    try:
        seconds = duration_seconds(text)
    except DurationError:
        return False
    return seconds == 0 or seconds >= _SHORTEST
