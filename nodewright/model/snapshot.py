"""The input of one reconcile: references into the stores, without copies or API calls.

The operator builds a `Snapshot` for each reconcile, and the engine turns it into a `Plan`. Nodes, CRs and tuples of
Jobs and pods keep their identity until they change. The engine caches per-node results by that identity.
"""

from collections.abc import Collection, Container, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Protocol

from nodewright.api.deployment_policy import DeploymentPolicySpec
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.shape import Fault
from nodewright.model.checked_pods import CheckedPods, no_checked_pods
from nodewright.model.demand import Rivals
from nodewright.model.hooks import HookReplies
from nodewright.model.journal import Journal
from nodewright.model.maintenance import Maintenance
from nodewright.model.migration_hold import NO_MIGRATION_HOLD, MigrationHold
from nodewright.model.objects import ConfigMap, Job, Node, ObjectMeta, Pod, WorkloadPod
from nodewright.model.pick import Pick
from nodewright.model.reboot_inputs import NO_REBOOT_INPUTS, RebootInputs
from nodewright.model.write_key import WriteKey


@dataclass(frozen=True, slots=True, eq=False)
class CR:
    """One NodeWright. `spec` is None if it has type errors; `faults` are the errors that admission would report.

    `published` is the stored status. Only batch state, rollout, order offset, boot IDs and conditions are read back
    from it (LIF-1).
    """

    meta: ObjectMeta
    spec: NodeWrightSpec | None
    faults: tuple[Fault, ...] = ()
    published: Mapping[str, Any] = field(default_factory=dict)
    legible: NodeWrightSpec | None = None
    """The readable part of a spec with type errors. It is used only to find what a deletion must uninstall."""

    @property
    def name(self) -> str:
        """The CR's name."""
        return self.meta.name


@dataclass(frozen=True, slots=True, eq=False)
class Policy:
    """A parsed DeploymentPolicy. `spec` is None if it is unreadable, and `faults` are its validation errors."""

    name: str
    spec: DeploymentPolicySpec | None
    faults: tuple[Fault, ...] = ()


ALREADY_EXISTS: Final = "AlreadyExists"
"""The `reason` of an `Answer` when another object has the name."""


@dataclass(frozen=True, slots=True)
class Answer:
    """The last error of a write: the API server's message, the time in epoch seconds, and the consecutive count."""

    text: str
    at: float
    count: int = 1
    reason: str = ""
    passing: bool = False
    """The error is transient: no response, or a server error. The write may have been stored anyway."""

    @property
    def lasts(self) -> bool:
        """Whether the write has been failing for about a minute, given the retry delays of its kind."""
        return self.count >= (8 if self.passing else 4)


UNKNOWN_AGENT_IMAGE: Final = "unknown/agent:0.0.0"
"""The placeholder that the plugin uses when it cannot read the operator's `AGENT_IMAGE`."""


@dataclass(frozen=True, slots=True)
class PlanSettings:
    """The settings that decisions depend on (CON-26). Durations are seconds; a stage timeout of None is unlimited."""

    agent_image: str
    namespace: str = "nodewright"
    copy_dir_root: str = "/var/lib/skyhook"
    agent_log_root: str = "/var/log/skyhook"
    image_pull_secret: str = ""
    taint_key: str = "nodewright.nvidia.com"
    taint_value: str = "runtime-required"
    taint_effect: str = "NoSchedule"
    stage_timeout: float | None = 3600.0
    backoff_limit: int = 3
    ttl_succeeded: int = 3600
    ttl_failed: int = 86400
    reapply_on_reboot: bool = False
    version: str = "0.0.0"
    failed_nodes_hold_budget: bool = True
    reboot_confirm_timeout: float = 300.0
    package_priority_class_name: str = ""
    package_service_account_name: str = ""


class Objects(Protocol):
    """Object lookups for a reconcile, by the labels of CON-14 and regardless of owner. Unchanged results are reused."""

    def jobs_on(self, cr: str, node: str) -> tuple[Job, ...]:
        """The Jobs with a CR's name label on a node, by the node's label value."""

    def jobs_of(self, cr: str) -> tuple[Job, ...]:
        """All Jobs with a CR's name label."""

    def jobs_at(self, node: str) -> tuple[Job, ...]:
        """All Jobs on a node, by its label value, whichever the CR."""

    def pods_on(self, cr: str, node: str) -> tuple[Pod, ...]:
        """The stage pods with a CR's name label on a node, by the node's label value."""

    def pull_jobs(self, cr: str) -> tuple[Job, ...]:
        """The pull Jobs with a CR's name label (WRK-2). `jobs_on` and `jobs_at` leave them out."""

    def pull_pods(self, cr: str) -> tuple[Pod, ...]:
        """The pods of those Jobs. `pods_on` leaves them out."""

    def configmaps_of(self, cr: str) -> tuple[ConfigMap, ...]:
        """The package ConfigMaps with a CR's name label."""

    def metadata_of(self, cr: str) -> tuple[ConfigMap, ...]:
        """The node metadata ConfigMaps with a CR's name label."""

    def configmap(self, name: str) -> ConfigMap | None:
        """The ConfigMap of that name, of either kind."""

    def workload_pods(self, node: str) -> tuple[WorkloadPod, ...] | None:
        """All pods of a node that is drained; None until they are known."""

    def protected_pods(self, selector: str) -> Mapping[str, tuple[WorkloadPod, ...]] | None:
        """Running pods that match the label selector, by node; None until they are known."""


@dataclass(frozen=True, slots=True, eq=False)
class Snapshot:
    """The cluster as one reconcile of `cr` sees it.

    - `crs`: every NodeWright, including `cr`. `objects` looks up all other objects.
    - `evicted`: the UIDs of pods whose eviction was just accepted.
    - `busy`: the nodes with writes still in progress, and their future picks. They hold their slot and are not planned.
    - `refused`: the last error of each recently rejected write.
    - `unproven`: by Job name, the consecutive failures that the package did not cause (JOB-6).
    - `given`: by rollout, the lowest order number not yet assigned. It covers nodes that were deleted before the status
      was stored (ROL-14).
    - `gate`: the restrictions of the migration from the old operator.
    - `traceparent`: the reconcile's span, for stage pods to continue (OBS-4); None outside a sampled trace.
    - `journal`: all changes of nodes, Jobs, stage pods and metadata ConfigMaps up to this snapshot.
    """

    cr: CR
    crs: Collection[CR]
    nodes: Collection[Node]
    objects: Objects
    policies: Mapping[str, Policy] = field(default_factory=dict)
    evicted: Container[str] = ()
    busy: Mapping[str, Pick | None] = field(default_factory=dict)
    refused: Mapping[WriteKey, Answer] = field(default_factory=dict)
    unproven: Mapping[str, int] = field(default_factory=dict)
    given: Mapping[int, int] = field(default_factory=dict)
    gate: MigrationHold = NO_MIGRATION_HOLD
    traceparent: str | None = None
    journal: Journal | None = None
    reboots: RebootInputs = NO_REBOOT_INPUTS
    """What a drain reads before a reboot (SAF-12, SAF-14)."""
    maintenance: tuple[Maintenance, ...] = ()
    """The MaintenancePolicies, by name."""
    rivals: Rivals = field(default_factory=Rivals)
    listed_pods: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """For each node whose pods were listed, the pods that an annotation protects, as `namespace/name` (WRK-7)."""
    checked_pods: CheckedPods = no_checked_pods
    hooks: HookReplies | None = None
    """The responses of the NodeWright's hooks. None means that hooks are not called and count as allowing (HOK-8)."""

    def protected_pods(self) -> Mapping[str, tuple[WorkloadPod, ...]] | None:
        """The running pods that match the CR's `podNonInterruptLabels`, by node (INT-4); None until they are known."""
        return self.objects.protected_pods(protected_selector(self.cr))


def protected_selector(cr: CR) -> str:
    """The CR's `podNonInterruptLabels` as a label selector; empty protects no pod (INT-4)."""
    return cr.spec.pod_non_interrupt_labels.query() if cr.spec is not None else ""
