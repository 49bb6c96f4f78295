"""Stored revisions: each distinct `spec.packages`, with the record of what happened to it (RBK-1, RBK-2)."""

import hashlib
import json
from collections.abc import Iterable, Mapping
from enum import StrEnum
from functools import cached_property
from typing import Any, Final

import msgspec

from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.model.objects import ObjectMeta, owner_uid

KEPT: Final = 10
MAX_BYTES: Final = 1024 * 1024
"""Larger packages get a revision without content, since the operator caches every revision."""
UNREADABLE: Final = (msgspec.DecodeError, UnicodeError, RecursionError)

Packages = Mapping[str, Mapping[str, Any]]


class Outcome(StrEnum):
    """How the latest rollout of a revision stands."""

    IN_PROGRESS = "InProgress"
    HALTED = "Halted"
    COMPLETE = "Complete"
    SUPERSEDED = "Superseded"
    ROLLED_BACK = "RolledBack"


class Action(StrEnum):
    """The kinds of `Occurrence`."""

    HALTED = "Halted"
    APPROVED = "Approved"
    ACCEPTED = "Accepted"
    ROLLBACK = "Rollback"
    CANCELLED = "RollbackCancelled"
    REAPPLIED = "Reapplied"


class Occurrence(msgspec.Struct, frozen=True, omit_defaults=True):
    """Something that a person or the operator did. An occurrence with a `key` is recorded only once."""

    time: str
    action: str
    message: str = ""
    user: str = ""
    key: str = ""
    manager: str = ""
    """The field manager that made the change, if its user is unknown."""


class Record(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel"):
    """The history of one revision, in an annotation of its ControllerRevision."""

    turn: int = 0
    """Orders the revisions by when they were last applied."""
    started: str = ""
    ended: str = ""
    outcome: Outcome = Outcome.IN_PROGRESS
    manager: str = ""
    good: bool = False
    halted: bool = False
    withdrawn: bool = False
    """It has been rolled back in this turn, so a halt starts no further rollback (RBK-7)."""
    events: tuple[Occurrence, ...] = ()
    truncated: bool = False
    completed: bool = False
    """It has been complete on the nodes in this turn, even if it ran nowhere."""
    cause: str = ""
    """The NodeWright's annotation `kubernetes.io/change-cause`, as of the last time that the revision was current."""
    empty: dict[str, tuple[str, ...]] | None = None
    """By package, the fields that are set and have only defaults. The digest omits them. None if unknown."""
    failed: tuple[str, ...] = ()
    """The packages that may have caused its halt (RBK-3)."""
    after: int = 0
    """The number of the revision that it replaced when it was last applied. 0 if there was none, or it is unknown."""


class _Data(msgspec.Struct, rename="camel"):
    packages: dict[str, dict[str, Any]] | None = None
    too_large: bool = False


class Revision(msgspec.Struct, frozen=True, dict=True):
    """A ControllerRevision. `revision` is its number."""

    metadata: ObjectMeta
    revision: int = 0
    data: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def digest(self) -> str:
        """The digest of the packages that it was created for."""
        return self.metadata.name.rpartition("-")[2]

    @cached_property
    def record(self) -> Record:
        """Its history, which is empty if the annotation is damaged."""
        try:
            return msgspec.json.decode(self.metadata.annotations.get(keys.HISTORY, ""), type=Record)
        except UNREADABLE:
            return Record()

    @cached_property
    def problem(self) -> str:
        """Why its packages cannot be used, as the end of a sentence, or ""."""
        data = self._data()
        if data.too_large:
            return f"was too large to store (the limit is {MAX_BYTES // 1024} KiB)"
        is_intact = data.packages is not None and digest_of(data.packages) == self.digest
        return "" if is_intact else f"is damaged (ControllerRevision {self.metadata.key} does not match its digest)"

    def packages(self) -> Packages:
        """Decode its packages. Check `problem` first."""
        return self._data().packages or {}

    def as_applied(self) -> Packages:
        """Return its packages with the fields that have only defaults, such as `driftDetection: {}`."""
        return with_empty(self.packages(), self.record.empty or {})

    def _data(self) -> _Data:
        try:
            return msgspec.json.decode(self.data, type=_Data)
        except UNREADABLE:
            return _Data()


def packages_of(spec: NodeWrightSpec) -> Packages:
    """Return the packages without default values, so that a new default in the CRD does not look like an edit."""
    return {name: _plain(each.model_dump(by_alias=True, exclude_defaults=True)) for name, each in spec.packages.items()}


def empty_fields(spec: NodeWrightSpec) -> dict[str, tuple[str, ...]]:
    """Return the fields that `packages_of` leaves out although they turn something on."""
    watched = ((name, each.drift_detection) for name, each in spec.packages.items() if each.drift_detection)
    return {name: ("driftDetection",) for name, each in watched if not each.model_dump(exclude_defaults=True)}


def with_empty(packages: Packages, empty: Mapping[str, Iterable[str]]) -> Packages:
    """Add the fields of `empty_fields` to the packages."""
    return {name: {**{key: {} for key in empty.get(name, ())}, **each} for name, each in packages.items()}


def digest_of(value: object) -> str:
    """Identify a package, or all packages."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:16]


def owned_by(meta: ObjectMeta, revisions: Iterable[Revision]) -> list[Revision]:
    """Return the revisions of this NodeWright, one for each digest. The one that was applied last comes last."""
    own = [each for each in revisions if belongs_to(meta, each)]
    # A restore may bring back a revision that the operator has meanwhile stored again. The longer history wins.
    own.sort(key=lambda each: (each.record.turn, each.revision, each.record.good, not each.metadata.owner_references))
    kept = {each.digest: each for each in own}
    return [each for each in own if kept[each.digest] is each]


def belongs_to(meta: ObjectMeta, revision: Revision) -> bool:
    """Whether the NodeWright owns the revision, or adopts it because a backup tool restored it without owners."""
    if revision.metadata.owner_references:
        return owner_uid(revision.metadata) == meta.uid
    return revision.metadata.labels.get(keys.LABEL_NAME) == keys.label_value(meta.name)


def last_good(revisions: list[Revision], *, other_than: str) -> Revision | None:
    """Return the default target of a rollback. `revisions` comes from `owned_by`, and `other_than` is a digest."""
    return next((each for each in reversed(revisions) if each.record.good and each.digest != other_than), None)


def _plain(package: dict[str, Any]) -> dict[str, Any]:
    written = {key: value for key, value in package.items() if value != {} or key == "host"}
    return dict(json.loads(json.dumps(written, default=str)))
