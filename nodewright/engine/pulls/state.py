"""Reads the state of each node's image pull from the result stored on the Node and from the pull Job."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from controller_runtime.backoff import Doubling
from nodewright.api import keys
from nodewright.engine.node.auxiliary_jobs import own_jobs, timeout_of
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.evidence import by_owner, is_refusal, waiting
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.progress import Progress, seconds
from nodewright.model import pull
from nodewright.model.objects import Job, Pod
from nodewright.model.pull import PullResult
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import UNKNOWN_AGENT_IMAGE, Snapshot
from nodewright.model.texts import shorten
from nodewright.model.times import rfc3339
from nodewright.workloads.jobs import image_of
from nodewright.workloads.pull_jobs import Images, pull_job_name

IN_LINE: Final = Reason(
    Code.BATCH_FULL,
    "waiting for nodes that are ahead in the rollout order; images are not pulled yet",
    "those nodes finish",
    holds_domain=True,
)
BACK_OFF: Final = Doubling(first=10.0, longest=300.0)
_TIMEOUT_SECONDS: Final = 3600.0
"""The timeout of one attempt if no stage timeout is set."""


@dataclass(slots=True)
class Pull:
    """The state of the image pull on a node that has work to do but has not started."""

    node: NodeFacts
    images: Images
    stored: PullResult | None
    """The stored result, if it applies to these images."""
    job: Job | None = None
    """The Job of the current attempt."""
    result: PullResult | None = None
    """The result of the current attempt, if it has ended. It is not stored yet."""
    deadline: float | None = None
    """When the attempt fails unless it makes progress."""

    @property
    def is_done(self) -> bool:
        """Whether the Node records that the images were pulled."""
        return self.stored is not None and not self.stored.failures

    @property
    def failures(self) -> int:
        """How many failed attempts are stored."""
        return self.stored.failures if self.stored is not None else 0

    @property
    def failure(self) -> str:
        """Why the last attempt failed, or "" if none did."""
        last = self.result or self.stored
        return shorten(last.message) or "the pull failed" if last is not None and last.failures else ""

    @property
    def failing_since(self) -> float:
        """When the first of its failed attempts ended."""
        last = self.result or self.stored
        return seconds(last.since or last.time) if last is not None else 0.0

    def ended_at(self, now: float) -> float:
        """Return when the last recorded pull attempt ended.

        Return 0 if the recorded time is in the future, so that a wrong time cannot delay a retry.
        """
        moment = seconds(self.stored.time) if self.stored is not None else 0.0
        return moment if moment <= now else 0.0

    def skipped(self, reason: str, now: float) -> PullResult:
        """Return the result for a node that has no room for the pull's pod."""
        return PullResult(tuple(sorted(self.images)), rfc3339(now), message=f"skipped: {reason}")

    def job_name(self, cr: str) -> str:
        """The name of the current attempt's Job."""
        return pull_job_name(cr, self.node.node, self.images, self.failures)


@dataclass(frozen=True, slots=True)
class Pulls:
    """The state of all image pulls. `constraints/pulls` computes it, and `plan_pulls` plans the writes from it."""

    nodes: Mapping[str, Pull]
    held: Mapping[str, Reason]
    """The nodes that may not start because of a constraint that is applied before the pull constraint."""
    may_start: bool
    """Whether pulls may start. False while a constraint applied before the pull constraint blocks every node."""


def own_pull_jobs(snapshot: Snapshot) -> list[Job]:
    """Return the Jobs that pull images for this NodeWright."""
    return own_jobs(snapshot, keys.PULL_STAGE)


def read_pulls(scope: Scope, snapshot: Snapshot, nodes: Iterable[NodeFacts], now: float) -> dict[str, Pull]:
    """Return the pull state of each node that needs an image."""
    jobs = {job.metadata.name: job for job in own_pull_jobs(snapshot)}
    with_job = {job.metadata.labels.get(keys.LABEL_NODE) for job in jobs.values()}
    pods, key = by_owner(snapshot.objects.auxiliary_pods(scope.name)), keys.pull_key(scope.name)
    found: dict[str, Pull] = {}
    for node in nodes:
        if not (images := _images(scope, node)):
            continue
        each = found[node.name] = Pull(node, images, _stored(node.node.metadata.annotations.get(key), images))
        if not each.is_done and node.label in with_job and (job := jobs.get(each.job_name(scope.name))) is not None:
            each.job = job
            _judge(scope, each, job, pods.get(job.metadata.uid, ()), now)
    return found


def _images(scope: Scope, node: NodeFacts) -> Images:
    """The package and agent images of the node's remaining work."""
    images: dict[str, str] = {}
    for facts in node.packages:
        if facts.progress in (Progress.COMPLETE, Progress.AWAY):
            continue
        package, entry = scope.spec.packages[facts.name], facts.entry
        if entry is not None and entry.version != package.version:  # it is uninstalled with its own image (SAF-10)
            repository, digest = image_of(package, entry)
            if repository:
                images[f"{repository}@{digest}" if digest else f"{repository}:{entry.version}"] = facts.name
        if package.image and (entry is None or entry.version == package.version or facts.name not in scope.uninstalls):
            images[package.image_reference] = facts.name
        images.setdefault(package.agent_image_override or scope.settings.agent_image, "")
    return images


def _stored(text: str | None, images: Images) -> PullResult | None:
    """Return the pull result that is stored on the Node, if it applies to `images`.

    A success applies if it covers all of `images`. A failure applies only if it is for exactly these images.
    """
    stored = pull.parse(text)
    known = images.keys() - {UNKNOWN_AGENT_IMAGE}
    if stored is None or not known.issubset(stored.images):
        return None
    return None if stored.failures and len(stored.images) > len(images) else stored


def _judge(scope: Scope, each: Pull, job: Job, pods: Sequence[Pod], now: float) -> None:
    """Set `each.result` if the pull attempt has ended, otherwise set `each.deadline`."""
    images = tuple(sorted(each.images))
    if job.condition("Complete") is not None:
        each.result = PullResult(images, rfc3339(now))
        return
    if rejected := next(filter(is_refusal, pods), None):  # a full node has room for the stage after its drain (GUA-6)
        each.result = each.skipped(rejected.status.reason, now)
        return
    failure = _failure(each, job, pods)
    if not failure:
        deadline, why = timeout_of(job, pods, scope.settings.stage_timeout or _TIMEOUT_SECONDS)
        if now < deadline:
            each.deadline = deadline
            return
        failure = f"the pull on {each.node.name} {why}"
    since = rfc3339(now) if each.stored is None else each.stored.since or each.stored.time
    each.result = PullResult(images, rfc3339(now), each.failures + 1, shorten(failure), since)


def _failure(each: Pull, job: Job, pods: Sequence[Pod]) -> str:
    node = each.node.name
    for pod in pods:
        if (cause := waiting(pod)) is not None and cause.image_pull:
            package = each.images.get(cause.image)
            return f"{f'package {package} on ' if package else ''}{node} cannot pull {cause.image}: {cause.text}"
        if cause is not None:
            return f"{node} cannot start a container of {cause.image}: {cause.text}"
    if job.condition("Failed") is None and job.condition("FailureTarget") is None:
        return ""
    for pod in pods:
        for status in pod.status.container_statuses:
            if (end := status.state.terminated) is not None and end.exit_code:
                return f"{node} cannot run /bin/sh of {status.image}: exit code {end.exit_code} {end.message}".rstrip()
        if pod.status.reason:
            return f"the pull on {node} failed: {pod.status.reason} {pod.status.message}".rstrip()
    return f"the pull on {node} failed"
