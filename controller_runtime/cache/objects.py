"""The metadata that every Kubernetes object has, as small frozen structs.

A cached type is a frozen `msgspec.Struct` with camelCase JSON names and a `metadata` field, of type `ObjectMeta` or any
other `Metadata`:

    class Lease(msgspec.Struct, frozen=True, gc=False, rename="camel"):
        metadata: ObjectMeta
        spec: LeaseSpec = LeaseSpec()

Declare only the fields that you read. The decoder skips the rest, such as managedFields, without allocating. Structs
are frozen because all readers share them (trap 38). `gc=False` is safe because JSON has no cycles.
"""

from collections.abc import Mapping
from typing import Protocol

import msgspec


class OwnerReference(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    """A reference to the owner of an object."""

    api_version: str
    kind: str
    name: str
    uid: str
    controller: bool = False


class ObjectMeta(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    """The `metadata` of an object, without managedFields. Times are RFC 3339 strings, as received."""

    name: str = ""
    namespace: str = ""
    uid: str = ""
    resource_version: str = ""
    generation: int = 0
    creation_timestamp: str | None = None
    deletion_timestamp: str | None = None
    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}
    owner_references: tuple[OwnerReference, ...] = ()
    finalizers: tuple[str, ...] = ()

    @property
    def key(self) -> str:
        """The key that identifies the object in a `Store` and in work queues: `name` or `namespace/name`."""
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


class Metadata(Protocol):
    """The metadata fields that caches and controllers read."""

    @property
    def name(self) -> str:
        """The object's name."""

    @property
    def namespace(self) -> str:
        """The namespace; empty for a cluster-scoped object."""

    @property
    def uid(self) -> str:
        """The object's UID."""

    @property
    def resource_version(self) -> str:
        """The resourceVersion at which the object was read."""

    @property
    def deletion_timestamp(self) -> str | None:
        """When deletion was requested, or None."""

    @property
    def labels(self) -> Mapping[str, str]:
        """The object's labels."""

    @property
    def key(self) -> str:
        """The key that identifies the object: `name` if it is cluster-scoped, otherwise `namespace/name`."""


class KubeObject(Protocol):
    """Anything with metadata; in practice a frozen msgspec struct."""

    @property
    def metadata(self) -> Metadata:
        """The metadata that every object has, such as its name, UID and labels."""
