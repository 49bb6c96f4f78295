"""What the ledger stores about an item. This is only data; `item` adds the behaviour."""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass, field
from typing import Any, ClassVar


@dataclass(frozen=True)
class Stored:
    """The identity of an item. The fields are stored on hosts as JSON, so a new field needs a default."""

    TYPE: ClassVar[str]

    label: str = field(compare=False)
    """The entry of the declaration, such as `sysctls[vm.swappiness]`."""
    target: str

    @property
    def key(self) -> str:
        """Identifies the item's record. An edit that keeps the key keeps the original."""
        return f"{self.TYPE} {self.target}"


@dataclass
class Record:
    """What the host remembers about an item."""

    item: Stored
    owners: dict[str, int] = field(default_factory=dict)
    """The packages that want the item, each with the item's position in its declaration."""
    original: Any = None
    """The result of `Item.read` before the first write. None if the item was never written."""
    notes: dict[str, Any] = field(default_factory=dict)


def digest(value: object) -> str:
    """Return a short digest of JSON data."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:16]
