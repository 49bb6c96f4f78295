"""Describes each Job on a node: which NodeWright owns it, which stage it runs, and its result (CON-13 to CON-15)."""

from collections.abc import Iterable, Mapping
from enum import Enum, auto
from operator import is_

import msgspec

from nodewright.api import keys
from nodewright.api.nodewright import InterruptType
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.evidence import Evidence, by_owner, has_not_begun, is_refusal, judge
from nodewright.model.node_state import Entry
from nodewright.model.objects import Job, Node, Pod
from nodewright.workloads.claims import Claim, claim_of, confirmation_name, package_label
from nodewright.workloads.inputs import matches


class Reboot(Enum):
    """The state of a reboot whose Job has succeeded, but whose node is not yet Ready with a new boot ID (SAF-5)."""

    AWAITED = auto()
    TIMED_OUT = auto()  # the stage timeout has passed
    NOT_CONFIRMED = auto()  # the node stayed Ready for REBOOT_CONFIRM_TIMEOUT and continues


class JobView(msgspec.Struct, frozen=True, gc=False):
    """One of the NodeWright's own Jobs on a node, with its pods and its result.

    `package` is the package's name if the Job is for the version in the spec. `pods` are the Job's pods, newest last.
    """

    job: Job
    claim: Claim
    package: str | None
    matches: bool
    evidence: Evidence
    pods: tuple[Pod, ...] = ()
    reboot: Reboot | None = None
    """The state of an unconfirmed reboot. `follow_reboots` sets it, and changes the conditions of `job` to match."""
    host_down: bool = False
    """The reboot Job is unfinished, and the host has begun to shut down. The Job succeeds after the boot."""
    same_agent: bool = False
    """The spec still has the version and the `agentImageOverride` of this reboot Job."""
    unconfirmed: bool = False
    """The Job has succeeded, and is shown as running until a pod has confirmed its change (RVT-3)."""

    @property
    def name(self) -> str:
        """The Job's name."""
        return self.job.metadata.name

    @property
    def terminating(self) -> bool:
        """Whether the Job is being deleted. A new Job cannot use the same name until the deletion finishes (JOB-8)."""
        return self.job.metadata.deletion_timestamp is not None


class NodeJobs(msgspec.Struct, frozen=True, gc=False):
    """The Jobs on one node that have a NodeWright's labels.

    - `own`: the Jobs that belong to the NodeWright.
    - `strays`: Jobs of an earlier node with the same name (JOB-11), or of an earlier NodeWright that was deleted with
      `--cascade=orphan` (CHG-13).
    - `taken`: the names of Jobs that have another owner.
    - `working`: the unfinished stage Jobs in `own`, by package. It includes terminating Jobs, whose pods may still run.
    - `interrupts`: the interrupt Jobs in `own`, each for a group of packages.
    - `abandoned`: running pods whose Job is gone. Their packages are in `working` too.
    """

    own: tuple[JobView, ...]
    strays: tuple[Job, ...]
    taken: frozenset[str]
    working: Mapping[str, tuple[JobView, ...]]
    interrupts: tuple[JobView, ...] = ()
    names: Mapping[str, JobView] = msgspec.field(default_factory=dict)
    abandoned: tuple[Pod, ...] = ()
    confirmations: tuple[JobView, ...] = ()
    """The Jobs that confirm a host's change. They are in `working`, but not in `own` (RVT-3)."""

    def named(self, name: str) -> JobView | None:
        """Return the NodeWright's Job with that name, or None."""
        return self.names.get(name)

    def replacing(self, views: Iterable[JobView]) -> "NodeJobs":
        """Return the Jobs with these views in place of those of the same names."""
        if not (changed := {view.name: view for view in views}):
            return self
        return msgspec.structs.replace(
            self,
            own=tuple(changed.get(view.name, view) for view in self.own),
            interrupts=tuple(changed.get(view.name, view) for view in self.interrupts),
            names={**self.names, **changed},
        )

    def interrupt_of(self, entry: Entry) -> JobView | None:
        """Return the interrupt Job that was started for this entry, or None.

        The interrupt's type is not compared, because editing the spec does not affect a running interrupt (INT-15).
        """
        return next(
            (v for v in self.interrupts if v.claim.stage is entry.stage and entry.run == v.claim.run != ""), None
        )

    def abandoned_pod(self, package: str) -> str:
        """Return the name of a running pod of the package whose Job is gone, or ""."""
        return next((pod.metadata.name for pod in self.abandoned if described(pod).name == package), "")

    def abandoned_interrupt(self) -> str | None:
        """Return the name of an interrupt pod that is still running although its Job is gone, or None."""
        return next((pod.metadata.name for pod in self.abandoned if keys.LABEL_INTERRUPT in pod.metadata.labels), None)

    def endless_reboot(self) -> str:
        """Return the name of an unfinished reboot Job with no deadline and no restart limit, or "" (INT-13d)."""
        return next(
            (
                view.name
                for view in self.interrupts
                if not view.job.finished
                and view.job.spec.active_deadline_seconds is None
                and keys.RESTART_ALLOWANCE not in view.job.metadata.annotations
            ),
            "",
        )

    def leaving(self, name: str) -> bool:
        """Whether a Job left by a deleted node or NodeWright has this name. The operator deletes such Jobs (JOB-11)."""
        return any(job.metadata.name == name for job in self.strays)


NO_VIEWS: Mapping[str, JobView] = {}
NO_JOBS = NodeJobs((), (), frozenset(), {})


def view_jobs(
    scope: Scope, node: Node, jobs: tuple[Job, ...], pods: tuple[Pod, ...], seen: Mapping[str, JobView] = NO_VIEWS
) -> NodeJobs:
    """Classify a node's Jobs by owner.

    A Job does not belong to the NodeWright if it has another owner, such as a deleted NodeWright of the same name
    (CHG-13), or if its labels do not match its name (CON-13). `seen` has the node's previous `JobView`s. Each is reused
    if its Job and pods are unchanged.
    """
    if not jobs and not pods:
        return NO_JOBS
    own: list[JobView] = []
    strays: list[Job] = []
    taken: set[str] = set()
    owned = by_owner(pods)
    for job in jobs:
        kept, its_pods = seen.get(job.metadata.name), owned.get(job.metadata.uid, ())
        if kept is not None and kept.job is job:
            own.append(kept if _are_same(kept.pods, its_pods) else _view(scope, job, kept.claim, its_pods))
            continue
        claim = claim_of(job)
        is_known = kept is not None and kept.package is not None and kept.job.metadata.labels == job.metadata.labels
        if (
            claim is None
            or _is_somebody_elses(scope, job, claim)
            or not (is_known or _is_claimed(scope, node, job, claim))
        ):
            taken.add(job.metadata.name)
        elif claim.owner_uid != scope.uid or (claim.node_uid and claim.node_uid != node.metadata.uid):
            strays.append(job)
        else:
            own.append(_view(scope, job, claim, its_pods))
    abandoned = _abandoned(owned, jobs, strays)
    working, confirmations = _working(own, abandoned), tuple(view for view in own if view.claim.confirms)
    own = [view for view in own if not view.claim.confirms] if confirmations else own
    interrupts = tuple(view for view in own if view.claim.stage.is_interrupt)
    names = {view.job.metadata.name: view for view in own}
    return NodeJobs(tuple(own), tuple(strays), frozenset(taken), working, interrupts, names, abandoned, confirmations)


def _are_same(before: tuple[Pod, ...], now: tuple[Pod, ...]) -> bool:
    return len(before) == len(now) and all(map(is_, before, now))


def _abandoned(owned: Mapping[str, tuple[Pod, ...]], jobs: tuple[Job, ...], strays: list[Job]) -> tuple[Pod, ...]:
    """Return the unfinished pods whose Job is gone, or belongs to an earlier node or NodeWright with the same name.

    After `kubectl delete job`, the pods keep running until the garbage collector has terminated them (B128). A
    recreated Node can be the same host, where the old pods still run.
    """
    gone = owned.keys() - ({job.metadata.uid for job in jobs} - {job.metadata.uid for job in strays})
    return (
        tuple(pod for uid in sorted(gone) for pod in owned[uid] if pod.status.phase not in ("Succeeded", "Failed"))
        if gone
        else ()
    )


def _working(own: list[JobView], abandoned: tuple[Pod, ...]) -> Mapping[str, tuple[JobView, ...]]:
    working: dict[str, tuple[JobView, ...]] = {}
    for pod in abandoned:
        if keys.LABEL_INTERRUPT not in pod.metadata.labels:
            working[described(pod).name] = ()
    for view in own:
        if not view.job.finished and not view.claim.stage.is_interrupt:
            name = view.package or described(view.job).name
            working[name] = (*working.get(name, ()), view)
    return working


def _is_somebody_elses(scope: Scope, job: Job, claim: Claim) -> bool:
    """Whether the Job belongs, or belonged, to something other than this NodeWright.

    False for a Job that was orphaned when an earlier NodeWright with the same name was deleted.
    """
    return claim.owner_uid != scope.uid and (bool(job.metadata.owner_references) or not claim.owner_uid)


def _is_claimed(scope: Scope, node: Node, job: Job, claim: Claim) -> bool:
    """Whether the Job's name matches its labels. They stop matching if a user edits the labels (CON-13)."""
    name, stage = job.metadata.name, claim.stage.value
    if claim.confirms:
        said = described(job)
        about = {"package": said.name, "version": said.version, "run": claim.run}
        return name == confirmation_name(cr=scope.name, **about, node=node.name)
    if claim.stage.is_interrupt:
        return any(
            name == keys.interrupt_job_name(cr=scope.name, stage=stage, interrupt_type=each.value, node=node.name)
            for each in InterruptType
        )
    package = scope.labels.get(claim.package)
    if package is not None:
        return name == scope.job_name(scope.spec.packages[package], package, stage, node.name)
    said = described(job)
    if package_label(said.name, said.version) != claim.package:
        return False
    return name == keys.job_name(cr=scope.name, package=said.name, version=said.version, stage=stage, node=node.name)


class Described(msgspec.Struct):
    """The package name and version from the annotation of a Job or pod."""

    name: str = ""
    version: str = ""


def described(thing: Job | Pod) -> Described:
    """Return the package and version of a Job or pod, even if they are no longer in the spec (CON-15)."""
    try:
        return _decoder.decode(thing.metadata.annotations.get(keys.ANNOTATION_PACKAGE, "{}"))
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return _NOTHING


_NOTHING = Described()
_decoder = msgspec.json.Decoder(Described)


def _view(scope: Scope, job: Job, claim: Claim, pods: tuple[Pod, ...]) -> JobView:
    name = scope.labels.get(claim.package)
    evidence = judge(job, pods, interrupt=claim.stage.is_interrupt)
    if name is None:  # an uninstall is of the version that the node has
        return JobView(job, claim, name, claim.stage.is_uninstall, evidence, pods)
    package, newest = scope.spec.packages[name], pods[-1] if pods else None
    begun = newest is not None and not (is_refusal(newest) or has_not_begun(newest, interrupt=claim.stage.is_interrupt))
    fits = matches(job, package, scope.settings, scope.spec.additional_tolerations, begun=begun)
    same_agent = job.metadata.annotations.get(keys.AGENT_OVERRIDE, "") == (package.agent_image_override or "")
    return JobView(job, claim, name, fits, evidence, pods, same_agent=same_agent)
