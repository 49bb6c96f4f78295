"""Kubernetes tolerations: the model, matching against a taint, and validation (ROL-3, CON-24, ADM-19)."""

from collections.abc import Iterator
from typing import Final

from pydantic import Field

from nodewright.api.keys import is_label_value
from nodewright.api.selectors import VALUE_SYNTAX, is_qualified_name
from nodewright.api.shape import Fault, Model, child

NO_SCHEDULE: Final = "NoSchedule"
PREFER_NO_SCHEDULE: Final = "PreferNoSchedule"
NO_EXECUTE: Final = "NoExecute"
EFFECTS: Final = (NO_SCHEDULE, PREFER_NO_SCHEDULE, NO_EXECUTE)

EXISTS: Final = "Exists"
EQUAL: Final = "Equal"

CONDITION_TAINTS: Final = frozenset(
    f"node.kubernetes.io/{each}"
    for each in ("not-ready", "unreachable", "memory-pressure", "disk-pressure", "pid-pressure", "network-unavailable")
)
"""Kubernetes adds and removes these taints with the node's conditions, and restores them if they are removed."""


class Toleration(Model):
    """A pod's toleration. An empty key with `Exists` matches every key. An empty effect matches every effect."""

    key: str = Field(default="", description="Taint key. An empty key with operator Exists matches every key.")
    operator: str = Field(
        default="",
        description="Exists or Equal; empty means Equal.",
        json_schema_extra={"enum": [EXISTS, EQUAL, ""]},
    )
    value: str = Field(default="", description="Taint value for operator Equal.")
    effect: str = Field(
        default="",
        description="NoSchedule, PreferNoSchedule or NoExecute; empty matches every effect.",
        json_schema_extra={"enum": [*EFFECTS, ""]},
    )
    toleration_seconds: int | None = Field(
        default=None, description="How long a NoExecute taint is tolerated. If unset, it is tolerated forever."
    )

    def tolerates(self, *, key: str, value: str, effect: str) -> bool:
        """Whether the taint is tolerated by Kubernetes' rules."""
        if self.effect and self.effect != effect:
            return False
        if self.key and self.key != key:
            return False
        match self.operator:
            case "Exists":
                return True
            case "" | "Equal":
                return bool(self.key) and self.value == value
            case _:
                return False

    def to_manifest(self) -> dict[str, object]:
        """Return the toleration as it appears in a pod spec."""
        return self.model_dump(by_alias=True, exclude_unset=True)


_NO_VALUE: Final = f"is not a valid taint value; {VALUE_SYNTAX}"


def toleration_faults(toleration: Toleration, path: str) -> Iterator[Fault]:
    """Yield the validation errors that Kubernetes would report when it creates the pod."""
    if toleration.key and not is_qualified_name(toleration.key):
        yield Fault(child(path, "key"), toleration.key, "is not a valid taint key; write it like example.com/reserved")
    if not toleration.key and toleration.operator != EXISTS:
        message = "must be Exists when key is empty, which matches all taints"
        yield Fault(child(path, "operator"), toleration.operator, message, reads=(child(path, "key"),))
    if toleration.operator not in {"", EXISTS, EQUAL}:
        yield Fault(child(path, "operator"), toleration.operator, "must be Exists or Equal")
    if toleration.operator == EXISTS and toleration.value:
        yield Fault(child(path, "value"), toleration.value, "must be empty when operator is Exists")
    if toleration.operator != EXISTS and not is_label_value(toleration.value):
        yield Fault(child(path, "value"), toleration.value, _NO_VALUE)
    if toleration.effect and toleration.effect not in EFFECTS:
        yield Fault(child(path, "effect"), toleration.effect, f"must be empty or one of {', '.join(EFFECTS)}")
    if toleration.toleration_seconds is not None and toleration.effect != NO_EXECUTE:
        yield Fault(child(path, "effect"), toleration.effect, "must be NoExecute when tolerationSeconds is set")
