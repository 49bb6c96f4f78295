"""Reads the windows and freezes of the generated policies, which are daily and in UTC."""

from collections.abc import Iterable
from datetime import datetime

from controller_runtime.testing.virtual_time import EPOCH
from tests.simulation.combined.judge.record import Spec, seconds

DAY = 86_400


def closed(policies: Iterable[Spec], at: float) -> str:
    """Why no node may be cordoned at that time: `freeze`, `window` or `min-remaining`. Empty if one may."""
    at, found = round(at, 3), set()
    for policy in policies:
        needed = seconds(policy.get("minRemaining", "0s"))
        for freeze in policy.get("freezes", ()):
            start, end = (datetime.fromisoformat(freeze[key]).timestamp() - EPOCH for key in ("from", "until"))
            if start - needed <= at < end:
                found.add("freeze" if start <= at else "min-remaining")
        left = max((_left(window, at) for window in policy.get("windows", ())), default=DAY)
        if left <= needed:
            found.add("window" if left <= 0 else "min-remaining")
    return next((each for each in ("freeze", "window", "min-remaining") if each in found), "")


def _left(window: Spec, at: float) -> float:
    hours, minutes = map(int, window["start"].split(":"))
    return seconds(window["duration"]) - (EPOCH + at - hours * 3600 - minutes * 60) % DAY
