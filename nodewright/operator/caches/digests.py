"""Caches a digest of each ConfigMap value instead of the value itself.

This lets the operator detect changes in thousands of node metadata ConfigMaps with little memory (CON-16).

The `data` of a `DigestedConfigMap` has the original keys, and compares equal to a plain map with the original values.
So `workloads.configmaps.differs` needs no special case for digests.
"""

import hashlib
from collections.abc import Mapping

import msgspec

from nodewright.model.objects import ConfigMap
from nodewright.model.texts import shared

_DIGEST_BYTES = 12


class Digests(dict[str, str]):
    """Maps each key to the digest of its value. It compares equal to a plain map that has the original values."""

    __slots__ = ()

    def __eq__(self, other: object) -> bool:
        if isinstance(other, Digests):
            return dict.__eq__(self, other)
        if not isinstance(other, Mapping) or len(other) != len(self):
            return False
        return all(self.get(key) == digest(text) for key, text in other.items())

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = None


def digest(text: str) -> str:
    """Return a short digest of `text`, decoded as latin-1 so that each character takes one byte."""
    return hashlib.blake2b(text.encode("utf-8", "surrogatepass"), digest_size=_DIGEST_BYTES).digest().decode("latin-1")


class DigestedConfigMap(ConfigMap, frozen=True, rename="camel"):
    """A ConfigMap whose values are replaced by digests when it is decoded."""

    def __post_init__(self) -> None:
        if not isinstance(self.data, Digests):
            kept = Digests({key: shared(digest(text)) for key, text in self.data.items()})
            msgspec.structs.force_setattr(self, "data", kept)
            self.metadata.share_texts()
