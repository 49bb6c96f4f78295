"""Determines whether a rollout with `pacing: Rolling` started its nodes one by one or in batches.

The NodeWright's status cannot show this, because it counts a rolling rollout as a single batch (WRK-1).
"""

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass

from nodewright.api.status import Status
from nodewright.simulator.timeline import Track

_Period = tuple[float, float]


@dataclass(frozen=True, slots=True)
class Refills:
    """How the compartments of a `pacing: Rolling` rollout started their nodes: one by one, or in batches.

    The NodeWright's status shows a single batch in both cases.
    """

    rolling: frozenset[str] = frozenset()
    """The compartments in which the next node started as soon as any node finished."""
    together: tuple[tuple[str, tuple[int, ...]], ...] = ()
    """The compartments that ran in batches despite `pacing: Rolling`, each with its batch sizes.

    This happens when a MaintenancePolicy sets `topology.together`.
    """


def refills_of(tracks: Mapping[str, Track], together: Container[str], now: float) -> Refills:
    """Find which compartments of a `pacing: Rolling` NodeWright started nodes one by one, and which ran in batches.

    `together` has the nodes that are selected by a MaintenancePolicy with `topology.together`.
    """
    compartments: dict[str, dict[str, Track]] = {}
    for node, track in tracks.items():
        if track.batch:
            compartments.setdefault(track.compartment, {})[node] = track
    refilled = {name: nodes for name, nodes in sorted(compartments.items()) if _has_refilled(nodes.values(), now)}
    batched = {
        name: _batch_sizes(period for track in nodes.values() for period in _periods(track, now))
        for name, nodes in refilled.items()
        if all(node in together for node in nodes)
    }
    return Refills(frozenset(refilled.keys() - batched.keys()), tuple(batched.items()))


def _has_refilled(tracks: Iterable[Track], now: float) -> bool:
    batches: dict[tuple[int, int | None], list[_Period]] = {}
    for track in tracks:
        for period in _periods(track, now)[-1:]:
            batches.setdefault((track.rollout, track.batch), []).append(period)
    return any(max(start for start, _ in each) >= min(end for _, end in each) for each in batches.values())


def _periods(track: Track, now: float) -> list[_Period]:
    """Return the periods in which the node was in progress.

    A period lasts until the node is complete, so a retry or a pause does not start a new period.
    """
    periods: list[_Period] = []
    start = None
    for saying, end in zip(track.sayings, [*(later.at for later in track.sayings[1:]), now], strict=False):
        if saying.status == Status.COMPLETE:
            start = None
        elif saying.status == Status.IN_PROGRESS:
            start = saying.at if start is None else periods.pop()[0]
            periods.append((start, end))
    return [(start, end) for start, end in periods if start < end]


def _batch_sizes(periods: Iterable[_Period]) -> tuple[int, ...]:
    """Group overlapping periods into batches, and return the size of each batch."""
    sizes: list[int] = []
    busy_until = 0.0
    for start, end in sorted(periods):
        if not sizes or start >= busy_until:
            sizes.append(0)
        sizes[-1] += 1
        busy_until = max(busy_until, end)
    return tuple(sizes)
