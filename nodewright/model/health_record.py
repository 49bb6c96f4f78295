"""The failures and batch counts of a revision, which must survive the deletion of nodes (HLT-7a, HLT-9).

It is stored in a ConfigMap that the NodeWright owns.
"""

from typing import Final

import msgspec

from nodewright.api import keys
from nodewright.model.snapshot import CR, Objects

FILE: Final = "record.json"


class FailedNode(msgspec.Struct, frozen=True, gc=False):
    """A node that has failed and not recovered. `number` counts the revision's failures from 1."""

    name: str
    number: int


class Batches(msgspec.Struct, frozen=True, gc=False):
    """The number of a compartment's batches that have changed nodes, and the last one's rollout and batch number."""

    count: int = 0
    last: tuple[int, int] = (0, 0)


class HealthRecord(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """The record of one revision."""

    revision: str
    failed: dict[str, FailedNode] = {}
    """By the Node's UID."""
    failures: int = 0
    """The number of failures so far, including nodes that have recovered or that `resume` dropped."""
    resumed: str = ""
    """The last `resume` that was applied. It drops only the failures of nodes that were gone at that time."""
    batches: dict[str, Batches] = {}
    """By compartment; only with `approveAfter`."""
    halted: bool = False
    approval: int = 0
    """The batch whose approval is pending, or 0."""


def stored_record(cr: CR, objects: Objects) -> HealthRecord | None:
    """The NodeWright's record, of any revision; None if it is absent, unreadable or another object's."""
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
    """The ConfigMap's text."""
    return msgspec.json.encode(record, order="sorted").decode()


def number_for(revision: str, annotation: str | None) -> int:
    """The number in an annotation `<revision>/<number>`; 0 if it is malformed or names another revision."""
    named, _, number = (annotation or "").partition("/")
    return int(number) if named == revision and number.isascii() and number.isdigit() and len(number) < 10 else 0
