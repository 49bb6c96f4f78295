"""Decides whether a package is in force on a node. Every view of the plugin asks here, so that they agree (DAY-4)."""

from collections.abc import Sequence
from enum import StrEnum

from nodewright.api.nodewright import Package
from nodewright.engine.node.config_changes import is_of_other_config
from nodewright.engine.node.install_lane import is_complete
from nodewright.engine.node.owed import next_stage
from nodewright.model.inspection import Finding, Result
from nodewright.model.node_state import Entry, Stage, State
from nodewright.workloads.configmaps import config_digest
from nodewright.workloads.identity import cached_per_object


class Gap(StrEnum):
    """Why a package is not known to be in force."""

    FAILED = "Failed"
    REVERTED = "Reverted"
    DRIFTED = "Drifted"
    UNKNOWN = "Unknown"
    IGNORED = "Ignored"
    IN_PROGRESS = "InProgress"
    PENDING = "Pending"
    ROLLED_BACK = "RolledBack"
    WITHHELD = "Withheld"


def gap_of(package: Package, entries: Sequence[Entry], finding: Finding | None) -> Gap | None:
    """Return None if the node has the wanted version and configuration, or has uninstalled the package as requested.

    `entries` are the package's own, without markers (CHG-6).
    """
    current = current_entry(package, entries)
    if current is None:
        return None if wanted_version(package) is None and not entries else Gap.PENDING
    if current.state is State.ERRORING:
        return Gap.REVERTED if current.is_reverted else Gap.FAILED
    if not is_complete(current, package):
        if current.is_repair:
            return Gap.DRIFTED
        return Gap.IN_PROGRESS if current.run and current.before_config is None else Gap.PENDING
    if wanted_version(package) is None or is_of_other_config(current, _digest(package)):
        return Gap.PENDING
    result = finding.report.result if finding and finding.report and package.drift_detection else Result.SAME
    return {Result.DIFFERS: Gap.DRIFTED, Result.UNKNOWN: Gap.UNKNOWN}.get(result)


def current_entry(package: Package, entries: Sequence[Entry]) -> Entry | None:
    """Return the entry of an uninstall, or else that of the wanted version."""
    found = (each for each in entries if each.stage.is_uninstall or each.version == package.version)
    return max(found, key=lambda each: each.stage.is_uninstall, default=None)


def wanted_version(package: Package) -> str | None:
    """Return the package's version, or None if it is to be uninstalled."""
    return None if package.uninstall.enabled and package.uninstall.apply else package.version


def installed_version(entries: Sequence[Entry], package: Package | None) -> str | None:
    """Return the version that was written to the host last, whether or not it is in force."""
    is_host, wanted = (package.host is not None, package.version) if package else (False, None)
    written = [each for each in entries if _is_written(each, is_host=is_host)]
    return max(written, key=lambda each: (each.generation, each.version == wanted)).version if written else None


def stage_text(entry: Entry) -> str:
    """Return the stage that runs or that the entry waits for, or "" if none is left."""
    if entry.state is not State.COMPLETE and entry.run:
        return entry.stage.value
    stage = entry.stage if entry.state is not State.COMPLETE else next_stage(entry)
    return f"waiting for {stage or Stage.INTERRUPT}" if stage or entry.interrupt_pending else ""


def _is_written(entry: Entry, *, is_host: bool) -> bool:
    """An image package is written by `apply` or `upgrade`, and a host package by `config` (HST-2)."""
    if entry.repair_except is not None or (is_host and entry.config_keys):
        return True
    if entry.stage in (Stage.APPLY, Stage.UPGRADE):
        return not is_host and entry.state is State.COMPLETE
    return not entry.is_reverted and not (is_host and entry.stage is Stage.CONFIG and entry.state is not State.COMPLETE)


@cached_per_object
def _digest(package: Package) -> str:
    return config_digest(package.config_map)
