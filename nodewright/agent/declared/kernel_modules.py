"""The kind `kernelModules`. A loaded module is never reloaded for its parameters, and never unloaded by force."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from nodewright.agent.declared.files import HEADER, File
from nodewright.agent.declared.item import Difference, Item, NotYetError, Record
from nodewright.agent.declared.machine import INITRAMFS, Machine
from nodewright.agent.declared.values import Value, is_writable
from nodewright.agent.errors import AgentError

_OURS: Final = "zz-nodewright-"
_RULES: Final = ("/lib/modprobe.d", "/usr/lib/modprobe.d", "/etc/modprobe.d")
"""A file in a later directory hides one of the same name."""


def items(declared: Sequence[Mapping[str, Any]]) -> Iterator[Item]:
    """Yield the items of `kernelModules`. All rules come first, because one module can load another."""
    named = [(f"kernelModules[{each['name']}]", each["name"].replace("-", "_"), each) for each in declared]
    for label, name, each in named:
        rules = None
        if each.get("state") == "Blocked":  # `blacklist` alone stops only the loading by alias
            rules = f"{HEADER}blacklist {name}\ninstall {name} /bin/false\n"
        elif each.get("parameters"):
            rules = f"{HEADER}options {name} {' '.join(each['parameters'])}\n"
        yield File(
            label,
            f"/etc/modprobe.d/{_OURS}{name}.conf",
            rules,
            refresh=INITRAMFS,
            for_boot=each.get("state") == "Blocked",
        )
    for label, name, each in named:
        loaded = each.get("state") != "Blocked"
        yield Module(label, name, loaded)
        for parameter in each.get("parameters", ()):
            key, equals, value = parameter.partition("=")
            yield Parameter(label, f"/sys/module/{name}/parameters/{key.replace('-', '_')}", value if equals else "1")
        at_boot = f"{HEADER}{name}\n" if loaded else None
        yield File(label, f"/etc/modules-load.d/{_OURS}{name}.conf", at_boot, for_boot=True)


@dataclass(frozen=True)
class Module(Item):
    """Whether the running kernel has a module."""

    TYPE = "module"

    loaded: bool

    def provides(self, where: str) -> bool:
        return self.loaded and where.startswith(("/proc/", "/sys/"))

    def check(self, machine: Machine, leaving: Sequence[Record]) -> None:
        if not machine.has("modprobe"):
            raise NotYetError("the host has no modprobe; install kmod", "/modprobe")
        if self._is_built_in(machine):
            if not self.loaded:
                raise AgentError("the module is built into the kernel and cannot be blocked; use kernelArguments")
        elif self.loaded:
            if not self.read(machine) and (found := machine.ask("modprobe", "-n", "-i", "--", self.target)).code:
                raise NotYetError(str(found.error()), "/lib/modules/")
            if file := self._blacklisted_in(machine):
                message = f"{file} blacklists the module, so it would not be loaded at boot; remove that line"
                raise NotYetError(message, "/modprobe.d/")

    def read(self, machine: Machine) -> Any:
        return machine.path(f"/sys/module/{self.target}/initstate").exists() or self._is_built_in(machine)

    def compare(self, machine: Machine, record: Record) -> Difference | None:
        if self.read(machine) == self.loaded:
            return None
        if self.loaded:
            return Difference(self.label, "not loaded", "loaded")
        return Difference(self.label, "loaded", "not loaded", needs_interrupt=True, awaits="reboot")

    def apply(self, machine: Machine, record: Record) -> None:
        if self.loaded:
            machine.run("modprobe", "--", self.target)
        else:
            self._attempt(machine, "--remove")

    def restore(self, machine: Machine, record: Record) -> None:
        if self.read(machine) != record.original:
            self._attempt(machine, "--ignore-install" if record.original else "--remove")

    def removal(self, record: Record) -> Difference | None:
        before, after = ("loaded" if each else "not loaded" for each in (self.loaded, record.original))
        return Difference(self.label, before, after, needs_interrupt=True)

    def _attempt(self, machine: Machine, option: str) -> None:
        result = machine.ask("modprobe", option, "--", self.target)
        if result.code != 0:
            machine.output.warn(f"{self.label}: the change needs a reboot: {result.error()}")

    def _is_built_in(self, machine: Machine) -> bool:
        listed = machine.text(f"/lib/modules/{os.uname().release}/modules.builtin")
        return f"/{self.target}.ko\n" in listed.replace("-", "_")

    def _blacklisted_in(self, machine: Machine) -> str:
        files = {path.name: machine.name(path) for each in _RULES for path in machine.path(each).glob("*.conf")}
        rule = re.compile(rf"^\s*blacklist\s+{re.escape(self.target)}\s*$", re.MULTILINE)
        others = (path for name, path in sorted(files.items()) if not name.startswith(_OURS))
        return next((path for path in others if rule.search(machine.text(path).replace("-", "_"))), "")


@dataclass(frozen=True)
class Parameter(Value):
    """The live value of a module's parameter. One that the module does not show cannot be compared."""

    TYPE = "parameter"

    def check(self, machine: Machine, leaving: Sequence[Record]) -> None:
        """Accept every parameter: a read-only one takes effect with a reboot."""

    def compare(self, machine: Machine, record: Record) -> Difference | None:
        found = super().compare(machine, record) if self.paths(machine) else None
        if found is None:
            return None
        found = replace(found, before=f"{self.target.rpartition('/')[2]}={found.before}")
        return found if is_writable(machine, self.target) else replace(found, needs_interrupt=True, awaits="reboot")

    def apply(self, machine: Machine, record: Record) -> None:
        if is_writable(machine, self.target):
            super().apply(machine, record)
