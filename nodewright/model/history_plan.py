"""The part of a plan that stores revisions, and starts or ends a rollback (RBK)."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from nodewright.model.revisions import Record, Revision
from nodewright.model.write_key import WriteKey

REVISIONS: Final = WriteKey("ControllerRevision", "history")
REQUEST: Final = WriteKey("NodeWright", "rollback")


@dataclass(frozen=True, slots=True)
class HistoryPlan:
    """The writes. No node waits for them."""

    updates: tuple[tuple[Revision, Record], ...] = ()
    create: bytes = b""
    """The body of a new ControllerRevision."""
    deletes: tuple[Revision, ...] = ()
    annotations: Mapping[str, str | None] = field(default_factory=dict)
    """Changes to the NodeWright's annotations."""
    owner: Mapping[str, object] = field(default_factory=dict)
    """The owner reference for the revisions in `updates` that have none (OTH-4)."""
