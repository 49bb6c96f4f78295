"""The agent's settings, from the environment variables that the operator sets (CON-21, AGT-4, AGT-6)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

ROOT_DIR: Final = "SKYHOOK_ROOT_DIR"
LOG_DIR: Final = "SKYHOOK_LOG_DIR"
RESTORED_UNITS: Final = "NODEWRIGHT_RESTORED_UNITS"
"""Lists the services of an uninstall's interrupt that host packages declare."""
HOST_SERVICES: Final = "NODEWRIGHT_HOST_SERVICES"
"""Lists `kubelet` and `containerd` if a host package restarts them. Each then means the unit that runs it (CFG-2)."""
RESOURCE_ID: Final = "SKYHOOK_RESOURCE_ID"
DATA_DIR: Final = "SKYHOOK_DATA_DIR"
WRITE_LOGS: Final = "SKYHOOK_AGENT_WRITE_LOGS"
ALWAYS_RUN: Final = "OVERLAY_ALWAYS_RUN_STEP"
REAPPLY_ON_REBOOT: Final = "SKYHOOK_REAPPLY_ON_REBOOT"
BOOT_ID: Final = "SKYHOOK_BOOT_ID"

SHOWN: Final = (
    ROOT_DIR,
    LOG_DIR,
    RESOURCE_ID,
    DATA_DIR,
    WRITE_LOGS,
    ALWAYS_RUN,
    REAPPLY_ON_REBOOT,
    BOOT_ID,
    "SKYHOOK_NODE_ORDER",
    "COPY_RESOLV",
)
"""The variables that the agent logs at startup. The list is fixed, so a package's own variables are never logged."""


@dataclass(frozen=True)
class Settings:
    """The settings. All directories except `data_dir` are paths on the host."""

    root_dir: str = "/etc/skyhook"
    """The directory on the host for step flags, interrupt markers and the version history."""

    log_dir: str = "/var/log/skyhook"
    resource_id: str | None = None
    """The ID of this run of the package. It names the directory that records the progress of an interrupt."""

    data_dir: str | None = None
    """The directory of the package's files in the container. Used only if the command line omits ROOT_MOUNT."""

    write_logs: bool = True
    always_run: bool = False
    reapply_on_reboot: bool = False
    """Whether to rerun steps that succeeded before the host's last boot, by ignoring their flag files (RTR-5)."""

    boot_id: str | None = None
    """The host's boot ID before the reboot. Set only for reboot interrupts."""

    @classmethod
    def from_environment(cls, environment: Mapping[str, str]) -> Settings:
        """Read the settings. An empty variable counts as unset."""
        return cls(
            root_dir=environment.get(ROOT_DIR) or cls.root_dir,
            log_dir=environment.get(LOG_DIR) or cls.log_dir,
            resource_id=environment.get(RESOURCE_ID) or None,
            data_dir=environment.get(DATA_DIR) or None,
            write_logs=environment.get(WRITE_LOGS, "").strip().lower() != "false",
            always_run=environment.get(ALWAYS_RUN, "").strip().lower() == "true",
            reapply_on_reboot=environment.get(REAPPLY_ON_REBOOT, "").strip().lower() == "true",
            boot_id=environment.get(BOOT_ID) or None,
        )


def shown(environment: Mapping[str, str]) -> list[str]:
    """Return the settings as the agent logs them at startup, including those that are not set (AGT-1)."""
    return [f"{name}={environment[name]}" if environment.get(name) else f"{name} is not set" for name in SHOWN]
