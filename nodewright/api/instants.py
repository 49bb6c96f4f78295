"""Reads RFC 3339 times and IANA time zones."""

import re
from datetime import datetime
from difflib import get_close_matches
from functools import cache
from importlib import resources
from typing import Final
from zoneinfo import ZoneInfo

NOT_AN_INSTANT: Final = "is not an RFC 3339 time; write it like 2027-03-01T00:00:00Z"
_RFC_3339: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)", re.ASCII)
_ABBREVIATIONS: Final = {
    "cest": "Europe/Berlin",
    "eest": "Europe/Athens",
    "west": "Europe/Lisbon",
    "edt": "America/New_York",
    "mdt": "America/Denver",
    "pdt": "America/Los_Angeles",
    "jst": "Asia/Tokyo",
    "kst": "Asia/Seoul",
}
"""Abbreviations with only one meaning. Others, such as IST and CST, stand for zones that are hours apart."""


def parse_instant(text: str) -> float | None:
    """Return seconds since the epoch, or None if the text is not an RFC 3339 time."""
    try:
        return datetime.fromisoformat(text.upper()).timestamp() if _RFC_3339.fullmatch(text.upper()) else None
    except ValueError:
        return None


@cache
def zone_names() -> frozenset[str]:
    """Return the names of all time zones."""
    return frozenset(resources.files("tzdata").joinpath("zones").read_text(encoding="utf-8").split())


def intended_zone(text: str) -> str | None:
    """Return the zone that a wrong name clearly stands for, or None. A zone with a similar name may be hours away."""
    written = text[:64].strip().lower().replace(" ", "_")
    zones = {name.lower(): name for name in zone_names()}
    if found := zones.get(written) or _ABBREVIATIONS.get(written):
        return found
    if not re.fullmatch(r"[a-z_/]{4,}", written):  # such as an offset, whose sign the Etc zones invert
        return None
    close = [name for name in zones if name.endswith(f"/{written}")]
    if not close and "/" in written:
        close = get_close_matches(written, zones, cutoff=0.92)
    return zones[close[0]] if len(close) == 1 else None


@cache
def time_zone(name: str) -> ZoneInfo:
    """Load one of `zone_names` from the tzdata package, so that the result does not depend on the host."""
    with resources.files("tzdata").joinpath(f"zoneinfo/{name}").open("rb") as file:
        return ZoneInfo.from_file(file, key=name)
