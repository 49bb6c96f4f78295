"""The kind `rebootWhenRequired` (INS-9). It has nothing to apply or restore: the package's reboot does the work."""

from __future__ import annotations

from typing import Final

from nodewright.agent.declared.item import Difference
from nodewright.agent.declared.machine import Machine
from nodewright.agent.report import REBOOT_ITEM

_FILES: Final = ("/run/reboot-required", "/var/run/reboot-required", "/run/reboot-needed")


def compare(machine: Machine) -> Difference | None:
    """Return a difference while the operating system asks for a reboot."""
    asker = next((each for each in _FILES if machine.path(each).exists()), "")
    if not asker and machine.live and machine.has("needs-restarting"):
        result = machine.ask("needs-restarting", "--reboothint")
        if result.code and "Reboot is required" not in result.out:  # dnf's own errors also exit with 1
            raise result.error()
        asker = result.program if result.code else ""
    return Difference(REBOOT_ITEM, f"requested by {asker}", "rebooted", True, "reboot") if asker else None
