"""Has containerd read its edited configuration before any restart. Without a runtime, no Job can repair the node."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Final

from nodewright.agent.declared.item import Difference, Item, Record
from nodewright.agent.declared.machine import Machine

_FILES: Final = re.compile(r"/etc/containerd/(?!certs\.d/).*\.toml")
_DUMP: Final = ("containerd", "config", "dump")


def checks(items: Iterable[Item]) -> list[Item]:
    """Return the check, if one of the items edits containerd's configuration."""
    labels = sorted({item.label for item in items if _FILES.fullmatch(item.target)})
    return [Configuration(", ".join(labels), "containerd")] if labels else []


@dataclass(frozen=True)
class Configuration(Item):
    """Differs while containerd rejects its configuration. Applying it fails with containerd's error."""

    TYPE = "configuration"

    def skipped(self, machine: Machine) -> str:
        return "" if machine.live else "only the check by containerd, which needs the running system"

    def read(self, machine: Machine) -> Any:
        return True

    def compare(self, machine: Machine, record: Record) -> Difference | None:
        rejected = machine.has("containerd") and machine.ask(*_DUMP).code != 0
        return Difference(self.label, "rejected by containerd", "accepted", needs_interrupt=True) if rejected else None

    def apply(self, machine: Machine, record: Record) -> None:
        machine.run(*_DUMP)

    def restore(self, machine: Machine, record: Record) -> None:
        """Do nothing: the files have their own items."""

    def removal(self, record: Record) -> Difference | None:
        return None
