"""Tries new kernel arguments for one boot (RVT-5).

`update-grub` puts the new arguments into `grub.cfg` as usual. Before that, `FILE` makes a copy of the earlier entry the
default. Only the interrupt's own boot starts the new one. Removing `FILE` confirms it.
"""

from __future__ import annotations

import os
import re
from typing import Final

from nodewright.agent import durable
from nodewright.agent.declared import entries
from nodewright.agent.declared.files import HEADER
from nodewright.agent.declared.machine import Machine
from nodewright.agent.declared.record import digest
from nodewright.agent.declared.revert.store import Change, Store, put

FILE: Final = "/boot/grub/nodewright.cfg"
UNDO: Final = ("update-grub", "sync -f /boot/grub", f"rm -f {FILE}", "sync /boot/grub")
_CONFIG: Final = "/boot/grub/grub.cfg"
_CUSTOM: Final = "/boot/grub/custom.cfg"
_INCLUDE: Final = b'\nif [ -f "${prefix}/nodewright.cfg" ]; then source "${prefix}/nodewright.cfg"; fi\n'
_DEFAULT: Final = 'if [ "${boot_once}" != true ]; then set default=nodewright-earlier; fi\n'
_WRITABLE: Final = ("ext2", "xfs", "fat")
"""The file systems on which GRUB can clear its one-time entry, by GRUB's names."""
_FIRST_ENTRY: Final = re.compile(r"^menuentry ([^\n]*)\{\n(.*?)^\}", re.MULTILINE | re.DOTALL)
_KERNEL: Final = re.compile(r"^\s*linux(?:16|efi)?\s+\S+", re.MULTILINE)


def prepare(store: Store, change: Change) -> None:
    """Keep the current entry as the default, before the arguments change."""
    machine = store.machine
    if not change.has("reboot"):
        return  # the running kernel has the arguments (INS-7)
    if not machine.path(FILE).exists():
        if obstacle := _obstacle(machine):
            machine.output.say(timer_only(obstacle))
            return
        custom = entries.read(machine, _CUSTOM).content or b""
        if _INCLUDE not in custom:
            _write_custom(machine, custom + _INCLUDE)
        put(machine.path(FILE), (HEADER + _entry(machine, "earlier", "") + _DEFAULT).encode())
    change.put("arguments")
    durable.remove(store.path / "trial")


def timer_only(obstacle: str) -> str:
    """Return the log line for a boot loader without a trial."""
    return f"the boot loader cannot try the arguments for one boot, since {obstacle}; only the timer protects this host"


def begin(store: Store, interrupt: str, *, is_new: bool = False) -> None:
    """Select the new arguments for the next boot, unless this interrupt has had its boot and is not run anew."""
    machine, word = store.machine, digest(interrupt)
    is_over = _trial(store)[1] == word and _has_booted(store) and not is_new
    if not machine.path(FILE).exists() or store.is_reverting or is_over:
        return
    added = f" nodewright.trial={word} panic=10"
    if machine.has("dracut"):
        added += " rd.shell=0 rd.emergency=reboot rd.timeout=180"
    earlier = machine.text(FILE).partition(_DEFAULT)[0]
    put(machine.path(FILE), (earlier + _DEFAULT + _entry(machine, "trial", added)).encode())
    machine.run("grub-reboot", "nodewright-trial")
    machine.flush()
    put(store.path / "trial", f"{machine.host.boot_id()} {word}\n".encode())
    machine.output.say("the next boot tries the new kernel arguments; any later boot has the earlier ones")


def has_failed(store: Store) -> bool:
    """Whether the host has returned to the earlier arguments."""
    return store.machine.path(FILE).exists() and _has_booted(store) and not _is_running(store)


def is_untried(store: Store, change: Change) -> bool:
    """Whether the change has arguments that the running kernel was not started with."""
    return change.has("arguments") and store.machine.path(FILE).exists() and not _is_running(store)


def accept(machine: Machine) -> None:
    """Make the new arguments the default.

    GRUB replays no journal, so after a power cut it may still find the removed file. A write into the file's own blocks
    reaches it at once, and turns the default into a comment.
    """
    path = machine.path(FILE)
    if not path.exists():
        return
    with path.open("r+b") as file:
        place = file.read().find(_DEFAULT.encode())
        durable.remove(path)
        if place >= 0:
            os.pwrite(file.fileno(), b"#", place)
            os.fsync(file.fileno())
    machine.flush()


def tidy(machine: Machine) -> None:
    """Remove our line from `custom.cfg` once it has no purpose."""
    custom = machine.path(_CUSTOM)
    for each in (_CUSTOM, FILE):
        entries.tidy(machine, each)
    if not machine.path(FILE).exists() and custom.is_file() and _INCLUDE in (content := custom.read_bytes()):
        _write_custom(machine, content.replace(_INCLUDE, b""))


def _trial(store: Store) -> tuple[str, str]:
    """Return the boot in which the trial was requested, and the word on its command line."""
    boot, _, word = Change(store.path).text("trial").strip().partition(" ")
    return boot, word


def _has_booted(store: Store) -> bool:
    return _trial(store)[0] not in ("", store.machine.host.boot_id())


def _is_running(store: Store) -> bool:
    return _has_booted(store) and f"nodewright.trial={_trial(store)[1]}" in store.machine.text("/proc/cmdline")


def _obstacle(machine: Machine) -> str:
    config = machine.text(_CONFIG)
    if not (machine.has("grub-reboot") and machine.has("grub-probe")):
        return "the host has no grub-reboot"
    if not os.access(machine.path("/etc/grub.d/41_custom"), os.X_OK):
        return "grub.cfg does not read custom.cfg"
    if not _KERNEL.search(_first_entry(config)[1]) or re.search(r'set default="(?!0"|\$\{next_entry)', config):
        return "its default is not the first entry"
    layers, system = (machine.ask("grub-probe", f"--target={each}", "/boot/grub") for each in ("abstraction", "fs"))
    if layers.code or layers.out.strip() or system.out.strip() not in _WRITABLE:
        return f"GRUB cannot write to /boot/grub on {' '.join((layers.out or system.out).split()) or 'this disk'}"
    return ""


def _first_entry(config: str) -> tuple[str, str]:
    """Return the options and the commands of the first entry. A file without a menu is one entry."""
    found = _FIRST_ENTRY.search(config)
    return (found[1], found[2]) if found else ("", "" if "menuentry" in config else config)


def _entry(machine: Machine, name: str, arguments: str) -> str:
    """Copy the first entry. The added arguments come first, so that the user's override them."""
    options, commands = _first_entry(machine.text(_CONFIG))
    commands = _KERNEL.sub(lambda found: found[0] + arguments, commands, count=1)
    access = " --unrestricted" if "--unrestricted" in options else ""
    return f"menuentry 'NodeWright: {name} arguments' --id nodewright-{name}{access} {{\n{commands}\n}}\n"


def _write_custom(machine: Machine, content: bytes) -> None:
    path = machine.path(_CUSTOM)
    mode = path.stat().st_mode if path.exists() else 0o600
    if not content:
        durable.remove(path)
        return
    put(path, content)
    path.chmod(mode)
