"""Runs one simulation in virtual time, and reports its progress to a listener."""

import asyncio
import gc
import math
import random
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, Protocol, cast

import msgspec

from controller_runtime.memory import THRESHOLDS
from controller_runtime.testing.api_server import ApiRequest, RefusalError
from controller_runtime.testing.kubelets import Timing
from controller_runtime.testing.rules import Rule
from controller_runtime.testing.virtual_time import EPOCH, VirtualLoop, run_virtually
from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.manifests.reader import ManifestError, Manifests
from nodewright.model.maintenance import nodes_that_go_together
from nodewright.model.objects import Node, ObjectMeta
from nodewright.model.outcome import NodeOutcome
from nodewright.model.reason import Code
from nodewright.model.revisions import Revision
from nodewright.model.snapshot import CR
from nodewright.simulator.durations import Durations
from nodewright.simulator.embedded_cluster import CONTROLLER_REVISION, NODEWRIGHT, EmbeddedCluster
from nodewright.simulator.health_rules import HealthRule
from nodewright.simulator.later_manifests import Applying, Later
from nodewright.simulator.limits import LONGEST_WAIT, check_waits
from nodewright.simulator.made_nodes import MadeNodes
from nodewright.simulator.made_pods import MadePods
from nodewright.simulator.outcome import CrOutcome, Ending, Outcome, budget_outcomes, cr_outcome
from nodewright.simulator.schedule import schedule_of
from nodewright.simulator.simulated_health import health_notes, resource_notes, with_resources
from nodewright.simulator.simulated_hosts import HostRule
from nodewright.simulator.simulated_machines import FailRule, SimulatedMachines
from nodewright.simulator.simulated_neighbours import NeighbourRule
from nodewright.simulator.simulated_operator import real_operator
from nodewright.simulator.simulated_warnings import AdmissionWarnings
from nodewright.simulator.simulated_workloads import SimulatedWorkloads
from nodewright.simulator.timeline import Batch, Saying, Span, Timeline, TimelineLedger
from nodewright.workloads.claims import owner_reference

LOOK_SECONDS: Final = 5.0
"""How often the simulation checks whether it should end, in virtual seconds."""
OFF_BEAT_SECONDS: Final = 0.0005
STILL_SECONDS: Final = 25 * 60.0
"""If no stage is running, the rollout counts as stalled after this long without a change.

The value must exceed the longest delay before a retry, which is ten minutes.
"""
HANGING_SECONDS: Final = 2 * 3600.0
"""If a stage is running, the rollout counts as stalled after this long without a change.

The longest stage timeout is added to this time.
"""
NO_SUCCESS_SECONDS: Final = 24 * 3600.0
"""The simulation ends if no stage succeeds for this long, because the rollout is then assumed to be in a loop."""
PRELUDE_SECONDS: Final = 60.0
"""The simulated cluster starts this long before the time given with `--start`."""
FUTILE_OPENINGS: Final = 3
"""The simulation stops waiting for a node after this many maintenance windows in which no stage succeeded.

A successful stage on any node resets the count.
"""
_HELD_BY_PODS: Final = (Code.NODES_BUSY, Code.PROTECTED_PODS, Code.DRAIN_BLOCKED, Code.DRAIN_TIMEOUT)
SETTLE_SECONDS: Final = 5.0
"""How long workload pods get to start before the operator starts.

The delay is needed because PodDisruptionBudgets do not protect pending pods.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """What to simulate."""

    manifests: Manifests
    nodes: MadeNodes
    rules: Sequence[Rule] = ()
    health_rules: Sequence[HealthRule] = ()
    host_rules: Sequence[HostRule] = ()
    seed: int = 0
    durations: Durations = field(default_factory=Durations)
    pods: MadePods = field(default_factory=MadePods)
    later: Sequence[Later] = ()
    """The manifests that `--then` applies during the simulation, the earliest first."""
    within: float | None = None
    """The time limit, in virtual seconds."""
    statuses: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """The status of each NodeWright in the real cluster, so that the simulation continues with the current batches.

    A rollout that is stopped in the real cluster also stays stopped in the simulation.
    """
    start: float | None = None
    """When the rollout starts, in seconds since the epoch."""
    is_reviewed: bool = False
    """Whether the caller has already shown the admission warnings about `manifests`."""
    neighbour_rules: Sequence[NeighbourRule] = ()
    revisions: Mapping[str, Sequence[Revision]] = field(default_factory=dict)
    """The stored revisions of each NodeWright in the real cluster, so that a rollback continues."""

    @property
    def all_manifests(self) -> list[Manifests]:
        """The first manifests, then those of `--then`."""
        return [self.manifests, *(each.manifests for each in self.later)]

    @property
    def specs(self) -> list[NodeWrightSpec]:
        """Every version of every NodeWright."""
        return [spec for each in self.all_manifests for spec in each.nodewrights.values()]

    @property
    def notes(self) -> tuple[str, ...]:
        """What the simulation skips or assumes."""
        return (
            *(note for each in self.all_manifests for note in each.notes),
            *self.nodes.notes,
            *self.pods.notes,
            *dict.fromkeys(note for each in self.all_manifests for note in health_notes(each.nodewrights)),
            *resource_notes(self.nodes.items, self.specs),
        )


@dataclass(frozen=True, slots=True)
class Played:
    """The result of a simulation."""

    outcome: Outcome
    timeline: Timeline


class Listener(Protocol):
    """Receives a simulation's events as they happen. Times are virtual seconds."""

    def began(self, timeline: Timeline) -> None:
        """Called when the rollout starts."""

    def batch(self, batch: Batch) -> None:
        """Called when a batch begins."""

    def said(self, at: float, cr: str, node: str, saying: Saying) -> None:
        """Called when a node's status or reason changes."""

    def ended(self, at: float, span: Span) -> None:
        """Called when an attempt at a stage ends."""

    def applied(self, at: float, file: str) -> None:
        """Called after the manifests of a `--then` option have been applied."""

    def looked(self, at: float) -> None:
        """Called every `LOOK_SECONDS` with the current virtual time, `at`."""


def play(request: Request, listener: Listener) -> Played:
    """Run the simulation to its end and return the result.

    Raises:
        ManifestError: the API server rejects an object, or a wait is too long to simulate.
        OSError: the listener cannot write.
    """
    if request.within is None:
        check_waits(request.all_manifests, request.durations)

    async def main() -> Played:
        return await _Simulation(request, listener).run()

    chance, thresholds = random.getstate(), gc.get_threshold()
    random.seed(request.seed)  # the operator's jitter, too
    gc.set_threshold(*THRESHOLDS)
    try:
        return run_virtually(main)
    except BaseExceptionGroup as group:
        # The cluster's task group wraps the original exception.
        found: BaseException = group
        while isinstance(found, BaseExceptionGroup):
            found = found.exceptions[0]
        if isinstance(found, ManifestError | OSError):  # OSError: the output cannot be written
            raise found from None
        raise
    finally:
        random.setstate(chance)
        gc.set_threshold(*thresholds)


def _is_cordoned(cr: str, outcome: NodeOutcome) -> bool:
    """Whether this NodeWright keeps the node cordoned after the planned Node patch is applied."""
    key, plan = keys.cordon_key(cr), outcome.plan
    is_written = plan.patch is not None and key in plan.patch.annotations
    return (plan.patch.annotations if plan.patch and is_written else plan.node.metadata.annotations).get(key) == "true"


class _Simulation:
    def __init__(self, request: Request, listener: Listener) -> None:
        self._request = request
        self._listener = listener
        self._loop = cast(VirtualLoop, asyncio.get_running_loop())
        self._began = 0.0
        self._nodewrights: dict[str, NodeWrightSpec] = dict(request.manifests.nodewrights)
        self._batches_read = 0
        self._history = [(0.0, list(request.manifests.maintenance.values()))]
        self._openings: dict[tuple[str, str], float] = {}
        self._waited: Counter[tuple[str, str, float]] = Counter()
        self._epoch = EPOCH
        self._left = len(request.later)
        self._timeline = Timeline(self._now, epoch=EPOCH)
        self._timeline.has_slow_pulls = request.durations.has_slow_pulls
        self._cluster = EmbeddedCluster(
            seed=request.seed,
            rules=request.rules,
            timing=Timing(
                step_of=request.durations,
                pull_of=request.durations.pull if request.durations.has_slow_pulls else None,
                look_seconds=0.0,
                boot_seconds=request.durations.boot_seconds,
            ),
            ledger=TimelineLedger(self._timeline, lambda span: listener.ended(self._now(), span)),
            all_namespaces=bool(request.pods.pods),
        )
        rules: list[FailRule] = [*request.health_rules, *request.host_rules, *request.neighbour_rules]
        self._machines = SimulatedMachines(self._cluster, self._nodewrights, rules, self._now)
        self._hosts = self._machines.hosts
        self._admission = AdmissionWarnings()

    def _now(self) -> float:
        return self._loop.time() - self._began

    async def run(self) -> Played:
        nodes = self._request.nodes
        items = [with_resources(item, self._request.specs) for item in nodes.items]
        if not self._request.is_reviewed:
            known = msgspec.convert(nodes.items if nodes.are_imported else items, list[Node])
            self._admission.review(self._request.manifests, known)
        if self._request.start is not None:
            self._cluster.clock.offset = self._request.start - PRELUDE_SECONDS - EPOCH
        async with self._cluster as cluster:
            for item in items:
                self._load_node(item)
            workloads = self._load_pods()
            await cluster.start(nodes=[name for name in nodes.names if name not in nodes.silent])
            assert cluster.kubelets is not None
            cluster.kubelets.host = self._machines.decide
            if workloads is not None:
                await asyncio.sleep(SETTLE_SECONDS)
            if self._request.start is not None:
                await asyncio.sleep(PRELUDE_SECONDS - self._loop.time())
            self._began = self._loop.time()
            self._epoch = EPOCH + self._cluster.clock.offset + self._began
            self._timeline.start(self._epoch)
            self._load_manifests()
            self._listener.began(self._timeline)
            operator = cluster.start_operator(real_operator(cluster.namespace, self._passed, self._machines.played))
            if workloads is not None:
                cluster.run(workloads.run(), "workloads")
            if self._left:
                cluster.run(self._apply_later(), "later manifests")
            ending = await self._end()
            operator.cancel()
            await asyncio.wait({operator})  # lets a pending status write finish (CON-6)
            outcome = self._outcome(ending)
        return Played(outcome, self._timeline)

    # --- what goes in ----------------------------------------------------------------------------------------------

    def _load_node(self, item: Mapping[str, Any]) -> None:
        try:
            self._cluster.load(item)
        except RefusalError as refusal:
            raise ManifestError(
                f"Node {item['metadata']['name']}: the API server would reject it: {refusal}"
            ) from refusal

    def _load_pods(self) -> SimulatedWorkloads | None:
        cluster, made = self._cluster, self._request.pods
        if not made.pods:
            return None
        workloads = SimulatedWorkloads(cluster.server, cluster.client("workloads"), cluster.clock, made, self._timeline)
        try:
            workloads.load()
        except RefusalError as refusal:
            raise ManifestError(f"The API server would reject a workload object: {refusal}") from refusal
        return workloads

    def _load_manifests(self) -> None:
        for document in self._request.manifests.documents:
            item = {key: value for key, value in document.fields.items() if key != "status"}
            kept = ("name", "labels", "annotations")
            item["metadata"] = {key: item["metadata"][key] for key in kept if item["metadata"].get(key) is not None}
            try:
                stored = self._cluster.load(item)
                if document.kind == keys.NODEWRIGHT_KIND:
                    self._load_revisions(msgspec.convert(stored["metadata"], ObjectMeta))
            except RefusalError as refusal:
                raise ManifestError(document.told("", f"the API server would reject it: {refusal}")) from refusal
            if document.kind == keys.NODEWRIGHT_KIND and document.name in self._request.statuses:
                self._load_status(document.name, self._request.statuses[document.name])

    def _load_revisions(self, owner: ObjectMeta) -> None:
        for each in self._request.revisions.get(owner.name, ()):
            meta, data = each.metadata, msgspec.json.decode(each.data)
            metadata = {"name": meta.name, "labels": meta.labels, "annotations": meta.annotations}
            place = {"namespace": self._cluster.namespace, "ownerReferences": [owner_reference(CR(owner, None))]}
            kind = {"apiVersion": "apps/v1", "kind": CONTROLLER_REVISION.kind}
            self._cluster.load({**kind, "metadata": metadata | place, "revision": each.revision, "data": data})

    def _load_status(self, name: str, status: Mapping[str, Any]) -> None:
        known = {key: value for key, value in status.items() if key != "observedGeneration"}  # generations restart at 1
        body = msgspec.json.encode({"status": known})
        path = NODEWRIGHT.path(name=name, subresource="status")
        self._cluster.server.handle(
            ApiRequest(method="PATCH", path=path, body=body, content_type="application/merge-patch+json")
        )

    async def _apply_later(self) -> None:
        applying = Applying(self._cluster.server, self._request.manifests.documents)
        for later in self._request.later:
            await asyncio.sleep(max(0.0, later.at - self._now()))
            self._admission.review(later.manifests, applying.nodes())
            for document in later.manifests.documents:
                applying.apply(document)
            self._nodewrights.update(later.manifests.nodewrights)
            in_force = {each.name: each for each in self._history[-1][1]} | later.manifests.maintenance
            self._history.append((self._now(), list(in_force.values())))
            self._timeline.edited(later.file)
            self._listener.applied(self._now(), later.file)
            self._left -= 1

    # --- what is seen ----------------------------------------------------------------------------------------------

    def _passed(self, cr: str, outcomes: Mapping[str, NodeOutcome]) -> None:
        timeline, listener, now = self._timeline, self._listener, self._now()
        self._machines.observe(cr, outcomes)
        news: list[tuple[str, Saying]] = []  # reported after all are recorded, since listeners count nodes
        for node, outcome in outcomes.items():
            pick = outcome.plan.pick
            if pick is not None and not pick.over:
                batch = timeline.picked(cr, node, compartment=pick.compartment, batch=pick.batch, rollout=pick.rollout)
                if batch is not None:
                    listener.batch(batch)
            timeline.cordoned(cr, node, is_cordoned=_is_cordoned(cr, outcome))
            reason = outcome.reason
            self._note_opening(cr, node, None if reason is None else reason.until)
            code, text, release = ("", "", "") if reason is None else (reason.code.value, reason.text, reason.release)
            saying = timeline.said(cr, node, status=outcome.status.value, code=code, text=text, release=release)
            if saying is not None:
                news.append((node, saying))
        for node, saying in news:
            listener.said(now, cr, node, saying)

    def _note_opening(self, cr: str, node: str, until: float | None) -> None:
        """Record when the node's next maintenance window opens, so that the simulation waits for that window.

        After `FUTILE_OPENINGS` windows in which no stage succeeded, further windows are ignored. Otherwise the
        simulation would never end.
        """
        if until is None:
            self._openings.pop((cr, node), None)
        elif self._openings.get((cr, node)) != until - self._epoch:
            attempt = (cr, node, self._timeline.succeeded_at)
            self._waited[attempt] += 1
            if self._waited[attempt] <= FUTILE_OPENINGS:
                self._openings[cr, node] = until - self._epoch

    def _read_compartments(self) -> None:
        """Copy the node counts of each compartment from the NodeWrights' statuses to the timeline.

        Statuses are large, so this is done only after a new batch has begun.
        """
        timeline = self._timeline
        if self._batches_read == len(timeline.batches):
            return
        self._batches_read = len(timeline.batches)
        for name in (name for name, spec in self._nodewrights.items() if spec.deployment_policy):
            published: dict[str, Any] = self._status(name).get("compartmentStatuses") or {}
            timeline.compartments[name] = {
                compartment: (each["matched"], each["completed"]) for compartment, each in published.items()
            }

    def _status(self, name: str) -> dict[str, Any]:
        answer = self._cluster.server.handle(ApiRequest(method="GET", path=NODEWRIGHT.path(name=name)))
        found: dict[str, Any] = msgspec.json.decode(answer.body)
        status: dict[str, Any] = found.get("status") or {}
        return status

    # --- the end ---------------------------------------------------------------------------------------------------

    async def _end(self) -> Ending:
        within, timeline = self._request.within, self._timeline
        # Avoid the instants of other timers, or a simultaneous write would expire before its watches saw it.
        # `patience` covers the longest stage, so a running stage never counts as stalled, even without a timeout.
        await asyncio.sleep(OFF_BEAT_SECONDS)
        longest = max((high for _, high in self._request.durations.stages.values()), default=0.0)
        patience = HANGING_SECONDS + min(self._longest_timeout(), LONGEST_WAIT) + longest + self._longest_health()
        opened = 0.0
        while True:
            await asyncio.sleep(LOOK_SECONDS)
            now = self._now()
            timeline.drop(self._machines.neighbours.removed)
            self._read_compartments()
            self._listener.looked(now)
            self._cluster.server.expire_window(NODEWRIGHT)  # large statuses would otherwise pile up in the window
            if not self._left and self._all_complete() and not self._hosts.is_pending():
                return Ending.COMPLETE
            if within is not None and now >= within:
                return Ending.TIME
            if (drift := self._hosts.next_drift()) is not None and self._all_complete() and not self._openings:
                opened = now
                self._skip_to(drift)
                continue
            opening = min((at for at in self._awaited() if at > now - LOOK_SECONDS), default=None)
            if opening is not None:
                opened = opening
                self._skip_to(opening)
            elif self._left and self._all_complete():
                self._skip_to(self._request.later[-self._left].at)
            if self._left or opening is not None or self._machines.neighbours.is_holding():
                continue
            still = now - max(timeline.changed_at, self._hosts.found_at)
            if still > patience or (still > STILL_SECONDS and not self._something_runs()):
                return Ending.STUCK
            if now - max(timeline.succeeded_at, opened) > max(NO_SUCCESS_SECONDS, patience):
                return Ending.TIME

    def _awaited(self) -> Iterator[float]:
        """Yield the future times at which a waiting node might be able to continue.

        These are the times at which maintenance windows open. If a pod blocks any node, they also include the times at
        which workload pods end.
        """
        yield from self._openings.values()
        tracks = (track for each in self._timeline.tracks.values() for track in each.values())
        if self._request.pods.ends and any(track.last.code in _HELD_BY_PODS for track in tracks):
            yield from self._request.pods.ends.values()

    def _skip_to(self, opening: float) -> None:
        """Advance the clock to shortly before the time `opening`, if nothing can happen until then.

        Without this jump, periodic timers would cost several real seconds for each simulated day.
        """
        now, request = self._now(), self._request
        coming = (at for at in (*(each.at for each in request.later), *request.pods.ends.values()) if at > now)
        target = min(opening, request.within or math.inf, *coming) - STILL_SECONDS
        if target <= now or now - self._timeline.changed_at <= STILL_SECONDS or self._something_runs():
            return
        tracks = (track for each in self._timeline.tracks.values() for track in each.values())
        if not any(track.last.code == "NodesBusy" for track in tracks):  # these have deadlines of their own
            self._loop.now += target - now

    def _all_complete(self) -> bool:
        """Whether every NodeWright is complete.

        The timeline is checked first, because reading the statuses is slower.
        """
        names = self._nodewrights
        tracks = self._timeline.tracks
        if not all(track.complete for name in names for track in tracks.get(name, {}).values()):
            return False
        return all(self._is_complete(name) for name in names)

    def _is_complete(self, name: str) -> bool:
        answer = self._cluster.server.handle(ApiRequest(method="GET", path=NODEWRIGHT.path(name=name)))
        found: dict[str, Any] = msgspec.json.decode(answer.body)
        status: dict[str, Any] = found.get("status") or {}
        current = status.get("observedGeneration") == found["metadata"]["generation"]
        return current and status.get("status") == "complete"

    def _something_runs(self) -> bool:
        return any(
            track.last.status == "in_progress" or track.last.code in (Code.PULLING, Code.INSPECTING)
            for each in self._timeline.tracks.values()
            for track in each.values()
        )

    def _longest_timeout(self) -> float:
        packages = (p for spec in self._nodewrights.values() for p in spec.packages.values())
        return max((p.stage_timeout_seconds or 0.0 for p in packages), default=0.0)

    def _longest_health(self) -> float:
        checked = (spec.health for spec in self._request.specs if spec.health is not None)
        return max((each.timeout_seconds + each.stable_seconds + each.soak_seconds for each in checked), default=0.0)

    def _outcome(self, ending: Ending) -> Outcome:
        kubelets = self._cluster.kubelets
        unused = [] if kubelets is None else kubelets.never_applied()
        labels = {item["metadata"]["name"]: item["metadata"]["labels"] for item in self._request.nodes.items}
        together = nodes_that_go_together(self._history[-1][1], labels)
        crs: list[CrOutcome] = [
            cr_outcome(name, self._status(name), self._timeline, spec, together=together)
            for name, spec in self._nodewrights.items()
        ]
        return Outcome(
            seed=self._request.seed,
            nodes=len(self._request.nodes.items),
            ending=ending,
            seconds=self._timeline.changed_at,
            played=min(self._now(), self._request.within or math.inf),
            crs=tuple(crs),
            budgets=budget_outcomes(self._timeline, self._now()),
            schedule=schedule_of(
                self._history, labels, self._timeline, start=self._request.start, end=self._timeline.changed_at
            ),
            edits=tuple(self._timeline.edits),
            notes=self._request.notes,
            warnings=(
                *dict.fromkeys(self._admission.found),
                *self._hosts.warnings(),
                *self._machines.neighbours.warnings(),
            ),
            assumed=self._request.durations.described(each.stage for cr in crs for each in cr.stages),
            unused_rules=(*(rule.text for rule in unused), *self._machines.never_applied()),
        )
