"""The calendar of a MaintenancePolicy, and its admission rules."""

import math
from calendar import monthcalendar
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from nodewright.api.calendar import Calendar, closed_spans, next_common_window, next_opening
from nodewright.api.maintenance_validation import check_maintenance_policy, maintenance_warnings
from nodewright.model.maintenance import read_maintenance


def at(text: str) -> float:
    return datetime.fromisoformat(text if "+" in text else f"{text}Z").timestamp()


def window(start: str, duration: str, *days: str) -> dict:
    return {"start": start, "duration": duration, "days": list(days)}


def calendar(*windows: dict, **spec) -> Calendar:
    policy = read_maintenance("p", {"windows": list(windows), **spec})
    assert not policy.faults
    return policy.calendar


# 6 March 2027 is a Saturday. Berlin's clocks skip 02:00 to 03:00 on 28 March and repeat that hour on 31 October.
WINDOWS = {
    "across midnight": ("UTC", [window("22:00", "6h", "Sat")], "2027-03-06T22:00", "2027-03-07T04:00"),
    "from midnight": ("UTC", [window("00:00", "1m", "Mon")], "2027-03-08T00:00", "2027-03-08T00:01"),
    "until midnight": ("UTC", [window("23:00", "1h", "Sun")], "2027-03-07T23:00", "2027-03-08T00:00"),
    "the day is local": ("Pacific/Auckland", [window("01:00", "1h", "Sat")], "2027-03-05T12:00", "2027-03-05T13:00"),
    "a quarter of an hour": ("Asia/Kathmandu", [window("00:00", "1h")], "2027-03-05T18:15", "2027-03-05T19:15"),
    "touching": (
        "UTC", [window("22:00", "2h", "Sun"), window("00:00", "3h", "Mon")], "2027-03-07T22:00", "2027-03-08T03:00"
    ),
    "nested": ("UTC", [window("10:00", "8h"), window("11:00", "1h")], "2027-03-07T10:00", "2027-03-07T18:00"),
    "skipped start": ("Europe/Berlin", [window("02:30", "1h")], "2027-03-28T01:00", "2027-03-28T02:00"),
    "skipped midnight": ("America/Santiago", [window("00:00", "1h")], "2027-09-05T04:00", "2027-09-05T05:00"),
    "skipped half hour": ("Australia/Lord_Howe", [window("02:10", "1h")], "2027-10-02T15:30", "2027-10-02T16:30"),
    "across the gap": ("Europe/Berlin", [window("22:00", "6h", "Sat")], "2027-03-27T21:00", "2027-03-28T03:00"),
    "after the gap": ("Europe/Berlin", [window("22:00", "6h", "Sun")], "2027-03-28T20:00", "2027-03-29T02:00"),
    "repeated start": ("Europe/Berlin", [window("02:30", "20m")], "2027-10-31T00:30", "2027-10-31T00:50"),
    "across the repeat": ("Europe/Berlin", [window("22:00", "6h", "Sat")], "2027-10-30T20:00", "2027-10-31T02:00"),
}  # fmt: skip


@pytest.mark.parametrize("case", WINDOWS)
def test_a_window_includes_its_start_and_excludes_its_end(case: str) -> None:
    """WIN-1, WIN-7."""
    zone, windows, start, end = WINDOWS[case]
    found, start, end = calendar(*windows, timeZone=zone), at(start), at(end)
    assert [found.is_open(each) for each in (start - 1, start, end - 1, end)] == [False, True, True, False]
    assert (found.next_change(start - 3600), found.next_change(start)) == (start, end)
    assert found.next_change(end) > end + 12 * 3600


@pytest.mark.parametrize("windows", [[], [window("00:00", "24h")], [window("05:00", "168h", "Wed")]])
def test_a_policy_that_never_closes_has_no_next_change(windows: list) -> None:
    """WIN-1, WIN-7."""
    found, now = calendar(*windows, minRemaining="100h"), at("2027-03-06T12:00")
    assert found.admits(now)
    assert (found.next_change(now), found.next_boundary(now)) == (None, None)


def test_min_remaining_ends_admissions_before_the_window() -> None:
    """WIN-1: windows that touch count as one, and one that is too short is skipped."""
    found = calendar(window("10:00", "1h"), window("11:00", "1h"), window("20:00", "30m"), minRemaining="90m")
    last = at("2027-03-06T10:30")
    assert (found.admits(last), found.admits(last + 1), found.is_open(last + 1)) == (True, False, True)
    assert next_opening([found], last + 1) == at("2027-03-07T10:00")


def test_the_next_opening_is_common_to_all_policies_and_outside_their_freezes() -> None:
    """WIN-1, WIN-8."""
    now, weekends = at("2027-03-01T12:00"), calendar(window("00:00", "48h", "Sat"))
    nights = calendar(window("22:00", "4h"), timeZone="Europe/Berlin")
    assert next_opening([weekends, nights], now) == at("2027-03-06T00:00")
    assert next_common_window([weekends, calendar(window("09:00", "8h", "Wed"))], now) is None
    for until, opening in (
        ("2027-03-06T05:00:00+01:00", at("2027-03-06T04:00")),
        ("2030-01-01T00:00:00Z", at("2030-01-05T00:00")),
        ("9999-12-31T23:59:59-12:00", None),
        (None, None),
    ):
        frozen = calendar(freezes=[{"name": "f", "from": "2027-03-02T00:00:00Z", "until": until}])
        assert next_opening([weekends, frozen], now) == opening


def test_closed_spans_join_windows_and_freezes() -> None:
    """WIN-11."""
    freeze = {"name": "f", "from": "2027-03-06T12:00:00Z", "until": "2027-03-06T13:00:00Z"}
    found = [calendar(window("00:00", "48h", "Sat")), calendar(freezes=[freeze])]
    edges = ["03-01T00:00", "03-06T00:00", "03-06T12:00", "03-06T13:00", "03-08T00:00", "03-09T00:00"]
    times = [at(f"2027-{each}") for each in edges]
    assert closed_spans(found, times[0], times[-1]) == list(zip(times[::2], times[1::2], strict=True))


def monthly(*weeks, day="Sat", start="22:00", duration="8h"):
    return window(start, duration, day) | {"weeks": list(weeks)}


@pytest.mark.parametrize("zone", ["Pacific/Auckland", "America/Los_Angeles"])
@pytest.mark.parametrize("weeks", [[1], [2, 4], [3], [5], [-1], [4, 5, -1]], ids=str)
def test_a_monthly_window_opens_on_those_occurrences_of_its_local_day(weeks, zone):
    """WIN-1. February 2028 has five Tuesdays."""
    found, now = calendar(monthly(*weeks, day="Tue"), timeZone=zone), at("2028-01-01T00:00")
    for month in range(1, 13):
        tuesdays = [week[1] for week in monthcalendar(2028, month) if week[1]]
        for day in sorted({tuesdays[week - (week > 0)] for week in weeks if week <= len(tuesdays)}):
            start = datetime(2028, month, day, 22, tzinfo=ZoneInfo(zone)).timestamp()
            assert (next_opening([found], now), found.next_change(start)) == (start, start + 8 * 3600)
            now = start + 8 * 3600


@pytest.mark.parametrize(("saturday", "sunday", "touch"), [(1, 1, True), (1, 2, True), (-1, 1, True), (1, 3, False)])
def test_monthly_windows_count_as_one_for_min_remaining_only_if_they_ever_touch(saturday, sunday, touch):
    """WIN-10."""
    windows = [monthly(saturday, duration="2h"), monthly(sunday, day="Sun", start="00:00", duration="2h")]
    assert bool(check_maintenance_policy({"spec": {"windows": windows, "minRemaining": "3h"}})) != touch


@pytest.mark.parametrize(("weeks", "warns"), [([], True), ([5], True), ([1, 5], False), ([-1], False)])
def test_weeks_that_mean_always_or_rarely_get_a_warning(weeks, warns):
    """WIN-10."""
    spec = read_maintenance("p", {"windows": [monthly(*weeks)]}).spec
    assert [each.path for each in maintenance_warnings(spec)] == ["spec.windows[0].weeks"] * warns


NOON = "2027-03-01T12:00:00Z"


@pytest.mark.parametrize(
    ("spec", "path"),
    [
        ({"timeZone": "Europe/Berlim"}, "timeZone"),
        ({"timeZone": "../zones"}, "timeZone"),
        ({"timeZone": ""}, "timeZone"),
        ({"windows": [window("22:00", "1h", "Saturday")]}, "windows[0].days[0]"),
        *(({"windows": [monthly(1, week)]}, "windows[0].weeks[1]") for week in (0, 6, -2, "last", True, 1.5)),
        ({"windows": [window("24:00", "1h")]}, "windows[0].start"),
        ({"windows": [window("9:00", "1h")]}, "windows[0].start"),
        ({"windows": [{"duration": "1h"}]}, "windows[0].start"),
        ({"windows": [{"start": "09:00"}]}, "windows[0].duration"),
        ({"windows": [window("09:00", "59s")]}, "windows[0].duration"),
        ({"windows": [window("09:00", "168h1m")]}, "windows[0].duration"),
        ({"windows": [window("09:00", "2d")]}, "windows[0].duration"),
        ({"windows": [window("09:00", "1h")], "minRemaining": "1h"}, "minRemaining"),
        ({"minRemaining": "-1m"}, "minRemaining"),
        ({"freezes": [{"name": "f", "from": "2027-03-01"}]}, "freezes[0].from"),
        ({"freezes": [{"name": "f", "from": "2027-02-30T00:00:00Z"}]}, "freezes[0].from"),
        ({"freezes": [{"from": NOON}]}, "freezes[0].name"),
        ({"freezes": [{"name": "f", "from": NOON, "until": NOON}]}, "freezes[0].until"),
        ({"freezes": [{"name": "f", "from": NOON, "until": "soon"}]}, "freezes[0].until"),
        ({"maxUnavailable": {}}, "maxUnavailable"),
        ({"maxUnavailable": {"count": 1, "percent": 1}}, "maxUnavailable"),
        ({"maxUnavailable": {"count": -1}}, "maxUnavailable.count"),
        ({"topology": {"key": "a b"}}, "topology.key"),
        ({"topology": {"key": "rack", "maxDomains": 0}}, "topology.maxDomains"),
        ({"nodeSelector": {"matchLabels": {"a b": "c"}}}, "nodeSelector.matchLabels"),
    ],
)
def test_an_invalid_policy_has_one_error_at_its_field(spec: dict, path: str) -> None:
    """BUD-15, WIN-10."""
    assert [fault.path for fault in check_maintenance_policy({"spec": spec})] == [f"spec.{path}"]
    assert read_maintenance("p", spec).spec is None


def test_an_invalid_policy_keeps_its_selector_and_its_freezes_where_they_can_be_read() -> None:
    """BUD-13."""
    spec = {"timeZone": "Mars", "nodeSelector": {"matchLabels": {"a": "b"}}, "freezes": [{"name": "f", "from": NOON}]}
    policy = read_maintenance("p", spec)
    assert (policy.selects({"a": "b"}), policy.selects({})) == (True, False)
    assert policy.calendar.freeze(at("2028-01-01T00:00")).end == math.inf
    assert read_maintenance("p", {"nodeSelector": {"matchLabels": {"a": "b", "c": 1}}}).selects({})
