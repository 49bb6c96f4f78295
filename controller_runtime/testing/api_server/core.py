"""The server state that all request handlers share, and the JSON encoding of stored objects."""

from __future__ import annotations

import random
import uuid
from collections.abc import Callable
from typing import Protocol

import msgspec

from controller_runtime.clock import Clock
from controller_runtime.testing.api_server.refusals import not_found
from controller_runtime.testing.api_server.registry import Registry, ResourceType
from controller_runtime.testing.api_server.routes import Route
from controller_runtime.testing.api_server.store import Store, Stored
from controller_runtime.testing.api_server.strategy import Moment
from controller_runtime.testing.api_server.values import Object, User

_ALPHANUMERIC = "bcdfghjklmnpqrstvwxz2456789"
_LONGEST_GENERATED = 63


class Reviewer(Protocol):
    """The interface for calling the admission webhooks of one request. `webhooks.Reviews` implements it."""

    def mutated(self, route: Route, item: Object, old: Stored | None, *, dry: bool) -> Object:
        """Return the object as changed by the mutating webhooks."""

    def validate(self, route: Route, item: Object | None, old: Stored | None, *, dry: bool) -> None:
        """Call the validating webhooks."""


class Core:
    """The state of one server."""

    def __init__(
        self, *, clock: Clock, rng: random.Random, window: int, managed_fields: bool, allows: Callable[[Object], bool]
    ) -> None:
        self.clock = clock
        self.rng = rng
        self.registry = Registry()
        self.store = Store(window=window)
        self.managed_fields = managed_fields
        self.reviews: Reviewer | None = None
        """The webhook reviews of the current request. If None, no webhook is called."""
        self.allows = allows
        """The function that decides whether a SubjectAccessReview is allowed, given the review's spec."""

    def moment(self, user: User) -> Moment:
        """Return the context for a write by this user: the current time, the random generator and the user."""
        return Moment(self.clock.now(), self.rng, user)

    def new_uid(self) -> str:
        """Return a new UUID. It comes from the server's random generator, so the same seed gives the same UUIDs."""
        return str(uuid.UUID(int=self.rng.getrandbits(128), version=4))

    def generated_name(self, prefix: str) -> str:
        """Return `prefix` followed by five random characters."""
        return prefix[: _LONGEST_GENERATED - 5] + "".join(self.rng.choice(_ALPHANUMERIC) for _ in range(5))

    def find(self, kind: ResourceType, key: str) -> Stored | None:
        """Return the object, or None if it does not exist."""
        return self.store.shelf(kind.shelf).objects.get(key)

    def require(self, route: Route) -> Stored:
        """Return the object that the path names.

        Raises:
            RefusalError: 404.
        """
        stored = self.find(route.kind, route.key)
        if stored is None:
            raise not_found(route.kind.group, route.kind.plural, route.name)
        return stored

    def namespace_objects(self, kind: ResourceType, namespace: str) -> list[Stored]:
        """All objects of a kind in one namespace."""
        prefix = f"{namespace}/"
        shelf = self.store.shelf(kind.shelf)
        return [shelf.objects[key] for key in shelf.sorted_keys() if key.startswith(prefix)]


def served(kind: ResourceType, fields: Object) -> Object:
    """Convert a stored object to the API version of `kind`."""
    return {"kind": kind.kind, "apiVersion": kind.resource.api_version, **kind.to_served(fields)}


def encoded(kind: ResourceType, stored: Stored) -> bytes:
    """Convert a stored object to the API version of `kind`, and encode it as JSON."""
    if kind.resource.group == "events.k8s.io":
        return msgspec.json.encode(served(kind, stored.fields))
    return kind.json_head + memoryview(stored.json)[1:]


def encoded_item(kind: ResourceType, stored: Stored) -> bytes:
    """Encode a stored object as an item of a list. Only custom resources include `kind` and `apiVersion`."""
    if kind.custom is not None:
        return encoded(kind, stored)
    if kind.resource.group == "events.k8s.io":
        return msgspec.json.encode(kind.to_served(stored.fields))
    return stored.json
