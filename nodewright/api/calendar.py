"""Computes when a MaintenancePolicy allows work, from its spec and the time (WIN-1, WIN-7).

Times are seconds since the epoch. A span includes its start and excludes its end.
"""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from functools import lru_cache
from operator import attrgetter
from typing import Final, NamedTuple, Self
from zoneinfo import ZoneInfo

from nodewright.api.durations import duration_seconds
from nodewright.api.instants import parse_instant, time_zone
from nodewright.api.maintenance_policy import Day, Freeze, MaintenancePolicySpec, Window

DAY: Final = 86400
WEEK: Final = 7 * DAY
HORIZON: Final = 366 * DAY
"""How far ahead to search for the next time at which work is allowed (WIN-8)."""
_CYCLE_DAYS: Final = 28 * 366
"""In 28 years, a month of every length begins on every day of the week."""
_END_OF_TIME: Final = datetime(9990, 1, 1, tzinfo=UTC).timestamp()
"""A freeze that ends after this time counts as endless, because `datetime` stops at the year 9999."""


class Span(NamedTuple):
    """A period of time. `end` is infinite if the period never ends."""

    start: float
    end: float


class FreezeSpan(NamedTuple):
    """A freeze; `end` is infinite if it lasts until it is removed."""

    name: str
    start: float
    end: float


class _Weekly(NamedTuple):
    weekday: int
    minute: int
    length: float
    weeks: tuple[int, ...] = ()

    def dates(self, first: date, days: int) -> Iterator[date]:
        """Yield the dates on which the window opens, among so many days."""
        for offset in range((self.weekday - first.weekday()) % 7, days, 7):
            day = first + timedelta(days=offset)
            is_last = (day + timedelta(days=7)).month != day.month
            if not self.weeks or (day.day + 6) // 7 in self.weeks or (is_last and -1 in self.weeks):
                yield day


@dataclass(frozen=True, slots=True)
class Calendar:
    """The windows and freezes of one MaintenancePolicy. The default calendar allows work at all times."""

    zone: str = "UTC"
    windows: tuple[_Weekly, ...] = ()
    min_remaining: float = 0
    freezes: tuple[FreezeSpan, ...] = ()

    @classmethod
    def of(cls, spec: MaintenancePolicySpec) -> Self:
        """Build the calendar of a valid spec."""
        least = duration_seconds(spec.min_remaining or "0")
        return cls(spec.time_zone, _weekly(spec.windows), least, read_freezes(spec.freezes))

    @property
    def is_trivial(self) -> bool:
        """Whether the calendar has neither windows nor freezes."""
        return not self.windows and not self.freezes

    def without_windows(self) -> "Calendar":
        """Return the calendar for non-disruptive work, which only freezes can block (WIN-2)."""
        return Calendar(freezes=self.freezes)

    def is_open(self, now: float) -> bool:
        """Whether the time is inside a window and outside every freeze."""
        return self.window(now).start <= now and self.freeze(now) is None

    def admits(self, now: float) -> bool:
        """Whether a node may start now: at least `minRemaining` is left before the window ends or a freeze begins."""
        return self.freeze_ahead(now) is None and self.next_window(now) == now

    def freeze_ahead(self, now: float) -> FreezeSpan | None:
        """Return the active freeze, or else one that begins in less than `minRemaining`."""
        near = (each for each in self.freezes if now < each.start < now + self.min_remaining)
        return self.freeze(now) or max(near, key=attrgetter("end"), default=None)

    def freeze(self, now: float) -> FreezeSpan | None:
        """Return the active freeze. If several are active, return the one that ends last."""
        holding = (each for each in self.freezes if each.start <= now < each.end)
        return max(holding, key=attrgetter("end"), default=None)

    def window(self, now: float) -> Span:
        """Return the current window, or else the next one. Freezes are not considered."""
        return next(self._windows_from(now))

    def next_window(self, now: float) -> float:
        """Return the earliest time, at or after `now`, when a window is open and stays open for `minRemaining`.

        Return infinity if there is no such time.
        """
        usable = (each for each in self._windows_from(now) if each.end - max(each.start, now) >= self.min_remaining)
        return next((max(each.start, now) for each in usable), math.inf)

    def next_change(self, now: float) -> float | None:
        """Return when `is_open` changes next, or None if it does not."""
        if self.is_open(now):
            change = min([self.window(now).end, *(each.start for each in self.freezes if each.start > now)])
            return None if change >= _END_OF_TIME else change
        return next_opening([Calendar(self.zone, self.windows, 0, self.freezes)], now)

    def next_boundary(self, now: float) -> float | None:
        """Return the next time at which the calendar's effect on a rollout may change.

        This happens when a window or freeze begins or ends, and when less than `minRemaining` of a window is left.
        """
        window = self.window(now)
        last_call = window.end - self.min_remaining + 1 if self.min_remaining else window.end
        edges = (*window, last_call, *(edge for each in self.freezes for edge in (each.start, each.end)))
        edges += tuple(each.start - self.min_remaining + 1 for each in self.freezes if self.min_remaining)
        return min((edge for edge in edges if now < edge < _END_OF_TIME), default=None)

    def _windows_from(self, now: float) -> Iterator[Span]:
        if not self.windows:
            return iter([Span(-math.inf, math.inf)])
        spans = _spans(self.zone, self.windows, int(now // WEEK))
        first = bisect_right(spans, now, key=attrgetter("end"))
        return (spans[index] for index in range(first, len(spans)))


def next_common_window(calendars: Collection[Calendar], now: float) -> float | None:
    """Return the earliest time, at or after `now`, when the windows of all calendars let a node start.

    Each calendar must then be in a window that stays open for at least its `minRemaining`. Freezes are ignored. Return
    None if there is no such time within `HORIZON`.
    """
    moment = now
    while moment <= now + HORIZON:
        latest = max((each.next_window(moment) for each in calendars), default=moment)
        if latest == moment:
            return moment
        moment = latest
    return None


def next_opening(calendars: Collection[Calendar], now: float) -> float | None:
    """Return the earliest time, at or after `now`, when all calendars let a node start, or None if they never do."""
    moment = next_common_window(calendars, now)
    while moment is not None:
        ends = [freeze.end for each in calendars if (freeze := each.freeze_ahead(moment)) is not None]
        if not ends:
            return moment
        moment = None if max(ends) == math.inf else next_common_window(calendars, max(ends))
    return None


def closed_spans(calendars: Collection[Calendar], start: float, end: float) -> list[Span]:
    """Return the periods between `start` and `end` in which at least one of the calendars does not allow work."""
    closed = []
    for calendar in calendars:
        moment = start
        while moment < end:
            change = min(calendar.next_change(moment) or end, end)
            if not calendar.is_open(moment):
                closed.append(Span(moment, change))
            moment = change
    return merged(closed)


def longest_window(windows: Iterable[Window]) -> float:
    """Return the length in seconds of the longest valid window, capped at a week. Adjacent windows count as one."""
    weekly = set(_weekly(windows))
    days = _CYCLE_DAYS if any(each.weeks for each in weekly) else 14
    starts = ((day.toordinal() * DAY + it.minute * 60, it.length) for it in weekly for day in it.dates(date.min, days))
    spans = merged(Span(start, start + length) for start, length in starts)
    return min(max((each.end - each.start for each in spans), default=0), WEEK)


def read_freezes(freezes: Iterable[Freeze]) -> tuple[FreezeSpan, ...]:
    """Parse the freezes that have a valid start. A freeze with an invalid end never ends."""
    found = []
    for each in freezes:
        start, end = parse_instant(each.from_), parse_instant(each.until or "")
        if start is not None:
            found.append(FreezeSpan(each.name, start, math.inf if end is None or end >= _END_OF_TIME else end))
    return tuple(found)


def merged(spans: Iterable[Span]) -> list[Span]:
    """Sort the spans, and join those that touch or overlap."""
    result: list[Span] = []
    for each in sorted(spans):
        if result and each.start <= result[-1].end:
            result[-1] = Span(result[-1].start, max(result[-1].end, each.end))
        else:
            result.append(each)
    return result


def _weekly(windows: Iterable[Window]) -> tuple[_Weekly, ...]:
    return tuple(
        _Weekly(weekday, int(each.start[:2]) * 60 + int(each.start[3:]), duration_seconds(each.duration), each.weeks)
        for each in windows
        for weekday, day in enumerate(Day)
        if day in each.days or not each.days
    )


@lru_cache(maxsize=256)
def _spans(zone: str, windows: tuple[_Weekly, ...], week: int) -> list[Span]:
    """Expand the windows into actual periods, and merge the periods that touch or overlap.

    The result starts shortly before the week `week` and covers more than `HORIZON`. If the last period is longer than
    `HORIZON`, it is treated as endless.
    """
    first, days = datetime.fromtimestamp(week * WEEK, UTC).date() - timedelta(days=9), 400
    spans = []
    for window in windows:
        for day in window.dates(first, days):
            start = _instant(day, window.minute, time_zone(zone))
            spans.append(Span(start, start + window.length))
    result = merged(spans)
    if result[-1].end - result[-1].start > HORIZON:
        result[-1] = Span(result[-1].start, math.inf)
    return result


def _instant(day: date, minute: int, zone: ZoneInfo) -> float:
    """Convert a local time to a Unix time.

    If a clock change makes the local time occur twice, use the first occurrence. If a clock change skips the local
    time, use the first moment after the change.
    """
    local = datetime(day.year, day.month, day.day, minute // 60, minute % 60, tzinfo=zone)
    first, second = int(local.timestamp()), int(local.replace(fold=1).timestamp())
    if first <= second:
        return first
    after = datetime.fromtimestamp(first, zone).utcoffset()
    gap = range(second, first + 1)
    return gap[bisect_left(gap, True, key=lambda moment: datetime.fromtimestamp(moment, zone).utcoffset() == after)]
