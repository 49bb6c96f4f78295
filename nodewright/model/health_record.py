"""Records the failed nodes and batch counts of a revision (HLT-7a, HLT-9).

The record must survive the deletion of nodes, so it is stored in a ConfigMap that the NodeWright owns.
"""

from typing import Final

import msgspec

from nodewright.api import keys
from nodewright.model.snapshot import CR, Objects

FILE: Final = "record.json"


class FailedNode(msgspec.Struct, frozen=True, gc=False):
    """A node that has failed and not recovered. `number` is 1 for the revision's first failure, 2 for the next, etc."""

    name: str
    number: int


class Batches(msgspec.Struct, frozen=True, gc=False):
    """Counts a compartment's batches that changed nodes. `last` is the rollout and batch number of the latest one."""

    count: int = 0
    last: tuple[int, int] = (0, 0)


class HealthRecord(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """The failed nodes, batch counts and pending approval of one revision."""

    revision: str
    failed: dict[str, FailedNode] = {}
    """The nodes that have failed and not recovered, by Node UID."""
    failures: int = 0
    """The number of failures so far, including those of nodes that have recovered or that `resume` cleared."""
    resumed: str = ""
    """The last `resume` that was applied. A resume clears only the failures of nodes that no longer existed then."""
    batches: dict[str, Batches] = {}
    """The batch counts, by compartment. They are recorded only if `approveAfter` is set."""
    halted: bool = False
    approval: int = 0
    """The batch whose approval is pending, or 0."""


def stored_record(cr: CR, objects: Objects) -> HealthRecord | None:
    """Return the NodeWright's stored record, whichever revision it describes.

    Return None if the ConfigMap is absent, unreadable or owned by another object.
    """
    configmap = objects.configmap(keys.health_configmap_name(cr.name))
    if configmap is None or any(owner.uid != cr.meta.uid for owner in configmap.metadata.owner_references):
        return None
    return parse(configmap.data.get(FILE, ""))


def parse(text: str) -> HealthRecord | None:
    """The record in a ConfigMap's text; None if it is unreadable."""
    try:
        return msgspec.json.decode(text, type=HealthRecord)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None


def dump(record: HealthRecord) -> str:
    """Encode the record as the text that the ConfigMap stores."""
    return msgspec.json.encode(record, order="sorted").decode()


def number_for(revision: str, annotation: str | None) -> int:
    """The number in an annotation `<revision>/<number>`; 0 if it is malformed or names another revision."""
    named, _, number = (annotation or "").partition("/")
    return int(number) if named == revision and number.isascii() and number.isdigit() and len(number) < 10 else 0
