"""The `host` field of a package: the declared state of a host (HST).

The other `host_*` modules share rules with the agent's code. The operator imports them only for a host package.
"""

import contextlib
import json
from datetime import UTC, datetime
from enum import StrEnum
from functools import cached_property
from typing import Any, Final

from pydantic import Field

from nodewright.api.durations import Duration, DurationError, duration_seconds
from nodewright.api.instants import parse_instant
from nodewright.api.shape import Model

DECLARATION_FILE: Final = "nodewright-host.json"
"""The key of the declaration in the package's ConfigMap."""
MODE_PATTERN: Final = "^0?[0-7]{3,4}$"
FORMAT_PATTERN: Final = "^(JSON|YAML|TOML|json|yaml|toml)$"
_VALIDATE: Final = "A command that must accept the new content first. {path} stands for a copy with that content."
_REQUIRED: Final[dict[str, Any]] = {"required": True, "minLength": 1}
_PATH: Final[dict[str, Any]] = {"required": True, "pattern": "^/"}


class Presence(StrEnum):
    """Whether a package, file or line must exist."""

    PRESENT = "Present"
    ABSENT = "Absent"


class PackageManager(StrEnum):
    """A package manager of hosts."""

    APT = "Apt"
    DNF = "Dnf"


class ModuleState(StrEnum):
    """The state of a kernel module."""

    LOADED = "Loaded"
    BLOCKED = "Blocked"


class UnitState(StrEnum):
    """The state of a systemd unit."""

    STARTED = "Started"
    STOPPED = "Stopped"
    MASKED = "Masked"


class OsPackage(Model):
    """A package of the operating system."""

    name: str = Field(default="", description="Name of the package.", json_schema_extra=_REQUIRED)
    version: str | None = Field(default=None, description="Exact version. If unset, any installed version is kept.")
    state: Presence = Field(default=Presence.PRESENT, description="Whether the package is installed or removed.")
    manager: PackageManager | None = Field(
        default=None, description="If set, hosts with the other package manager skip the item."
    )


class UpdateScope(StrEnum):
    """Which updates of the operating system are installed."""

    SECURITY = "Security"
    ALL = "All"


class OsUpdates(Model):
    """The updates that a host must have."""

    scope: UpdateScope = Field(default=UpdateScope.SECURITY, description="Only security updates, or all updates.")
    exclude: tuple[str, ...] = Field(default=(), description="Packages to leave out. A name may contain * and ?.")
    include: tuple[str, ...] = Field(
        default=(),
        description="Packages to update that are withheld by default: those of Kubernetes, the container runtime and "
        "drivers, and those whose source has no security data. A name may contain * and ?.",
    )
    keep_kernels: int | None = Field(
        default=None,
        description="How many kernels stay, including a new one. The oldest automatically installed ones are removed "
        "before an install. The running kernel and the fallback always stay.",
        json_schema_extra={"minimum": 2},
    )
    live: bool | None = Field(
        default=None,
        description="Install without a drain if no update concerns the boot, a running service or a file in use. "
        "Needs interruptPolicy: IfNeeded.",
    )


class KeyReference(Model):
    """A key of a Secret or ConfigMap."""

    name: str = Field(default="", description="Name of the object.", json_schema_extra=_REQUIRED)
    key: str = Field(default="", description="The key to select.", json_schema_extra=_REQUIRED)


class ContentSource(Model):
    """Where a file's content comes from."""

    secret_key_ref: KeyReference | None = Field(
        default=None, description="A key of a Secret in the operator's namespace."
    )
    config_map_key_ref: KeyReference | None = Field(
        default=None, description="A key of a ConfigMap in the operator's namespace."
    )


class File(Model):
    """A whole file."""

    path: str = Field(
        default="", description="Absolute path. Missing directories are created.", json_schema_extra=_PATH
    )
    content: str | None = Field(default=None, description="The file's text. Cannot be used with contentFrom.")
    content_from: ContentSource | None = Field(
        default=None, description="Source of the content. A change of the source alone starts no rollout."
    )
    mode: str | None = Field(
        default=None,
        description='Octal mode in quotes. Defaults to "0600" for a Secret, else to the original\'s mode or "0644".',
        json_schema_extra={"pattern": MODE_PATTERN},
    )
    owner: str | int | None = Field(default=None, description="User name or ID. Defaults to the original's, or root.")
    group: str | int | None = Field(default=None, description="Group name or ID. Defaults to the original's, or root.")
    state: Presence = Field(default=Presence.PRESENT, description="Whether the file is written or removed.")
    validate_with: tuple[str, ...] = Field(default=(), alias="validate", description=_VALIDATE)


class Line(Model):
    """One line of an existing file."""

    path: str = Field(default="", description="Absolute path of an existing file.", json_schema_extra=_PATH)
    line: str | None = Field(default=None, description="The whole line. It replaces the matching line, or is appended.")
    match: str | None = Field(
        default=None, description="A regular expression in Python's syntax. Without all, it may match at most one line."
    )
    state: Presence = Field(default=Presence.PRESENT, description="Whether the line is written or removed.")
    before: str | None = Field(
        default=None, description="A regular expression. A new line goes before its first match, or else at the end."
    )
    all: bool | None = Field(default=None, description="Whether every matching line is replaced or removed.")
    validate_with: tuple[str, ...] = Field(default=(), alias="validate", description=_VALIDATE)


class ConfigFile(Model):
    """Keys of an existing JSON, YAML or TOML file."""

    path: str = Field(default="", description="Absolute path of an existing file.", json_schema_extra=_PATH)
    format: str | None = Field(
        default=None,
        description="JSON, YAML or TOML. Defaults to what the content is.",
        json_schema_extra={"pattern": FORMAT_PATTERN},
    )
    set: dict[str, Any] = Field(
        default_factory=dict, description="Keys to set. Maps merge, other values replace. No key is split at a dot."
    )
    remove: tuple[tuple[str, ...], ...] = Field(
        default=(), description="Keys to remove, each as the list of names that leads to it."
    )
    validate_with: tuple[str, ...] = Field(default=(), alias="validate", description=_VALIDATE)


class KernelModule(Model):
    """A kernel module."""

    name: str = Field(default="", description="Name of the module, not an alias.", json_schema_extra=_REQUIRED)
    parameters: tuple[str, ...] = Field(
        default=(), description="Parameters as name=value. If the module is already loaded, some need a reboot."
    )
    state: ModuleState = Field(
        default=ModuleState.LOADED, description="Loaded now and at boot, or unloaded and blocked from loading."
    )


class Dropin(Model):
    """A drop-in of a systemd unit."""

    name: str = Field(default="", description="File name, ending in .conf.", json_schema_extra=_REQUIRED)
    content: str = Field(default="", description="The drop-in's text.", json_schema_extra=_REQUIRED)


class Unit(Model):
    """A systemd unit."""

    name: str = Field(default="", description="Full name, such as iscsid.service.", json_schema_extra=_REQUIRED)
    content: str | None = Field(default=None, description="The unit file. If unset, the host's own is used.")
    dropins: tuple[Dropin, ...] = Field(default=(), description="Files that override parts of the unit.")
    enabled: bool | None = Field(
        default=None, description="Whether the unit starts at boot. If unset, it follows state."
    )
    state: UnitState | None = Field(default=None, description="If unset, the unit is neither started nor stopped.")


class Script(Model):
    """A script that runs as root on the host."""

    name: str = Field(default="", description="Name of the script, unique on a host.", json_schema_extra=_REQUIRED)
    apply: str = Field(
        default="", description="Makes the change. Without a #! line, /bin/sh -e runs it.", json_schema_extra=_REQUIRED
    )
    check: str | None = Field(
        default=None,
        description="Exits with 0 if nothing is to do, or 1 if apply must run. If unset, apply runs once per text.",
    )
    undo: str | None = Field(default=None, description="Runs when the script is removed or the package is uninstalled.")
    recurring: bool | None = Field(
        default=None, description="The check is expected to fail again, so repairs repeat without limit. Needs check."
    )


class Host(Model):
    """The declared state of a host. The fields are in their order of application."""

    os_packages: tuple[OsPackage, ...] = Field(
        default=(), description="Packages for apt or dnf. They stay as they are when the item is removed."
    )
    files: tuple[File, ...] = Field(default=(), description="Whole files.")
    lines: tuple[Line, ...] = Field(default=(), description="Single lines of existing files.")
    config_files: tuple[ConfigFile, ...] = Field(default=(), description="Keys of existing JSON, YAML or TOML files.")
    kubelet: dict[str, Any] = Field(
        default_factory=dict,
        description="Fields of the KubeletConfiguration, such as maxPods. The interrupt must restart the kubelet.",
    )
    os_updates: OsUpdates | None = Field(
        default=None, description="The host differs while apt or dnf has these updates. They are never undone."
    )
    kernel_modules: tuple[KernelModule, ...] = Field(default=(), description="Kernel modules to load or block.")
    sysctls: dict[str, str | int] = Field(
        default_factory=dict, description="Kernel settings by key, such as vm.swappiness."
    )
    sysfs: dict[str, str | int] = Field(
        default_factory=dict,
        description="Values by path below /sys. A path may contain *. With a leading -, a host may lack it.",
    )
    kernel_arguments: tuple[str, ...] = Field(
        default=(), description="Arguments to add to the kernel's command line, in order. Needs a reboot interrupt."
    )
    units: tuple[Unit, ...] = Field(
        default=(), description="systemd units. Only the package's interrupt restarts a running unit."
    )
    scripts: tuple[Script, ...] = Field(default=(), description="Scripts, for what the other fields do not cover.")
    reboot_when_required: bool | None = Field(
        default=None, description="The host differs while its OS asks for a reboot. Needs a reboot interrupt."
    )
    booted_after: str | None = Field(
        default=None,
        description="An RFC 3339 time. From then on, a host that booted before it differs. Needs a reboot interrupt.",
    )
    max_uptime: Duration | None = Field(
        default=None, description="A host that has been up for longer differs. At least 24h. Needs a reboot interrupt."
    )

    @property
    def has_recurring_work(self) -> bool:
        """Whether any item is expected to differ again after its repair (DAY-3)."""
        return any(map(self.recurs, self.declaration)) or any(each.recurring for each in self.scripts)

    def recurs(self, item: str) -> bool:
        """Whether an item of an inspection's result is expected to differ again after its repair (DAY-3)."""
        kind = item.partition("[")[0]
        if kind in ("osUpdates", "rebootWhenRequired", "bootedAfter", "maxUptime"):
            return kind in self.declaration
        # A result shortens a long name in the middle.
        start, _, end = item.partition("...")
        labels = (f"scripts[{each.name}]" for each in self.scripts if each.recurring)
        return item.startswith("scripts[") and any(each.startswith(start) and each.endswith(end) for each in labels)

    @cached_property
    def declaration(self) -> dict[str, Any]:
        """The declaration as the agent reads it.

        Any change of this form would run every host package again (HST-1). Defaults are therefore left out, and equal
        values have one spelling.
        """
        fields = self.model_dump(mode="json", by_alias=True, exclude_defaults=True)
        declared = {name: value for name, value in fields.items() if value}
        for name in declared.keys() & {"sysctls", "sysfs"}:
            declared[name] = {key: " ".join(str(value).split()) for key, value in declared[name].items()}
        for file in declared.get("files", ()):
            file |= {name: str(file[name]) for name in ("owner", "group") if name in file}
            file |= {"mode": file["mode"][-4:].zfill(4)} if "mode" in file else {}
        for line in declared.get("lines", ()):
            if line.get("all") is False:
                del line["all"]
        for file in declared.get("configFiles", ()):
            file |= {"format": file["format"].upper()} if "format" in file else {}
        declared |= {name: _whole_numbers(declared[name]) for name in declared.keys() & {"configFiles", "kubelet"}}
        for script in declared.get("scripts", ()):
            script |= {name: text.replace("\r\n", "\n") for name, text in script.items() if isinstance(text, str)}
            if script.get("recurring") is False:
                del script["recurring"]
        return declared | self._everyday_fields()

    def _everyday_fields(self) -> dict[str, Any]:
        fields: dict[str, Any] = {}
        if (updates := self.os_updates) is not None:
            lists = {"exclude": sorted(set(updates.exclude)), "include": sorted(set(updates.include))}
            given = {"scope": updates.scope.value, **lists, "keepKernels": updates.keep_kernels, "live": updates.live}
            fields["osUpdates"] = {name: value for name, value in given.items() if value}
        if (instant := parse_instant(self.booted_after or "")) is not None:
            fields["bootedAfter"] = f"{datetime.fromtimestamp(min(max(instant, 0), 2**37), UTC):%Y-%m-%dT%H:%M:%SZ}"
        with contextlib.suppress(DurationError):
            fields["maxUptime"] = f"{duration_seconds(self.max_uptime or ''):.0f}s"
        return fields

    @cached_property
    def configuration(self) -> dict[str, str]:
        """The data of the package's ConfigMap."""
        return {
            DECLARATION_FILE: json.dumps(self.declaration, sort_keys=True, ensure_ascii=False, separators=(",", ":"))
        }


def _whole_numbers(value: Any) -> Any:
    """Write 1.0 as 1, as the API server does."""
    if isinstance(value, dict):
        return {name: _whole_numbers(each) for name, each in value.items()}
    if isinstance(value, list):
        return [_whole_numbers(each) for each in value]
    return int(value) if isinstance(value, float) and value.is_integer() and abs(value) < 2**53 else value
