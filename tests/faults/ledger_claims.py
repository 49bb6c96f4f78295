"""What has to be true of what really ran on the nodes, whatever the cluster's objects say.

Held against the simulated kubelets' ledger, with the journal to say which Job and node (by UID) a pod was of.

One second run is Kubernetes' own: a Job controller that never hears that its pod was created makes another ("the same
program may sometimes be started twice"). So a pod that came as the API server died may have one twin of the same Job
beside or after it; a twin of any other pod, or a second Job, is the operator's doing.

Another is that of a node which is deleted and comes back under its name while a pod of the former one is still bound to
it: its kubelet starts that very pod, which may have ended on the former machine before anybody heard of it.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final

from controller_runtime.testing.ledger import Entry, Event
from tests.faults.journal import Moment
from tests.faults.reading import Claimed, Signals, claimed

Unit = tuple[str, str, str, str, str]
"""(node, its UID, package, version, stage)."""
UNANSWERED_SECONDS: Final = 1.0
"""A pod's creation may be so much older than the API server's death and its answer be lost; or be heard of so much
later by the journal.
"""


@dataclass(slots=True)
class History:
    """What became of Jobs and pods, by UID, as the journal has it."""

    jobs: dict[str, Claimed] = field(default_factory=dict)
    job_of_pod: dict[str, str] = field(default_factory=dict)
    completed: set[str] = field(default_factory=set)
    gone_generation: dict[str, int] = field(default_factory=dict)
    """The CR's generation when an unfinished Job was given up."""
    unanswered: set[str] = field(default_factory=set)
    """Pods whose creation the Job controller may never have heard of."""
    gone_nodes: set[str] = field(default_factory=set)
    """UIDs of nodes that were deleted."""

    after_outage: dict[str, float] = field(default_factory=dict)
    """By pod, the seconds from the nearest death of the API server to its creation; negative before it."""

    def origin(self, entry: Entry) -> str:
        """The pod, with what tells a twin from the operator's doing."""
        seconds = self.after_outage.get(entry.pod_uid)
        return f"{entry.pod} of Job {self.job(entry)}" + (
            "" if seconds is None else f", {seconds:+.1f} s from an outage"
        )

    def job(self, entry: Entry) -> str:
        """The UID of the Job whose pod it was, "" if nobody knows."""
        return self.job_of_pod.get(entry.pod_uid, "")

    def twins(self, earlier: Entry, later: Entry) -> bool:
        """Whether the Job controller made one pod because it did not know of the other.

        The kubelet hears of both when the API server is back, so either may start first.
        """
        is_unanswered = earlier.pod_uid in self.unanswered or later.pod_uid in self.unanswered
        return is_unanswered and self.job(earlier) == self.job(later) != ""

    def inherited(self, earlier: Entry, later: Entry) -> bool:
        """Whether one pod ran on two nodes of one name."""
        claim = self.jobs.get(self.job(earlier))
        return earlier.pod_uid == later.pod_uid and claim is not None and claim.node_uid in self.gone_nodes


def history_of(moments: Sequence[Moment], cr: str, signals: Signals) -> History:
    """Read it out of a journal."""
    history, generation = History(), 0
    for moment in sorted(moments, key=lambda one: one.revision):
        match moment.kind:
            case "NodeWright" if moment.name == cr and moment.new is not None:
                generation = moment.new.metadata.generation
            case "Pod" if moment.new is not None:
                owner = next((o.uid for o in moment.new.metadata.owner_references if o.controller), "")
                history.job_of_pod[moment.new.metadata.uid] = owner
                if moment.old is None and signals.outages:
                    seconds = min((moment.time - at for at in signals.outages), key=abs)
                    history.after_outage[moment.new.metadata.uid] = seconds
                    if abs(seconds) <= UNANSWERED_SECONDS:
                        history.unanswered.add(moment.new.metadata.uid)
            case "Node" if moment.new is None:
                history.gone_nodes.add(moment.old.metadata.uid)
            case "Job":
                job = moment.new or moment.old
                claim = claimed(job)
                history.jobs[claim.uid] = claim
                if job.condition("Complete"):
                    history.completed.add(claim.uid)
                ended = moment.new is None or job.metadata.deletion_timestamp is not None
                if ended and claim.uid not in history.completed:
                    history.gone_generation.setdefault(claim.uid, generation)
            case _:
                pass
    return history


def check_ledger(
    ledger: Sequence[Entry], moments: Sequence[Moment], cr: str, signals: Signals, *, backoff_limit: int
) -> Counter[str]:
    """AssertionError when a stage ran twice, ran out of order, ran beside itself or too often; gives counts for a
    report.
    """
    history = history_of(moments, cr, signals)
    steps = [e for e in ledger if e.cr == cr and e.container == f"{e.package}-{e.stage}"]
    wrong = [
        *_twice(steps, history, signals),
        *_too_often(steps, history, signals),
        *_beside_itself(steps, history, signals),
        *_out_of_order(steps, history),
    ]
    wrong += _attempts(steps, history, backoff_limit)
    assert not wrong, "\n".join(["", *wrong[:20]])
    ends = Counter(e.outcome for e in steps if e.event is Event.END)
    ends["starts"] = sum(e.event is Event.START for e in steps)
    return ends


def _unit(entry: Entry, history: History) -> Unit:
    job = history.jobs.get(history.job_of_pod.get(entry.pod_uid, ""))
    return entry.node, job.node_uid if job else "", entry.package, entry.version, entry.stage


def _succeeded(steps: Sequence[Entry]) -> list[Entry]:
    return [e for e in steps if e.event is Event.END and e.outcome == "succeeded"]


def _twice(steps: Sequence[Entry], history: History, signals: Signals) -> list[str]:
    """LIF-2: one successful run of the step container, unless the Job or pod of the earlier was taken away before it
    was over.
    """
    runs: dict[Unit, list[Entry]] = defaultdict(list)
    for entry in _succeeded(steps):
        runs[_unit(entry, history)].append(entry)
    wrong = []
    for unit, found in runs.items():
        for earlier, later in pairwise(found):
            job = history.job(earlier)
            by_hand = earlier.pod_uid in signals.deleted or job in signals.deleted
            claim = history.jobs.get(job)
            edited = claim is not None and history.gone_generation.get(job, 0) > claim.generation
            if not (by_hand or edited or history.twins(earlier, later) or history.inherited(earlier, later)):
                wrong.append(
                    f"{'/'.join(unit)} ran {len(found)} times: pods {[history.origin(e) for e in found]}, runs "
                    f"{[e.run for e in found]}"
                )
    return wrong


def _too_often(steps: Sequence[Entry], history: History, signals: Signals) -> list[str]:
    """Once the step has succeeded in a Job that completes, no other pod of it starts, unless the first was deleted by
    hand.
    """
    over: dict[str, Entry] = {}
    wrong = []
    for entry in steps:
        job = history.job(entry)
        if entry.event is Event.END and entry.outcome == "succeeded" and entry.pod_uid not in signals.deleted:
            over[entry.pod_uid] = entry
        if entry.event is Event.START and job in history.completed:
            wrong += [
                f"{entry.pod} of {entry.node} started after {entry.package} {entry.stage} had succeeded in "
                f"its Job, in {earlier.pod}"
                for earlier in over.values()
                if history.job(earlier) == job
                and not (history.twins(earlier, entry) or history.inherited(earlier, entry))
            ]
    return wrong


def _attempts(steps: Sequence[Entry], history: History, backoff_limit: int) -> list[str]:
    started, first = Counter[str](), dict[str, Entry]()
    for entry in steps:
        if entry.event is Event.START and entry.pod_uid not in history.unanswered:
            earlier = first.setdefault(entry.pod_uid, entry)
            if earlier is entry or not history.inherited(earlier, entry):
                started[history.job(entry) or entry.pod_uid] += 1
    return [
        f"Job {history.jobs[job].name if job in history.jobs else job} had {count} attempts, "
        f"{backoff_limit + 1} allowed"
        for job, count in started.items()
        if count > backoff_limit + 1
    ]


def _beside_itself(steps: Sequence[Entry], history: History, signals: Signals) -> list[str]:
    """Two step containers of one package at the same time on one host; a Job deleted by hand in the background leaves
    its pod behind.
    """
    running: dict[tuple[str, str], dict[str, Entry]] = defaultdict(dict)
    wrong = []
    for entry in sorted(steps, key=lambda e: e.time):
        alive = running[entry.node, entry.package]
        if entry.event is Event.END:
            alive.pop(entry.pod_uid, None)
        elif entry.event is Event.START:
            others = [
                o
                for o in alive.values()
                if history.job(o) not in signals.deleted
                and o.pod_uid not in signals.deleted
                and not history.twins(o, entry)
            ]
            if others:
                wrong.append(
                    f"{entry.node}: {entry.pod} ({entry.stage} {entry.version}) started while "
                    f"{[o.pod for o in others]} ran"
                )
            alive[entry.pod_uid] = entry
    return wrong


def _out_of_order(steps: Sequence[Entry], history: History) -> list[str]:
    """LIF-5: config only after an apply or upgrade of the same version succeeded on that very node."""
    ready: set[tuple[str, str, str, str]] = set()
    wrong = []
    for entry in steps:
        unit = _unit(entry, history)
        if entry.stage in ("apply", "upgrade") and entry.event is Event.END and entry.outcome == "succeeded":
            ready.add(unit[:4])
        if entry.stage == "config" and entry.event is Event.START and unit[:4] not in ready:
            wrong.append(f"{entry.node}: config of {entry.package} {entry.version} without an apply")
    return wrong
