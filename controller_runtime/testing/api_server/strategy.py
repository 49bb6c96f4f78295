"""Kind-specific behavior for writes, deletions and selectors.

Kinds without special rules use the base class, `Strategy`. A strategy may modify an object's top-level dict. Nested
values may be shared with the store, so a strategy must copy them before changing them.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from functools import lru_cache

import msgspec

from controller_runtime.testing.api_server.refusals import FieldProblem
from controller_runtime.testing.api_server.values import Object, User

FieldReader = Callable[[Object], str]


class Moment(msgspec.Struct, frozen=True):
    """The time, random generator and user of a write."""

    now: datetime
    rng: random.Random
    user: User

    @property
    def stamp(self) -> str:
        """The time of the write, formatted as a Kubernetes timestamp."""
        return stamp(self.now)


@lru_cache(maxsize=8)
def stamp(moment: datetime) -> str:
    """Format a time as a Kubernetes timestamp: RFC 3339, whole seconds, UTC."""
    return moment.strftime("%Y-%m-%dT%H:%M:%SZ")


def text(*path: str) -> FieldReader:
    """Return a function that reads the value at this path as a string. A missing value reads as ""."""

    def read(item: Object) -> str:
        found: object = item
        for step in path:
            if not isinstance(found, dict):
                return ""
            found = found.get(step)
        if isinstance(found, bool):
            return "true" if found else "false"
        return "" if found is None else str(found)

    return read


def flag(*path: str) -> FieldReader:
    """Return a function that reads the boolean at this path as a string. A missing value reads as "false"."""
    read = text(*path)
    return lambda item: read(item) or "false"


class Strategy:
    """The rules for writing one kind of object. This base class sets no defaults and validates only metadata.

    It can optionally have a status subresource.
    """

    unknown_field = '"{0}" is not a known field selector: only "metadata.name", "metadata.namespace"'
    """The error message for a field that is not selectable."""
    status_keeps_metadata = False
    """Whether a write to the status subresource leaves the metadata unchanged."""

    def __init__(
        self,
        *,
        generation: bool = False,
        status: bool = False,
        selectable: Mapping[str, FieldReader] | None = None,
        unconditional: bool = True,
        creates_on_update: bool = False,
        orphans_by_default: bool = False,
        answers_deleted: bool = False,
    ) -> None:
        self.generation = generation
        """Whether the kind has `metadata.generation`, which counts changes outside metadata and status."""
        self.status = status
        """Whether the kind has a status subresource."""
        self.selectable = {
            "metadata.name": text("metadata", "name"),
            "metadata.namespace": text("metadata", "namespace"),
            **(selectable or {}),
        }
        self.unconditional = unconditional
        """Whether an update without a resourceVersion is accepted."""
        self.creates_on_update = creates_on_update
        """Whether an update of a missing object creates the object."""
        self.orphans_by_default = orphans_by_default
        """Whether a deletion without a propagation policy orphans the dependents."""
        self.answers_deleted = answers_deleted
        """Whether the response to a deletion is the deleted object instead of a `Status`."""

    @property
    def of_apply(self) -> Strategy:
        """Return the `Strategy` to use for an object that is written by server-side apply."""
        return self

    def default(self, item: Object) -> None:
        """Drop the fields that a client may not set on creation, and set defaults.

        In `managedFields`, the client becomes the owner of the defaulted fields.
        """
        if self.status:
            item.pop("status", None)

    def prepare_create(self, item: Object, moment: Moment) -> None:
        """Set the server-generated fields of a new object. These fields get no owner in `managedFields`."""

    def prepare_update(self, item: Object, old: Object, subresource: str) -> None:
        """Prepare an update: set defaults, and restore the fields that a write to this subresource may not change."""
        if subresource == "status":
            for name in old.keys() | item.keys():
                if name in ("metadata", "status", "apiVersion", "kind"):
                    continue
                keep(item, old, name)
            if self.status_keeps_metadata:
                kept = {name: value for name, value in old["metadata"].items() if name != "managedFields"}
                if "managedFields" in item["metadata"]:
                    kept["managedFields"] = item["metadata"]["managedFields"]
                item["metadata"] = kept
        elif self.status and not subresource:
            keep(item, old, "status")

    def validate_create(self, item: Object) -> Sequence[FieldProblem]:
        """Validate a new object."""
        return ()

    def validate_update(self, item: Object, old: Object, subresource: str) -> Sequence[FieldProblem]:
        """Validate an update."""
        return ()

    def complete(self, item: Object) -> None:
        """Add any last fields to a new object, after validation and before the object is stored."""

    def grace_seconds(self, item: Object, asked: int | None) -> int | None:
        """Return the grace period of a deletion; None for kinds without graceful deletion."""
        return None

    def spec_changed(self, item: Object, old: Object) -> bool:
        """Whether a change increases the generation."""
        names = (item.keys() | old.keys()) - {"metadata", "status", "apiVersion", "kind"}
        return any(item.get(name) != old.get(name) for name in names)


def keep(item: Object, old: Object, name: str) -> None:
    """Restore a top-level field from the old object."""
    if name in old:
        item[name] = old[name]
    else:
        item.pop(name, None)


def immutable(path: str, value: object) -> FieldProblem:
    """Report a change to an immutable field."""
    return FieldProblem(path, "FieldValueInvalid", f"Invalid value: {render(value)}: field is immutable")


def render(value: object) -> str:
    """Format a value as Kubernetes does in a validation error."""
    if isinstance(value, str):
        return '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int | float):
        return str(value)

    return msgspec.json.encode(value).decode()
