"""Parses the command line, including its legacy forms (AGT-1).

The legacy forms omit ROOT_MOUNT. They are recognized by the number of arguments alone, never by what a path looks like.
"""

from __future__ import annotations

import base64
import binascii
import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from nodewright.agent import report
from nodewright.agent import revert_contract as revert
from nodewright.agent.errors import UsageError
from nodewright.agent.words import counted

STAGES: Final = ("apply", "config", "upgrade", "uninstall", "post-interrupt")
"""The modes that run a package's steps. Each has a matching check mode, such as `apply-check`."""

CHECK: Final = "-check"

MODES: Final = (*STAGES, *(stage + CHECK for stage in STAGES))
"""Every mode for which `config.json` can list steps."""

INTERRUPT: Final = "interrupt"
LEGACY_ROOT_MOUNT: Final = "/root"

INTERRUPT_TYPES: Final = ("node_restart", "service_restart", "restart_all_services", "no_op")

USAGE: Final = f"""\
usage: nodewright-agent MODE ROOT_MOUNT COPY_DIR
       nodewright-agent interrupt ROOT_MOUNT COPY_DIR DATA
       nodewright-agent inspect ROOT_MOUNT COPY_DIR
       nodewright-agent {"|".join(revert.MODES)} ROOT_MOUNT COPY_DIR
       nodewright-agent --version
       nodewright-agent --supports FEATURE
MODE: {", ".join(STAGES)}, or one of these with {CHECK}
ROOT_MOUNT: where the host's root is mounted. If omitted, it is {LEGACY_ROOT_MOUNT},
            and SKYHOOK_DATA_DIR is copied to COPY_DIR first
COPY_DIR: the package's directory on the host
DATA: base64 of {{"type": "{"|".join(INTERRUPT_TYPES)}", "services": [NAME, ...]}}"""


@dataclass(frozen=True)
class Interrupt:
    """The reboot or service restart to perform, decoded from the DATA command-line argument (CON-19)."""

    type: str
    services: tuple[str, ...] = ()


@dataclass(frozen=True)
class Invocation:
    """A valid command line."""

    mode: str
    root_mount: str
    copy_dir: str
    interrupt: Interrupt | None = None
    legacy: bool = False
    """Whether ROOT_MOUNT was omitted. If so, the agent itself must copy the package's files to COPY_DIR."""

    @property
    def is_check(self) -> bool:
        """Whether the mode checks a stage instead of running it."""
        return self.mode.endswith(CHECK)

    @property
    def stage(self) -> str:
        """The stage that the mode belongs to, such as `apply` for both `apply` and `apply-check`."""
        return self.mode[: -len(CHECK)] if self.is_check else self.mode


def parse(arguments: Sequence[str]) -> Invocation:
    """Parse the command-line arguments. Raises UsageError if they are invalid."""
    if not arguments:
        raise UsageError("MODE is missing")
    mode, rest = arguments[0], list(arguments[1:])
    if mode not in (*MODES, INTERRUPT, report.MODE, *revert.MODES):
        raise UsageError(f"unknown mode {mode!r}")
    data: str | None = None
    if mode == INTERRUPT:
        if len(rest) not in (2, 3):
            raise UsageError(f"{INTERRUPT} takes ROOT_MOUNT COPY_DIR DATA, but got {counted(len(rest), 'argument')}")
        data = rest.pop()
    elif len(rest) not in (1, 2):
        raise UsageError(f"{mode} takes ROOT_MOUNT COPY_DIR, but got {counted(len(rest), 'argument')}")
    legacy = len(rest) == 1
    root_mount, copy_dir = (LEGACY_ROOT_MOUNT, rest[0]) if legacy else rest
    for name, value in (("ROOT_MOUNT", root_mount), ("COPY_DIR", copy_dir)):
        if not value or "\0" in value:
            raise UsageError(f"{name} is empty")
    return Invocation(mode, root_mount, copy_dir, None if data is None else _interrupt(data), legacy)


def _interrupt(data: str) -> Interrupt:
    try:
        decoded: Any = json.loads(base64.b64decode(data, validate=True))
    except (binascii.Error, ValueError, RecursionError) as error:
        raise UsageError(f"DATA is not base64-encoded JSON: {error}") from error
    if not isinstance(decoded, dict):
        raise UsageError("DATA is not a JSON object")
    kind, services = decoded.get("type"), decoded.get("services")
    if kind not in INTERRUPT_TYPES:
        raise UsageError(f"DATA: type {kind!r} is not one of {', '.join(INTERRUPT_TYPES)}")
    services = [] if services is None else services
    if not isinstance(services, list) or not all(isinstance(each, str) and each.strip() for each in services):
        raise UsageError("DATA: services is not a list of names")
    if any(each.startswith("-") or "\0" in each for each in services):
        raise UsageError("DATA: a service name starts with '-'")
    return Interrupt(kind, tuple(services))
