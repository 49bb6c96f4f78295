"""Adds results and repairs to a finding, and gives up on items whose repair does not last (INS-6, INS-9)."""

from typing import Final

from msgspec.structs import replace

from nodewright.model.inspection import REBOOT_ITEM, Finding, Report, Result

MOST_REPAIRS: Final = 3
"""An item that was repaired this often, within as many intervals, is only reported."""
_MOST_KEPT: Final = 60


def with_report(finding: Finding, report: Report, now: int, interval: int) -> Finding:
    """Return the finding of a complete package after an inspection."""
    repairs = tuple(each for each in finding.repairs if now - each[1] <= (MOST_REPAIRS + 1) * interval)
    finding = replace(finding, report=report, repairs=repairs)
    if report.result is Result.UNKNOWN:
        return finding
    differing = {each.item for each in report.changes if not each.source}
    failed = {item for item in differing if item in finding.verify or _keeps_drifting(finding, item, interval)}
    failed.update(item for item in finding.failed if item in differing or report.more)
    return replace(finding, verify=(), failed=tuple(sorted(failed))[:_MOST_KEPT])


def with_repair_begun(finding: Finding, now: int) -> Finding:
    """Return the finding of a package whose repair is admitted."""
    items = finding.repairable
    repairs = (*finding.repairs, *((item, now) for item in items))
    return replace(finding, verify=tuple(items), repairs=repairs[-_MOST_KEPT:])


def _keeps_drifting(finding: Finding, item: str, interval: int) -> bool:
    times = [time for name, time in finding.repairs if name == item != REBOOT_ITEM][-MOST_REPAIRS:]
    return len(times) == MOST_REPAIRS and times[-1] - times[0] <= MOST_REPAIRS * interval
