"""Decodes objects one at a time, so that an unreadable object does not affect the others (trap 50)."""

from collections.abc import Callable
from operator import attrgetter
from typing import Any, Generic, TypeVar

import msgspec

from controller_runtime.cache.objects import KubeObject, ObjectMeta
from controller_runtime.watch import nesting

T = TypeVar("T", bound=KubeObject)


class Undecodable(msgspec.Struct, frozen=True):
    """Stands in for an object that could not be decoded into its struct type. Contains its metadata and the error."""

    metadata: ObjectMeta
    error: str = ""


class _OnlyMetadata(msgspec.Struct, frozen=True):
    metadata: ObjectMeta


_LONGEST_ERROR = 512
_METADATA = msgspec.json.Decoder(_OnlyMetadata)


class ObjectDecoder(Generic[T]):
    """Decodes the JSON of one kind of object into its struct type."""

    def __init__(self, type_: type[T]) -> None:
        self._decoder = msgspec.json.Decoder(type_)

    def decode(self, raw: bytes | msgspec.Raw) -> T:
        """Decode one object.

        Raises:
            msgspec.DecodeError: the bytes are not JSON or do not match the type.
        """
        item = self.decode_or_quarantine(raw)
        if isinstance(item, Undecodable):
            raise msgspec.DecodeError(item.error)
        return item

    def decode_or_quarantine(self, raw: bytes | msgspec.Raw) -> T | Undecodable:
        """Decode one object, or return an `Undecodable` with its metadata and the error.

        Raises:
            msgspec.DecodeError: the metadata is unreadable too.
        """
        try:
            return self._decoder.decode(raw)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            return self._quarantined(raw, error)
        except RecursionError as error:
            return self._nested_too_deep(raw, error)

    def _nested_too_deep(self, raw: bytes | msgspec.Raw, error: RecursionError) -> T | Undecodable:
        """Decode an object that is nested too deeply, by dropping the deepest values of its status.

        The object then stays usable, so its controller can fix the status (LIF-1).
        """
        members = dict(nesting.parts(raw))
        if "status" in members:
            members["status"] = nesting.shortened(members["status"])
        shorter = b",".join(msgspec.json.encode(name) + b":" + value for name, value in members.items())
        try:
            return self._decoder.decode(b"{" + shorter + b"}")
        except (msgspec.DecodeError, UnicodeDecodeError) as other:
            return self._quarantined(raw, other)
        except RecursionError:
            return self._quarantined(raw, error)

    @staticmethod
    def _quarantined(raw: bytes | msgspec.Raw, error: Exception) -> Undecodable:
        why = str(error)[:_LONGEST_ERROR]
        try:
            return Undecodable(_METADATA.decode(raw).metadata, why)
        except RecursionError:
            metadata = dict(nesting.parts(raw)).get("metadata", b"null")
            return Undecodable(_METADATA.decode(b'{"metadata":' + nesting.shortened(metadata) + b"}").metadata, why)


def same_but_version(type_: type[T]) -> Callable[[T, T], bool]:
    """Return a function that compares two objects of `type_`, ignoring `metadata.resourceVersion`.

    Only the fields that `type_` declares are compared. For example, if a Node type omits the heartbeat time, two
    versions of a Node that differ only in that time are equal.
    """
    body = _fields(type_, without="metadata")
    metadata = _fields(type(_metadata_of(type_)), without="resource_version")

    def same(each: T, other: T) -> bool:
        return bool(body(each) == body(other) and metadata(each.metadata) == metadata(other.metadata))

    return same


def _fields(type_: type[Any], *, without: str) -> Callable[[Any], object]:
    """Return a function that reads all fields of a struct except the field named `without`.

    The result is used to compare two structs. The fields are read in reverse order, because the status is declared last
    and differs most often.
    """
    names = [field.name for field in reversed(msgspec.structs.fields(type_)) if field.name != without]
    return attrgetter(*names) if names else lambda _: None


def _metadata_of(type_: type[Any]) -> Any:
    for field in msgspec.structs.fields(type_):
        if field.name == "metadata":
            return msgspec.json.decode(b"{}", type=field.type)
    raise TypeError(f"{type_.__name__} has no metadata")
