"""What a user could know about a history: the manifests, what each host ran, which nodes can serve, what people did.

Times are virtual seconds. Of the operator's annotations, only `cordon_<name>` and `status_<name>` are read.
"""

import math
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from tests.faults.reading import KEY, ignored, is_ready

NEVER = -math.inf
REACTION = 4.0
"""An undisturbed operator knows of a change after this long."""
REMOVAL_TAINTS = ("karpenter.sh/disrupted", "ToBeDeletedByClusterAutoscaler", "aws-node-termination-handler/spot-itn")
CAN_FAIL = ("harm", "death", "taint", "lost-label", "notice", "deletion", "blip", "defect")
"""The causes of a disturbance that can make a node fail."""
LEAVE_NO_TRACE = ("busy", "hook", "pdb", "hold", "ignore")
"""Once one of these has ended, the node is as ready for the next revision as any other."""
_DEFAULTS = (("state", "Present"), ("scope", "Security"))
Spec = dict[str, Any]


def seconds(duration: str) -> float:
    return float(duration[:-1]) * {"s": 1, "m": 60, "h": 3600}[duration[-1]]


def matches(selector: Spec, labels: dict[str, str]) -> bool:
    return selector.get("matchLabels", {}).items() <= labels.items() and all(
        (labels.get(each["key"]) in each["values"]) == (each["operator"] == "In")
        for each in selector.get("matchExpressions", ())
    )


def ceiling(budget: Spec, nodes: int) -> int:
    return budget["count"] if "count" in budget else max(1, nodes * budget["percent"] // 100)


def bare(value: Any) -> Any:
    """The value without the defaults that the API server adds and a stored revision leaves out."""
    if isinstance(value, list):
        return [bare(each) for each in value]
    if not isinstance(value, dict):
        return value
    return {key: kept for key, each in value.items() if (kept := bare(each)) and (key, kept) not in _DEFAULTS}


def files_of(declaration: Spec) -> dict[str, str]:
    """The files of a host package, in the form of a `configMap`."""
    return {each["path"].removeprefix("/etc/"): each["content"] for each in declaration["files"]}


class Content(NamedTuple):
    """What a package puts on a host."""

    version: str
    config: dict[str, str]

    def __str__(self) -> str:
        return "/".join([self.version, *self.config.values()])


@dataclass
class Run:
    """One stage on a host. The operator decided on it at `ordered_at`."""

    cr: str
    package: str
    stage: str
    content: Content
    ordered_at: float


@dataclass
class Change:
    """The work of one NodeWright on one host, from its cordon or first stage until the node is reported complete."""

    started_at: float
    was_new: bool
    begun_at: float | None = None
    """When the first stage began. From then on the node is unproven."""
    in_batch: bool = True
    may_disrupt: bool = False
    """Both permissions end when the node is back in service."""
    ran_at: float = NEVER
    back_at: float | None = None
    failed_stage: str = ""
    accepted: bool = False
    was_right: bool = False
    """The agent found nothing to change, so the node proves nothing about the package."""
    ailing_before: set[str] = field(default_factory=set)
    """The checks that the node failed before its first stage."""
    failed_in_soak: bool = False
    is_update: bool = False
    """The node had all packages, and lacked only an OS update."""


@dataclass(eq=False)
class Host:
    """A machine and its Node. A deleted one keeps its last Node."""

    name: str
    node: Any
    joined_at: float
    is_new: bool = False
    """It joined with the runtime-required taint and still has it."""
    gone_at: float | None = None
    installed: dict[tuple[str, str], Content | None] = field(default_factory=dict)
    """By NodeWright and package; None while it is half installed."""
    pending: dict[tuple[str, str], str] = field(default_factory=dict)
    """The type of interrupt that a package still needs."""
    unfinished: set[tuple[str, str]] = field(default_factory=set)
    """The packages whose `post-interrupt` has not succeeded."""
    running: dict[str, Run] = field(default_factory=dict)
    changes: dict[str, Change] = field(default_factory=dict)
    ailments: dict[str, float] = field(default_factory=dict)
    """What is wrong and since when, by the name of the health check that can detect it."""
    lost_gpu_during: tuple[str, ...] = ()
    """The NodeWrights that were changing it when a driver cost it a GPU. Any other takes a lower baseline."""
    obstacles: dict[str, float] = field(default_factory=dict)
    """Since when `busy`, `pdb`, `hook` or `pull` has stood in the way of a change."""
    drift: set[str] = field(default_factory=set)
    """What somebody has changed of a host package: its `file` or its `sysctl`."""
    seen_drift: set[str] = field(default_factory=set)
    seen_at: float = NEVER
    """What the last inspection found to differ, and when."""
    lost_labels: dict[str, str] = field(default_factory=dict)
    is_off: bool = False
    serving_changed_at: float = NEVER
    uncordoned_by_operator: bool = True
    active_at: float = NEVER
    disturbances: dict[str, float] = field(default_factory=dict)
    """When a person, other software or a bad package last did something to it, by cause."""
    rerun: bool = False
    left_mid_stage: bool = False
    """It was deselected, or its NodeWright deleted, during a stage. That stage runs again if it returns (ROL-1)."""
    was_busy: bool = False
    accepted: bool = False
    slow_pull: bool = False
    """Its first pull fails, and other nodes do not wait for it (WRK-2)."""
    cordoned_at: float = NEVER
    """When the operator last added the first cordon."""
    held_since: float | None = None
    was_sound_at_notice: bool = False
    cut_off_at: float | None = None
    """When its last unconfirmed change took it away."""
    sign_since: float | None = None
    """Since when it has had a taint that the change caused. It is removed for that."""
    alarm: str = ""
    """Why it may need a person even if the change is good. This names an exemption."""
    gpus: str | None = None
    interrupt: Run | None = None
    """Its last stage, if that is an interrupt."""
    drift_repairs: int = 0
    recovered_at: float = NEVER
    """When it last became Ready."""
    was_sound_at_cordon: bool = False
    """It was healthy when it got its cordon, which is another party's."""

    @property
    def has_gpus(self) -> bool:
        return self.gpus not in (None, "0")

    @property
    def failing(self) -> set[str]:
        """The checks that it would fail now, if they were configured."""
        return {*self.ailments, *["gpus"] * (self.gpus == "0")}

    @property
    def disturbed_at(self) -> float:
        """For the operator's reaction time. An exemption names its causes instead."""
        return max(self.disturbances.values(), default=NEVER)

    def causes(self, *among: str, since: float = NEVER) -> list[str]:
        """The causes of its disturbances after that time."""
        return sorted(each for each, at in self.disturbances.items() if at > since and (not among or each in among))

    @property
    def labels(self) -> dict[str, str]:
        return self.node.metadata.labels

    @property
    def cordoned(self) -> bool:
        return bool(self.node.spec.unschedulable)

    @property
    def ready(self) -> bool:
        return is_ready(self.node)

    @property
    def ignored(self) -> bool:
        return ignored(self.node)

    @property
    def tainted(self) -> bool:
        return any(not each.key.startswith(("node.kubernetes.io/", KEY)) for each in self.node.spec.taints)

    @property
    def being_removed(self) -> bool:
        return any(each.key in REMOVAL_TAINTS for each in self.node.spec.taints)

    @property
    def serves_apart_from_notice(self) -> bool:
        taints = (each for each in self.node.spec.taints if each.key not in REMOVAL_TAINTS)
        return self.ready and not (self.cordoned or self.lost_labels or self.held_since or any(taints))

    @property
    def serves(self) -> bool:
        return self.ready and not (self.cordoned or self.tainted or self.is_new)

    @property
    def workable(self) -> bool:
        """Whether nothing about the node itself keeps the operator from working on it."""
        is_shut = self.tainted or self.ignored or self.lost_labels or self.held_since
        return self.ready and not (self.is_off or is_shut or self.obstacles)

    def cordoned_by(self, cr: str) -> bool:
        return self.cordoned and f"{KEY}/cordon_{cr}" in self.node.metadata.annotations

    def had_ordinary(self, change: Change) -> bool:
        """Whether the node served before the change and serves now, and nothing interfered in between."""
        interfered = self.causes(*CAN_FAIL, "cordon", "uncordon", "hold", "ignore", "user", since=change.started_at)
        return self.serves and not change.was_new and not interfered

    def reported(self, cr: str) -> str:
        return self.node.metadata.annotations.get(f"{KEY}/status_{cr}", "")


@dataclass(eq=False)
class Rollout:
    """A NodeWright."""

    name: str
    spec: Spec
    paused: bool = False
    deleting: bool = False
    conditions: dict[str, Spec] = field(default_factory=dict)
    """The conditions that are true, by type."""
    edited_at: float = NEVER
    revised_at: float = NEVER
    """When `wanted` last changed."""
    repackaged_at: float = NEVER
    """When a package's image or environment last changed."""
    health_edited_at: float = NEVER
    approved_at: float = NEVER
    failed: dict[Host, float] = field(default_factory=dict)
    """The hosts that count against `maxFailed`, and since when the operator must know."""
    passed: set[Host] = field(default_factory=set)
    """The hosts that may count as having passed with the wanted packages."""
    manifest: Spec = field(default_factory=dict)
    """The spec as it was applied. During a rollback, `spec` has the packages of `target` instead."""
    target: Spec = field(default_factory=dict)
    withdrawn: Spec = field(default_factory=dict)
    """The packages that are rolled back, as the manifest has them."""
    requests: str = ""
    rolled_back_at: float = NEVER
    resumes: bool = False
    """The target was never complete, so the rollback waives nothing."""
    was_ready: list[Spec] = field(default_factory=list)
    """The packages with which the NodeWright was Ready."""
    created_at: float = NEVER
    replaces: "Rollout | None" = None
    """The deleted NodeWright of this name."""
    is_requested: bool = False
    """It has the annotation that asks for a rollback."""
    has_lost_target: bool = False
    """The rollback is that of the deleted NodeWright, whose revisions are gone."""
    needed_approval: bool = False
    """It was waiting for an approval when its deletion began."""
    resumed_at: float = NEVER

    @property
    def rank(self) -> tuple[int, str]:
        return self.spec.get("priority", 200), self.name

    @property
    def differences(self) -> Spec:
        """The manifest's packages that differ from the target's. Stored revisions leave defaults out."""
        written = self.manifest["packages"]
        names = written.keys() | self.target.keys()
        return {name: written.get(name) for name in names if bare(written.get(name)) != bare(self.target.get(name))}

    @property
    def has_new_target(self) -> bool:
        """Whether the NodeWright has never been Ready with the packages of the target."""
        return bare(self.target) not in map(bare, self.was_ready)

    @property
    def rolls_back(self) -> bool:
        return bool(self.withdrawn) and not self.deleting and self.withdrawn.keys() == self.differences.keys()

    @property
    def is_rolled_back(self) -> bool:
        return self.conditions.get("Stalled", {}).get("reason") == "RolledBack"

    @property
    def health(self) -> Spec | None:
        return None if self.deleting else self.spec.get("health")

    @property
    def wanted(self) -> dict[str, Content | None]:
        """What each package should leave on a host; None if it should be uninstalled."""
        return {
            name: None
            if each.get("uninstall", {}).get("enabled" if self.deleting else "apply")
            else Content(each["version"], files_of(each["host"]) if "host" in each else each.get("configMap", {}))
            for name, each in self.spec["packages"].items()
        }

    def inherits_change(self, host: Host) -> bool:
        """Whether the deleted NodeWright of this name left the node half changed, so that it must stay cordoned."""
        return self.replaces is not None and any(cr == self.name for cr, _ in host.unfinished)

    def tolerates(self, passed: int) -> int:
        """UNA-1. These fleets are too small for five failures of ten."""
        return self.health.get("maxFailed", 0) + self.health.get("maxFailedPercent", 0) * passed // 100

    def was_ailing(self, host: Host) -> bool:
        """UNA-2: whether all that is wrong with the node was so before its change."""
        change, ailments = host.changes.get(self.name), self.ailments(host).keys()
        return bool(change and ailments) and ailments <= change.ailing_before and not change.failed_stage

    def selects(self, host: Host) -> bool:
        return matches(self.spec["nodeSelectors"], host.labels)

    def released(self, host: Host) -> bool:
        """Whether a person has taken the node out of the rollout. Losing a label is not that."""
        return host.ignored or not matches(self.spec["nodeSelectors"], host.labels | host.lost_labels)

    def missing(self, host: Host) -> list[str]:
        """The packages that are not on the host as the manifest has them."""
        return [
            name
            for name, content in self.wanted.items()
            if host.installed.get((self.name, name), "absent") != (content or "absent")
            or (self.name, name) in host.pending.keys() | host.unfinished
        ]

    def is_done(self, hosts: list[Host]) -> bool:
        """Whether it is Ready, and has repaired all drift or said that it gives up."""
        repairs = self.wanted.get("driver") and self.conditions.get("Drifted", {}).get("reason") != "RepairFailed"
        drifted = any(each.drift and each.workable and self.selects(each) for each in hosts)
        return "Ready" in self.conditions and not self.deleting and not (repairs and drifted)

    def ailments(self, host: Host) -> dict[str, float]:
        """The host's ailments that this NodeWright's health checks can detect."""
        checks = ["ready", "reboot", *(each["name"] for each in self.health["checks"])] if self.health else []
        has_left = "driver" not in self.spec["packages"]  # its missed reboot returns with it (GUA-4)
        return {
            name: at for name, at in host.ailments.items() if name in checks and not (name == "reboot" and has_left)
        }


@dataclass
class Record:
    """Everything that the checks may read."""

    clock: Callable[[], float]
    config_of: Callable[[str, str, str], dict[str, str]]
    """The files that a pod would mount now, by NodeWright, package and version."""
    stored_packages: Callable[[str, int], Spec]
    """The packages of a stored revision, by NodeWright and number."""
    hosts: dict[str, Host] = field(default_factory=dict)
    rollouts: dict[str, Rollout] = field(default_factory=dict)
    policies: dict[str, Spec] = field(default_factory=dict)
    deployment_policy: Spec | None = None
    policies_edited_at: float = NEVER
    regrouped_at: float = NEVER
    """When the DeploymentPolicy or a node's compartment last changed."""
    alerts_since: float | None = None
    """Since when Prometheus has given no clean, complete result."""
    acted_at: float = NEVER
    """When anything but the operator and its Jobs last changed the cluster."""
    outages: list[tuple[float, float]] = field(default_factory=list)
    """When the operator was down, or its requests or watches failed."""
    restoring: set[str] = field(default_factory=set)
    """The NodeWrights that are lost, and return from a backup. Everything that held before must hold afterwards."""
    is_good: bool = False
    """The packages are harmless, and nobody obstructs the rollout."""
    exemptions: Counter[str] = field(default_factory=Counter)
    """How often each exemption has excused what a check would have reported."""

    def excuses(self, exemption: str, applies: object) -> bool:
        """Whether the exemption applies. Ask last, when the check would otherwise report a problem."""
        if applies:
            self.exemptions[exemption] += 1
        return bool(applies)

    def is_excused(self, rollout: Rollout, *hosts: Host) -> bool:
        """Whether one of these hosts has an excuse for being late for the current revision."""
        late = (
            cause
            for host in hosts
            for cause, at in sorted(host.disturbances.items())
            if cause not in LEAVE_NO_TRACE or not host.workable or not self.known(at, at=rollout.revised_at)
        )
        cause = next(late, "")
        cause = cause or "no-gpus" * any(it.gpus == "0" and rollout.health for it in hosts)  # it goes last (UNA-2)
        return self.excuses(f"late-by-{cause}", cause) or self.excuses("slow-pull", any(it.slow_pull for it in hosts))

    @property
    def now(self) -> float:
        return self.clock()

    def known(self, since: float | None, *, after: float = 0.0, at: float | None = None) -> bool:
        """Whether the operator has had `after` seconds to act on what happened at `since`, by now or by `at`."""
        return since is not None and since < self.horizon(after=after, at=at)

    def sees(self, edited_at: float) -> bool:
        """Whether a write at this moment was planned with that edit. Outside an outage, requests take no time."""
        return self.known(edited_at) or not any(end > self.now for _, end in self.outages)

    def horizon(self, *, after: float = 0.0, at: float | None = None) -> float:
        """The time before which everything is `known`."""
        horizon = (self.now if at is None else at) - REACTION - after
        for start, end in reversed(self.outages):
            if end > horizon:
                horizon = min(horizon, start - REACTION - after)
        return horizon

    def nodes(self) -> list[Host]:
        return [host for host in self.hosts.values() if host.gone_at is None]

    def changes(self) -> Iterator[tuple[Rollout, Host, Change]]:
        for host in self.nodes():
            for name, change in list(host.changes.items()):
                yield self.rollouts[name], host, change

    def unchanged(self, rollout: Rollout) -> list[Host]:
        """The nodes that wait for the change, and that nobody has taken out of service."""
        waiting = (each for each in self.nodes() if rollout.selects(each) and rollout.missing(each))
        return [it for it in waiting if not (it.changes or it.cordoned or it.tainted or it.ignored or it.is_new)]

    def compartment(self, rollout: Rollout, host: Host) -> Spec:
        """The host's compartment, which may have a `name`, a `budget` and a `strategy`."""
        if "deploymentPolicy" not in rollout.spec:
            return {"budget": rollout.spec["interruptionBudget"]} if "interruptionBudget" in rollout.spec else {}
        policy = self.deployment_policy or {"compartments": [], "default": {}}
        found = (each for each in policy["compartments"] if matches(each["selector"], host.labels))
        return next(found, policy.get("default", {}))

    def peers(self, rollout: Rollout, host: Host) -> list[Host]:
        """The other nodes of the host's compartment."""
        own = self.compartment(rollout, host)
        return [each for each in self.nodes() if each is not host and self.compartment(rollout, each) == own]

    def policies_of(self, host: Host) -> dict[str, Spec]:
        return {
            name: each for name, each in self.policies.items() if matches(each.get("nodeSelector", {}), host.labels)
        }
