"""Identifies what a Job or pod belongs to, and builds the owner reference of created objects (CON-13, CON-14).

A matching name is not enough: a Job belongs to a node state entry only if its owner, labels and run token also match
(LIF-12a, JOB-9).
"""

from typing import Any, Final

import msgspec

from nodewright.api import keys
from nodewright.model.node_state import Stage
from nodewright.model.objects import Job, ObjectMeta, Pod, nodewright_uid, owner_uid
from nodewright.model.snapshot import CR

CONFIRM_STAGE: Final = "confirm"
"""The value of the stage label on a Job that confirms a host's change (RVT-3)."""


class Claim(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The NodeWright, package, stage and node that a Job or its pod belongs to. Missing strings are empty.

    `package` and `node` are label values; compare them with `package_label` and `node_label`. `owner_uid` is the
    NodeWright's UID for a Job, and the Job's for a pod. `unproven` counts consecutive failures that the package did not
    cause (JOB-6). `marked` means that the outcome is recorded in node state (JOB-3).
    """

    cr: str
    package: str
    stage: Stage
    node: str
    run: str
    node_uid: str
    owner_uid: str
    unproven: int
    interrupt: bool
    marked: bool
    confirms: bool = False
    """The Job confirms a host's change and runs no stage. Its `stage` is then `config` (RVT-3)."""


def package_label(package: str, version: str) -> str:
    """The value of the label `…/package` (CON-14)."""
    return keys.label_value(package, version)


def node_label(node: str) -> str:
    """The value of the label `…/node` (CON-14)."""
    return keys.label_value(node)


def confirmation_name(*, cr: str, package: str, version: str, run: str, node: str) -> str:
    """The name of a Job that confirms a change. Each run has its own, so none waits for a deletion (RVT-3)."""
    return keys.job_name(cr=cr, package=package, version=version, stage=f"{CONFIRM_STAGE}-{run[:6]}", node=node)


def claim_of(claimant: Job | Pod) -> Claim | None:
    """Read what a Job or pod belongs to from its labels and annotations. Return None if a required label is missing."""
    meta: ObjectMeta = claimant.metadata
    labels, annotations = meta.labels, meta.annotations
    cr, node, package = labels.get(keys.LABEL_NAME), labels.get(keys.LABEL_NODE), labels.get(keys.LABEL_PACKAGE)
    stage = _STAGES.get(labels.get(keys.LABEL_STAGE, ""))
    if not cr or not node or not package or stage is None:
        return None
    return Claim(
        cr=cr,
        package=package,
        stage=stage,
        node=node,
        run=annotations.get(keys.RUN, ""),
        node_uid=annotations.get(keys.NODE_UID, ""),
        owner_uid=nodewright_uid(claimant) if isinstance(claimant, Job) else owner_uid(meta),
        unproven=_count(annotations.get(keys.UNPROVEN_FAILURES)),
        interrupt=labels.get(keys.LABEL_INTERRUPT) == "True",
        marked=annotations.get(keys.STATE_RECORDED) == "true",
        confirms=labels[keys.LABEL_STAGE] == CONFIRM_STAGE,
    )


def owner_reference(cr: CR) -> dict[str, Any]:
    """Return the owner reference for every object created for the NodeWright.

    `blockOwnerDeletion` is false, so that a foreground deletion of the NodeWright keeps the objects that are needed to
    uninstall its packages (JOB-1).
    """
    return {
        "apiVersion": keys.API_VERSION,
        "kind": keys.NODEWRIGHT_KIND,
        "name": cr.name,
        "uid": cr.meta.uid,
        "controller": True,
        "blockOwnerDeletion": False,
    }


_STAGES = {stage.value: stage for stage in Stage} | {CONFIRM_STAGE: Stage.CONFIG}
_MAX_COUNT_DIGITS = 9


def _count(text: str | None) -> int:
    return int(text) if text and len(text) <= _MAX_COUNT_DIGITS and text.isascii() and text.isdigit() else 0
