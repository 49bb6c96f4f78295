"""Relates a simulated rollout to calendar dates, maintenance windows and domains (WIN-11)."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from typing import Any

from nodewright.api.calendar import Span, closed_spans, merged
from nodewright.api.instants import time_zone
from nodewright.model.maintenance import Maintenance
from nodewright.model.times import rfc3339
from nodewright.simulator.timeline import Saying, Timeline
from nodewright.words import counted

History = Sequence[tuple[float, Sequence[Maintenance]]]
"""The MaintenancePolicies over time, as (time, policies in force from that time) pairs. The first time is 0."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Schedule:
    """The dates of a rollout, the times when windows or freezes allowed no work, and each node's domain.

    `start` is a Unix time, or None if the rollout does not depend on the date. All other times are seconds since
    `start`.
    """

    start: float | None
    zone: str
    windows: int | None
    """The number of windows in which work started; None if no policy has windows."""
    closed: tuple[tuple[Span, ...], ...]
    """The periods in which no work may start, for each group of nodes.

    The nodes in a group are selected by the same MaintenancePolicies.
    """
    places: Mapping[str, tuple[int, str]]
    """Maps each node to a pair: the index of the node's group in `closed`, and the node's domain."""

    def date(self, seconds: float) -> str:
        """Format the moment `seconds` after the start as a date, such as `Sat 2027-03-06 22:41 Europe/Berlin`."""
        moment = datetime.fromtimestamp((self.start or 0) + seconds, time_zone(self.zone))
        return f"{moment:%a %Y-%m-%d %H:%M} {self.zone}"

    def summary(self, end: float | None) -> str:
        """Return a sentence that says when the rollout ends. `end` is None if the rollout never ends."""
        windows = "" if self.windows is None else counted(self.windows, "window")
        if end is None:
            return f"Started on {self.date(0)}, the rollout does not end{windows and f'; it used {windows}'}."
        return f"Started on {self.date(0)}, the rollout ends on {self.date(end)}{windows and f' and needs {windows}'}."

    def to_plain(self, end: float | None) -> dict[str, Any]:
        """Return the schedule as JSON values. The result is empty if `start` is None."""
        if self.start is None:
            return {}
        return {
            "start": rfc3339(self.start),
            "end": None if end is None else rfc3339(self.start + end),
            "windows": self.windows,
        }


def schedule_of(
    history: History, nodes: Mapping[str, Mapping[str, str]], timeline: Timeline, *, start: float | None, end: float
) -> Schedule | None:
    """Return the schedule of a rollout that took `end` seconds. None if there is neither a policy nor a `start`."""
    policies = [each for _, in_force in history for each in in_force]
    if start is None and not policies:
        return None
    groups: dict[tuple[Maintenance, ...], int] = {}
    places = {}
    for name, labels in nodes.items():
        own = tuple(each for each in policies if each.selects(labels))
        places[name] = (groups.setdefault(own, len(groups)), _domain(own, labels))
    zones = [each.calendar.zone for each in policies if each.calendar.windows]
    return Schedule(
        start=start,
        zone=zones[0] if len(set(zones)) == 1 else "UTC",
        windows=_windows_used(history, nodes, timeline, start) if zones and start is not None else None,
        closed=tuple(() if start is None else _closed(history, own, start, end) for own in groups),
        places=places,
    )


def _domain(policies: Iterable[Maintenance], labels: Mapping[str, str]) -> str:
    keys = (each.spec.topology.key for each in policies if each.spec is not None and each.spec.topology is not None)
    return " / ".join(labels[key] for key in dict.fromkeys(keys) if key in labels)


def _closed(history: History, own: Sequence[Maintenance], start: float, end: float) -> tuple[Span, ...]:
    spans = []
    for (since, policies), (until, _) in pairwise([*history, (end * 1.01, ())]):
        spans += closed_spans([each.calendar for each in policies if each in own], start + since, start + until)
    return tuple(Span(each.start - start, each.end - start) for each in merged(spans))


def _windows_used(history: History, nodes: Mapping[str, Mapping[str, str]], timeline: Timeline, start: float) -> int:
    """Count the maintenance windows in which work on a node started. Overlapping windows count as one."""
    used = set()
    for name, track in (each for tracks in timeline.tracks.values() for each in tracks.items()):
        for before, saying in pairwise([Saying(0.0, "unknown"), *track.sayings]):
            if saying.status != "in_progress" or before.status == "in_progress":
                continue
            now = round(start + saying.at, 3)
            policies = next(each for since, each in reversed(history) if since <= saying.at)
            timed = [each.calendar for each in policies if each.calendar.windows and each.selects(nodes[name])]
            if timed and all(each.is_open(now) for each in timed):
                used.add(min(each.window(now).end for each in timed))
    return len(used)
