"""A view of a workload's Deployment, and whether a restart keeps its only replica available (DRN-3)."""

from typing import Final

import msgspec

from nodewright.api import keys
from nodewright.model.objects import CORDON_TAINT, Condition, ObjectMeta, WorkloadPod, WorkloadPodSpec
from nodewright.model.reboot_inputs import BudgetSelector

RESTARTED_AT: Final = "kubectl.kubernetes.io/restartedAt"
REPLACED_POD: Final = f"{keys.PREFIX}replaced-pod"
"""The UID of the pod for which a Deployment was restarted. Kubernetes copies it to the new ReplicaSet."""


class _RollingUpdate(msgspec.Struct, frozen=True, rename="camel"):
    max_unavailable: int | str = "25%"
    max_surge: int | str = "25%"

    @property
    def starts_first(self) -> bool:
        """With one replica, a percentage of `maxSurge` is rounded up, and one of `maxUnavailable` down."""
        return _percent(self.max_surge) > 0 and _percent(self.max_unavailable) < 100


class _Strategy(msgspec.Struct, frozen=True, rename="camel"):
    type: str = "RollingUpdate"
    rolling_update: _RollingUpdate = _RollingUpdate()


class _Template(msgspec.Struct, frozen=True):
    metadata: ObjectMeta = ObjectMeta()
    spec: WorkloadPodSpec = WorkloadPodSpec()


class _Spec(msgspec.Struct, frozen=True):
    replicas: int = 1
    paused: bool = False
    selector: BudgetSelector = BudgetSelector()
    strategy: _Strategy = _Strategy()
    template: _Template = _Template()


class _Status(msgspec.Struct, frozen=True):
    conditions: tuple[Condition, ...] = ()


class Deployment(msgspec.Struct, frozen=True):
    """A Deployment."""

    metadata: ObjectMeta
    spec: _Spec = _Spec()
    status: _Status = _Status()

    def why_no_restart(self, pod: WorkloadPod) -> str:
        """Return why a restart would not start a replacement on another node first, or the empty string."""
        spec = self.spec
        causes = {
            "its strategy is Recreate": spec.strategy.type == "Recreate",
            "its maxUnavailable or maxSurge stops the old pod first": not spec.strategy.rolling_update.starts_first,
            "it is paused": spec.paused,
            "its pod tolerates the cordon": any(each.tolerates(CORDON_TAINT) for each in pod.spec.tolerations),
            "its template sets nodeName": bool(spec.template.spec.node_name),
        }
        return next((text for text, applies in causes.items() if applies), "")

    def was_restarted_after(self, pod: WorkloadPod) -> bool:
        """Whether the template has another restart time than the pod."""
        return self.spec.template.metadata.annotations.get(RESTARTED_AT) != pod.metadata.annotations.get(RESTARTED_AT)


def _percent(value: int | str) -> int:
    return int(value.removesuffix("%")) if isinstance(value, str) else value * 100
