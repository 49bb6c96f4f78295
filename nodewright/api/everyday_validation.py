"""The admission rules of reboots, OS updates and recurring scripts (DAY-1 to DAY-3)."""

import re
from collections.abc import Iterator
from fnmatch import fnmatchcase

from nodewright.api.host import Host
from nodewright.api.inspection import DriftMode
from nodewright.api.instants import parse_instant
from nodewright.api.nodewright import InterruptType, NodeWrightSpec, Package
from nodewright.api.shape import Fault, child, entry

_REPAIR = "set driftDetection with mode: Repair"


def everyday_faults(package: Package, host: Host, path: str) -> Iterator[Fault]:
    """Yield the fields that lack their reboot."""
    for name, value in _reboots(host).items() if not _has_reboot(package) else ():
        message = "needs a reboot; add interrupt: {type: reboot} to the package"
        yield Fault(child(path, "host", name), value, message, reads=(child(path, "interrupt"),))


def everyday_warnings(package: Package, host: Host, path: str) -> Iterator[Fault]:
    """Yield what would happen less or more often than the user probably expects."""
    where = child(path, "host")
    if not host.declaration and _has_reboot(package) and not package.uninstall.apply:
        message = "is empty, so nodes that join later reboot too, and applying it again reboots none"
        yield Fault(where, None, f"{message}; for one reboot, use bootedAfter or kubectl nodewright reboot")
    for name, value in _reboots(host).items() if _has_reboot(package) and not package.interrupts_if_needed else ():
        yield Fault(
            child(where, name), value, "still reboots every node, also a new one; set interruptPolicy: IfNeeded"
        )
    if package.drift_detection is None:
        repeated = [child(where, "scripts", at, "recurring") for at, each in enumerate(host.scripts) if each.recurring]
        for field in [child(where, "maxUptime")] * bool(host.max_uptime) + repeated:
            yield Fault(field, None, f"has no effect after the rollout; {_REPAIR}")
    yield from _update_warnings(package, host, where)
    yield from _near_misses(package, host, child(where, "osUpdates"))


def future_warnings(spec: NodeWrightSpec, now: float) -> Iterator[Fault]:
    """Yield each `bootedAfter` that no inspection will act on when its time has come."""
    for name, package in spec.packages.items():
        text, drift = package.host and package.host.booted_after, package.drift_detection
        if text and (parse_instant(text) or 0) > now + 60 and not (drift and drift.mode is DriftMode.REPAIR):
            message = f"is in the future, and nothing reboots the nodes then; {_REPAIR}"
            yield Fault(child(entry("spec.packages", name), "host", "bootedAfter"), text, message)


def _update_warnings(package: Package, host: Host, path: str) -> Iterator[Fault]:
    for index, each in enumerate(host.os_packages):
        if (each.version or "").lower() in ("latest", "newest"):
            message = "is no version that apt or dnf knows; remove it, and keep packages up to date with osUpdates"
            yield Fault(child(path, "osPackages", index, "version"), each.version, message)
    if host.os_updates is not None and package.interrupt is None:
        message = "installs beside workloads, and a new kernel never starts; add interrupt: {type: reboot}"
        yield Fault(child(path, "osUpdates"), None, message)
    elif host.os_updates is not None and host.os_updates.live and not package.interrupts_if_needed:
        yield Fault(child(path, "osUpdates", "live"), None, "has no effect; set interruptPolicy: IfNeeded")


def _near_misses(package: Package, host: Host, path: str) -> Iterator[Fault]:
    updates = host.os_updates
    if updates is None:
        return
    if package.drift_detection is None:
        yield Fault(path, None, f"installs updates only once; {_REPAIR}")
    elif package.drift_detection.mode is not DriftMode.REPAIR:
        yield Fault(path, None, f"installs updates once, and only reports later ones; {_REPAIR}")
    if package.interrupt is not None and not package.interrupts_if_needed:
        yield Fault(path, None, "also drains nodes that have no updates; set interruptPolicy: IfNeeded")
    if package.interrupt is not None and not _has_reboot(package):
        yield Fault(path, None, "never starts a new kernel without a reboot; set interrupt: {type: reboot}")
    for field, patterns in (("exclude", updates.exclude), ("include", updates.include)):
        for index, pattern in enumerate(patterns):
            where, meant = child(path, field, index), re.sub(r"(?<!\d)\.[*+]", "*", pattern)  # python3.* is a glob
            if meant != pattern:
                yield Fault(
                    where, pattern, f"is not a regular expression, so its dot is literal; did you mean {meant}?"
                )
            elif field == "exclude" and pattern == "*":
                yield Fault(where, pattern, "leaves out every update, also those in include; name the packages")
            elif field == "include" and any(fnmatchcase(pattern, each) for each in updates.exclude):
                yield Fault(where, pattern, "has no effect, because exclude matches it too; remove one of them")


def _reboots(host: Host) -> dict[str, str]:
    return {
        name: value for name, value in (("bootedAfter", host.booted_after), ("maxUptime", host.max_uptime)) if value
    }


def _has_reboot(package: Package) -> bool:
    return package.interrupt is not None and package.interrupt.type is InterruptType.REBOOT
