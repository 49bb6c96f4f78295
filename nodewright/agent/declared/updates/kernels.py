"""The kernels of a plan and of /boot: their space, their modules, and which are withheld (DAY-7, DAY-10)."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Sequence
from typing import Callable, Final

from nodewright.agent.declared._grub import _boot_loader
from nodewright.agent.declared.machine import Machine
from nodewright.agent.declared.system import _next_kernel
from nodewright.agent.declared.system.transactions import manager_name, transact
from nodewright.agent.declared.updates.manager import Manager, Update
from nodewright.agent.errors import AgentError

_IMAGE: Final = re.compile(r"linux-image-(unsigned-)?\d.*|kernel[\d.]*(-(uek|rt|64k))?(-core)?")
_MIB: Final = 1024 * 1024


def lack_of_space(machine: Machine, updates: Sequence[Update], removed: Collection[str] = ()) -> str:
    """Return why /boot cannot take the updates, or "". Any update may build the initramfs again."""
    boot = machine.path("/boot")
    if not updates or not boot.is_dir():
        return ""
    found = os.statvfs(boot)
    kernels = len({each.after for each in updates if _IMAGE.fullmatch(each.name)})
    if found.f_flag & os.ST_RDONLY:
        return "/boot is read-only; mount it for writing, or exclude the kernel" if kernels else ""
    initramfs, image, symbols = (
        max(
            (each.stat().st_size for each in boot.glob(name) if each.is_file() and "rescue" not in each.name), default=0
        )
        for name in ("initr*", "vmlinu*", "System.map*")
    )
    needed, free = _MIB + initramfs + kernels * (initramfs + image + symbols), found.f_bfree * found.f_frsize
    free += sum(
        file.lstat().st_size for each in removed for end in ("", ".img") for file in boot.glob(f"*-{each}{end}")
    )
    problem = f"/boot has {free // _MIB} MiB free, and the updates may need {needed // _MIB} MiB"
    return f"{problem}; set or lower keepKernels, or remove an old kernel" if free < needed else ""


def built_modules(machine: Machine) -> set[str]:
    """Return the modules that DKMS has installed for the running kernel."""
    return {name for name, kernels in _dkms(machine).items() if _boot_loader.running(machine) in kernels}


def check_modules(machine: Machine, modules: Collection[str]) -> None:
    """Raise AgentError if the next kernel does not fit the host, or DKMS has not built one of these modules for it."""
    kernel = _next_kernel.likely(machine)
    if _unbuilt(machine, kernel, modules):
        transact(machine, "dkms", "autoinstall", "-k", kernel, check=False)
    if problem := _unbuilt(machine, kernel, modules) or _next_kernel.misfit(machine, kernel):
        raise AgentError(problem)


def _complete(machine: Machine, kernel: str, needed: Collection[str]) -> None:
    """Raise AgentError if the kernel does not fit. A package manager may report success without a build by DKMS."""
    if machine.has("dkms") and _next_kernel.misfit(machine, kernel, needed):
        transact(machine, "dkms", "autoinstall", "-k", kernel, check=False)
    if problem := _next_kernel.misfit(machine, kernel, needed):
        raise AgentError(": ".join(filter(None, [problem, _unbuilt(machine, kernel)])))


def _images(updates: Sequence[Update]) -> list[Update]:
    """Return the kernels that a plan adds."""
    return [each for each in updates if not each.before and _IMAGE.fullmatch(each.name)]


def _release(image: Update) -> str:
    """Return the kernel of a package. With rpm, the architecture is missing."""
    return image.after.rpartition(":")[2] if image.architecture else re.sub(r"^\D+|-unsigned$", "", image.name)


def _parts(image: Update, updates: Sequence[Update]) -> list[Update]:
    """Return the packages of a plan that are only for this kernel."""
    release, new = _release(image), [each for each in updates if not each.before]
    if not image.architecture:
        return [each for each in new if release in each.name]
    own = [each for each in new if each.name.startswith("kernel") and each.after == image.after]
    return own + [each for each in new if each.name.startswith("kmod-") and release.partition(".el")[0] in each.name]


def _surplus(machine: Machine, manager: Manager, room: int, is_kept: Callable[[str], bool]) -> dict[str, list[str]]:
    """Return the oldest kernels, with their packages, that have to go so that only `room` remain."""
    installed, found = _boot_loader.installed(machine), dict[str, list[str]]()
    automatic = manager._automatic_kernels() if len(installed) > room else {}
    staying = {*_boot_loader.fallbacks(machine), _next_kernel.likely(machine)}
    for kernel in (each for each in installed if each in automatic and each not in staying):
        is_surplus = len(installed) - len(found) > room and not is_kept(automatic[kernel])
        if is_surplus and (packages := manager._kernel_packages(kernel)):
            found[kernel] = packages
    return found


def _ready_again(machine: Machine) -> str:
    """Return the kernel that the agent keeps from booting although it fits by now, or ""."""
    kept = [] if _boot_loader.failed_trial(machine) else list(_boot_loader.passed_over(machine))
    return kept[-1] if kept and not _next_kernel.misfit(machine, kept[-1]) else ""


def _withheld(machine: Machine) -> dict[str, str]:
    """Return the installed kernel that should run but will not, with the cause."""
    kernel = _ready_again(machine) or _next_kernel.likely(machine)
    if problem := _next_kernel.misfit(machine, kernel):
        return {kernel: problem}
    newest = _boot_loader.installed(machine)[-1] if _next_kernel.known(machine) else kernel
    if _version(newest) <= _version(kernel):
        return {}
    return {newest: _boot_loader.passed_over(machine).get(newest, f"the boot loader starts {kernel} instead")}


def _version(kernel: str) -> list[tuple[int, str]]:
    return _boot_loader._order(kernel.removesuffix(_boot_loader._flavour(kernel)).removesuffix("+debug"))


def _is_rpm(machine: Machine) -> bool:
    return manager_name(machine) == "Dnf"


def _unbuilt(machine: Machine, kernel: str, modules: Collection[str] | None = None) -> str:
    modules = built_modules(machine) if modules is None else modules
    names = sorted(name for name, kernels in _dkms(machine).items() if name in modules and kernel not in kernels)
    return f"DKMS could not build {', '.join(names)} for kernel {kernel} (see the stage's log)" if names else ""


def _dkms(machine: Machine) -> dict[str, set[str]]:
    """Return the kernels for which each module is installed. DKMS 2 has a comma where DKMS 3 has a slash."""
    found: dict[str, set[str]] = {}
    shown = machine.ask("dkms", "status").out if machine.has("dkms") else ""
    for name, kernel in re.findall(r"^([^\s/,]+)[/,] ?[^\s,]+(?:, (\S+), \S+: installed)?", shown, re.MULTILINE):
        found.setdefault(name, set()).add(kernel)
    return found
