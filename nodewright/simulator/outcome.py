"""The result of a simulated rollout: how each NodeWright's nodes ended and why, and how long each stage took.

It is computed from a timeline and the final statuses. `Outcome.to_plain` is the machine-readable form, which is
identical for the same seed.
"""

from collections import Counter
from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from statistics import median
from typing import Any

from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.workloads import Pacing
from nodewright.simulator.cost import Cost, cost_of
from nodewright.simulator.pacing import Refills, refills_of
from nodewright.simulator.schedule import Schedule
from nodewright.simulator.timeline import SUCCEEDED, Batch, Hold, Span, Timeline, Track

FORMAT = 1


class Ending(StrEnum):
    """Why the simulation ended."""

    COMPLETE = "complete"
    """Every selected node of every NodeWright is complete."""
    STUCK = "stuck"
    """Nothing more would happen without user action."""
    TIME = "time"
    """The simulation reached its time limit, or the rollout kept changing for too long while no stage succeeded."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StageFigures:
    """Statistics of one stage of one package. Durations are those of successful attempts, in virtual seconds."""

    package: str
    version: str
    stage: str
    succeeded: int
    failed: int
    p50: float | None
    longest: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Failure:
    """A group of attempts that failed in the same way, for one stage of one package, across all nodes."""

    package: str
    version: str
    stage: str
    outcome: str
    """How the attempts ended, in the format of `Span.outcome`."""
    attempts: int
    nodes: tuple[str, ...]
    """The nodes on which the attempts failed, in the order of their first failure."""
    message: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Unfinished:
    """A node that is not complete, and why. `since` is in virtual seconds."""

    node: str
    status: str
    code: str
    text: str
    release: str
    since: float
    failures: tuple[Span, ...]
    """The failed attempts on this node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CrOutcome:
    """The result of one NodeWright's rollout."""

    name: str
    status: str
    conditions: tuple[Mapping[str, Any], ...]
    """The Ready condition, and all other conditions that are True."""
    finished_at: float | None
    """When the NodeWright's last node became complete, or None if any node is incomplete."""
    counts: Mapping[str, int]
    batches: tuple[Batch, ...]
    sizes: Mapping[str, tuple[int, ...]]
    """The number of nodes in each batch, by compartment. A node that was in several batches counts in the last."""
    stages: tuple[StageFigures, ...]
    failures: tuple[Failure, ...]
    unfinished: tuple[Unfinished, ...]
    cost: Cost = field(default_factory=Cost)
    refills: Refills = field(default_factory=Refills)

    @property
    def is_rolled_back(self) -> bool:
        """Whether a rollback is in effect, so that complete nodes have an earlier revision (RBK-6)."""
        return any(each.get("type") == "RolledBack" for each in self.conditions)

    @property
    def nodes(self) -> int:
        """The number of selected nodes."""
        return sum(self.counts.values())


@dataclass(frozen=True, slots=True, kw_only=True)
class BudgetOutcome:
    """A PodDisruptionBudget that blocked drains. `nodes` lists the nodes in the order in which they were blocked."""

    name: str
    nodes: tuple[str, ...]
    seconds: float
    """The longest time for which the budget blocked the drain of a single node."""
    total: float
    still: tuple[str, ...]
    """The nodes whose drain the budget still blocks when the simulation ends."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The result of a whole simulation."""

    seed: int
    nodes: int
    ending: Ending
    seconds: float
    """The virtual seconds from the start of the rollout to its last change."""
    crs: tuple[CrOutcome, ...]
    played: float = 0.0
    """The virtual seconds until the simulation ended. This exceeds `seconds` by any idle time after the last change."""
    budgets: tuple[BudgetOutcome, ...] = ()
    """The PodDisruptionBudgets that blocked a drain, starting with the budget that blocked for the longest time."""
    edits: tuple[tuple[float, str], ...] = ()
    """The time and the file of each `--then` option."""
    notes: tuple[str, ...] = ()
    unused_rules: tuple[str, ...] = ()
    """The `--fail` rules that matched nothing."""
    schedule: Schedule | None = None
    """The rollout's dates, windows and domains. None if there is neither a start time nor a MaintenancePolicy."""
    warnings: tuple[str, ...] = ()
    """The admission warnings about the manifests."""
    assumed: str = ""
    """The stage durations that a simulation assumed, as a sentence."""

    @property
    def succeeded(self) -> bool:
        """Whether at least one node was selected and every selected node is complete.

        A rollout that selects no nodes does not count as a success, because that is most likely a mistake.
        """
        return self.ending is Ending.COMPLETE and any(cr.nodes for cr in self.crs)

    @property
    def is_rolled_back(self) -> bool:
        """Whether every node is complete, and some have the target of a rollback."""
        return any(cr.is_rolled_back for cr in self.crs) and not any(cr.unfinished for cr in self.crs)

    @property
    def finished_at(self) -> float | None:
        """When the last node became complete; None if the rollout is incomplete."""
        return self.seconds if self.ending is Ending.COMPLETE else None

    def to_plain(self) -> dict[str, Any]:
        """Return the outcome as JSON values. The same seed gives the same result."""
        return {
            "format": FORMAT,
            "seed": self.seed,
            "nodes": self.nodes,
            "ending": self.ending.value,
            "succeeded": self.succeeded,
            "virtualSeconds": round(self.seconds, 1),
            **(self.schedule.to_plain(self.finished_at) if self.schedule else {}),
            "notes": list(self.notes),
            "warnings": list(self.warnings),
            "assumedTimes": self.assumed,
            "unusedRules": list(self.unused_rules),
            "applied": [{"atSeconds": round(at, 1), "file": file} for at, file in self.edits],
            "nodewrights": [_plain(cr) for cr in self.crs],
            "budgets": [
                {
                    "name": one.name,
                    "nodes": list(one.nodes),
                    "longestSeconds": round(one.seconds, 1),
                    "totalSeconds": round(one.total, 1),
                    "stillHolds": list(one.still),
                }
                for one in self.budgets
            ],
        }


def _plain(cr: CrOutcome) -> dict[str, Any]:
    return {
        "name": cr.name,
        "status": cr.status,
        **({"rolledBack": True} if cr.is_rolled_back else {}),
        "finishedAt": None if cr.finished_at is None else round(cr.finished_at, 1),
        **cr.cost.to_plain(),
        "nodes": dict(sorted(cr.counts.items())),
        "conditions": [
            {key: condition.get(key, "") for key in ("type", "status", "reason", "message")}
            for condition in cr.conditions
        ],
        "batches": [
            {"compartment": batch.compartment, "number": batch.number, "at": round(batch.at, 1)} for batch in cr.batches
        ],
        "batchSizes": [{"compartment": each, "sizes": list(sizes)} for each, sizes in cr.sizes.items()],
        "stages": [
            {
                "package": figures.package,
                "version": figures.version,
                "stage": figures.stage,
                "succeeded": figures.succeeded,
                "failed": figures.failed,
                "p50Seconds": figures.p50,
                "maxSeconds": figures.longest,
            }
            for figures in cr.stages
        ],
        "failures": [
            {
                "package": failure.package,
                "version": failure.version,
                "stage": failure.stage,
                "outcome": failure.outcome,
                **({"message": failure.message} if failure.message else {}),
                "attempts": failure.attempts,
                "nodes": list(failure.nodes),
            }
            for failure in cr.failures
        ],
        "unfinished": [
            {
                "node": node.node,
                "status": node.status,
                "reason": node.code,
                "message": node.text,
                "release": node.release,
                "since": round(node.since, 1),
                "failures": [
                    {
                        "package": span.package,
                        "version": span.version,
                        "stage": span.stage,
                        "attempt": span.attempt,
                        "at": round(span.end or span.start, 1),
                        "outcome": span.outcome,
                    }
                    for span in node.failures
                ],
            }
            for node in cr.unfinished
        ],
    }


def cr_outcome(
    name: str,
    status: Mapping[str, Any],
    timeline: Timeline,
    spec: NodeWrightSpec | None = None,
    *,
    together: Container[str] = (),
) -> CrOutcome:
    """Compute the result of one NodeWright's rollout.

    `together` has the nodes that are selected by a MaintenancePolicy with `topology.together`.
    """
    is_rolling = spec is not None and spec.pacing is Pacing.ROLLING
    tracks = timeline.tracks.get(name, {})
    finished = [track.last.at for track in tracks.values()]
    all_complete = all(track.complete for track in tracks.values())
    conditions = [
        each for each in status.get("conditions") or () if each.get("type") == "Ready" or each.get("status") == "True"
    ]
    return CrOutcome(
        name=name,
        status=str(status.get("status") or "unknown"),
        conditions=tuple(conditions),
        finished_at=max(finished, default=0.0) if all_complete else None,
        counts=timeline.counts(name),
        batches=tuple(batch for batch in timeline.batches if batch.cr == name),
        sizes=_sizes(tracks.values()),
        stages=tuple(_figures(timeline.spans(name))),
        failures=tuple(_failures(timeline.spans(name))),
        unfinished=tuple(_unfinished(node, track) for node, track in sorted(tracks.items()) if not track.complete),
        cost=cost_of(name, status, timeline, spec, together=together),
        refills=refills_of(tracks, together, timeline.now) if is_rolling else Refills(),
    )


def budget_outcomes(timeline: Timeline, end: float) -> tuple[BudgetOutcome, ...]:
    """Return the budgets that blocked drains. `end` is when the simulation ended."""
    by_name: dict[str, list[Hold]] = {}
    for hold in timeline.holds:
        by_name.setdefault(hold.budget, []).append(hold)
    found = []
    for name, holds in by_name.items():
        took = [(end if one.end is None else one.end) - one.start for one in holds]
        nodes = tuple(dict.fromkeys(one.node for one in holds))
        still = tuple(one.node for one in holds if one.end is None)
        found.append(BudgetOutcome(name=name, nodes=nodes, seconds=max(took), total=sum(took), still=still))
    return tuple(sorted(found, key=lambda one: (-one.seconds, one.name)))


def _sizes(tracks: Iterable[Track]) -> dict[str, tuple[int, ...]]:
    members = Counter((track.compartment, track.batch) for track in tracks if track.batch)
    found: dict[str, list[int]] = {}
    for (compartment, _), count in sorted(members.items()):
        found.setdefault(compartment, []).append(count)
    return {compartment: tuple(sizes) for compartment, sizes in found.items()}


def _figures(spans: Iterable[Span]) -> Iterable[StageFigures]:
    groups: dict[tuple[str, str, str], list[Span]] = {}
    for span in spans:
        groups.setdefault((span.package, span.version, span.stage), []).append(span)
    for (package, version, stage), members in sorted(groups.items(), key=lambda each: min(s.start for s in each[1])):
        took = [round(s.end - s.start, 1) for s in members if s.end is not None and s.outcome == SUCCEEDED]
        yield StageFigures(
            package=package,
            version=version,
            stage=stage,
            succeeded=len(took),
            failed=sum(s.omitted + (1 if s.failed else 0) for s in members),
            p50=round(median(took), 1) if took else None,
            longest=max(took) if took else None,
        )


def _failures(spans: Iterable[Span]) -> Iterable[Failure]:
    """Group the failed attempts. The groups with the most nodes come first."""
    groups: dict[tuple[str, str, str, str, str], list[Span]] = {}
    for span in sorted((member for member in spans if member.failed), key=lambda member: (member.start, member.node)):
        groups.setdefault((span.package, span.version, span.stage, span.outcome, span.message), []).append(span)
    found = [
        Failure(
            package=package,
            version=version,
            stage=stage,
            outcome=outcome,
            message=message,
            attempts=sum(1 + member.omitted for member in members),
            nodes=tuple(dict.fromkeys(member.node for member in members)),
        )
        for (package, version, stage, outcome, message), members in groups.items()
    ]
    return sorted(found, key=lambda member: -len(member.nodes))


def _unfinished(node: str, track: Track) -> Unfinished:
    last = track.last
    failures = tuple(span for span in track.spans if span.failed)
    return Unfinished(
        node=node,
        status=last.status,
        code=last.code,
        text=last.text,
        release=last.release,
        since=last.at,
        failures=failures,
    )
