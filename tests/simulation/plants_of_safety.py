"""Planted bugs that let a bad package leave its budget, or make `complete` untrue.

`plants` lists them with the others.
"""

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any, Final
from unittest import mock

import msgspec

from nodewright.engine.node import evaluation, version_changes
from nodewright.engine.rollout import cohorts
from nodewright.model.node_state import Entry, Stage


def _failed_frees_place() -> AbstractContextManager[object]:
    """SAF-1: a node that is out of service keeps its place in the budget."""
    return mock.patch.object(cohorts, "is_out_of_service", return_value=False)


def _reboot_unconfirmed() -> AbstractContextManager[object]:
    """SAF-5: a reboot is over when the node is back, not when its Job has succeeded."""
    return mock.patch.object(evaluation, "follow_reboots", lambda settings, node, entries, jobs, **_: jobs)


def _upgrade_without_apply() -> AbstractContextManager[object]:
    """SAF-6: where no `apply` has succeeded, a higher version runs `apply` first."""
    next_version = version_changes._next_version

    def hasty(*arguments: Any) -> Entry:
        entry = next_version(*arguments)
        stage = Stage.UPGRADE if entry.upgrade_pending else entry.stage
        return msgspec.structs.replace(entry, stage=stage, upgrade_pending=False)

    return mock.patch.object(version_changes, "_next_version", hasty)


PLANTS_OF_SAFETY: Final[dict[str, Callable[[], AbstractContextManager[object]]]] = {
    "failed-frees-place": _failed_frees_place,
    "reboot-unconfirmed": _reboot_unconfirmed,
    "upgrade-without-apply": _upgrade_without_apply,
}
