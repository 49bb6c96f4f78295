"""Admission warnings for host packages that are valid but probably do not work as intended (HST-7)."""

import re
from collections.abc import Iterator
from typing import Final

from nodewright.agent import distributions
from nodewright.agent.declared.files import normalized
from nodewright.agent.declared.kernel.sysctls import path_of
from nodewright.api.host import Host, Presence, UnitState
from nodewright.api.nodewright import Interrupt, InterruptType
from nodewright.api.shape import Fault, child, entry

_OF_THE_KUBELET: Final = {
    "vm/overcommit_memory": "1",
    "vm/panic_on_oom": "0",
    "kernel/panic": "10",
    "kernel/panic_on_oops": "1",
    "kernel/keys/root_maxkeys": "1000000",
    "kernel/keys/root_maxbytes": "25000000",
}
_SET_BY: Final = {
    "net/nf_conntrack_max": "kube-proxy",
    "net/netfilter/nf_conntrack_max": "kube-proxy",
    "net/netfilter/nf_conntrack_tcp_timeout_established": "kube-proxy",
    "net/netfilter/nf_conntrack_tcp_timeout_close_wait": "kube-proxy",
    "net/ipv4/conf/all/route_localnet": "kube-proxy",
}
_READ_AT_START: Final = re.compile(
    r"/etc/(containerd|crio|docker)/(?!certs\.d/)|/etc/(default|sysconfig|kubernetes)/kubelet"
    r"|/var/lib/kubelet/(?!seccomp/)|/etc/systemd/system/"
    r"|/etc/rancher/(k3s|rke2)/(config|registries)\.yaml|/var/lib/rancher/(k3s|rke2)/agent/etc/(?!containerd/certs\.d/)"
    r"|/home/kubernetes/kubelet-config"
)
_OF_CONTAINERD: Final = re.compile(r"/etc/containerd/(config|[^/]*(?<!certs)\.d/[^/]+)\.toml")
_RUN_CONTAINERD: Final = frozenset({"containerd", *distributions.UNITS["containerd"]})
_NEVER_LIVE: Final = {
    re.compile(r"/etc/default/grub($|\.d/)"): "has no effect until the boot entries are generated; use kernelArguments",
    re.compile(r"/etc/sysctl\.(conf$|d/)"): "is read only at boot; use sysctls, which also sets the running kernel",
    re.compile(r"/etc/modules(-load\.d/|$)"): "is read only at boot; use kernelModules, which also loads the module",
}
_RELOADS: Final = re.compile(r"update-grub|grub2?-mkconfig|sysctl|modprobe")
_SELECTS_THE_SYSTEM: Final = ("root", "init", "rdinit")
_ESSENTIAL: Final = ("kubelet.service", "containerd.service", "crio.service")
_ESSENTIAL_PACKAGES: Final = ("kubelet", "containerd", "containerd.io", "cri-o", "runc")


def host_warnings(host: Host, path: str, *, has_interrupt: bool) -> Iterator[Fault]:
    """Yield the warnings about a declaration."""
    yield from _argument_warnings(host, path)
    yield from _inert_files(host, path, has_interrupt=has_interrupt)
    yield from _line_endings(host, path)
    missing = _OF_THE_KUBELET.keys() - set(map(path_of, host.sysctls))
    if host.kubelet.get("protectKernelDefaults") is True and missing:
        values = ", ".join(f"{key.replace('/', '.')}: {_OF_THE_KUBELET[key]}" for key in sorted(missing))
        message = f"stops the kubelet after a reboot, unless the host sets {values}; add them to sysctls"
        yield Fault(child(path, "kubelet", "protectKernelDefaults"), None, message)
    for key, value in host.sysctls.items():
        if (needed := _OF_THE_KUBELET.get(path_of(key))) and needed != str(value).strip():
            message = f"is set to {needed} by the kubelet, which with protectKernelDefaults does not start otherwise"
            yield Fault(entry(child(path, "sysctls"), key), None, f"{message}; write {needed}")
        if setter := _SET_BY.get(path_of(key)):
            message = f"is also set by {setter} when it starts, so another value does not last; remove it here"
            yield Fault(entry(child(path, "sysctls"), key), None, message)
    if host.os_packages and not has_interrupt:
        message = "can restart services beside workloads; to drain first, add interrupt: {type: noop}"
        yield Fault(child(path, "osPackages"), None, message)
    for index, package in enumerate(host.os_packages):
        if package.name in _ESSENTIAL_PACKAGES and package.state is Presence.ABSENT:
            yield Fault(
                child(path, "osPackages", index), package.name, "is removed; a node that needs it can run no pods"
            )
    for index, unit in enumerate(host.units):
        where = child(path, "units", index)
        if unit.name in _ESSENTIAL and (unit.state in (UnitState.STOPPED, UnitState.MASKED) or unit.enabled is False):
            yield Fault(where, unit.name, "is turned off; a node that needs it cannot run the Job that would undo this")
        if not has_interrupt and (unit.content is not None or unit.dropins):
            message = "is changed without an interrupt: systemd is reloaded beside workloads, and nothing is restarted"
            yield Fault(where, unit.name, f"{message}; add a service interrupt")
    for kind, items in (("files", host.files), ("lines", host.lines), ("configFiles", host.config_files)):
        for index, file in enumerate(each.path for each in items):
            if not has_interrupt and _READ_AT_START.match(normalized(file)):
                message = "is read only when its service starts; add a service interrupt"
                yield Fault(child(path, kind, index, "path"), file, message)
    for index, each in enumerate(host.files):
        if "PRIVATE KEY-----" in (each.content or ""):
            yield Fault(
                child(path, "files", index, "content"), None, "contains a private key; store it in a Secret instead"
            )


def restart_warnings(host: Host, path: str, interrupt: Interrupt | None) -> Iterator[Fault]:
    """Yield the edited units and the files of containerd that the package's interrupt does not restart (CFG-4)."""
    if interrupt is not None and interrupt.type is not InterruptType.REBOOT:
        yield from _unrestarted_units(host, path, interrupt)
    if interrupt is None or interrupt.type is not InterruptType.SERVICE:
        return
    if not _RUN_CONTAINERD.isdisjoint(each.removesuffix(".service") for each in interrupt.services):
        return
    for kind, items in (("files", host.files), ("lines", host.lines), ("configFiles", host.config_files)):
        for index, file in enumerate(each.path for each in items):
            if _OF_CONTAINERD.fullmatch(normalized(file)):
                message = "is read only when containerd starts; add containerd to the interrupt's services"
                yield Fault(child(path, kind, index, "path"), file, message)


def _unrestarted_units(host: Host, path: str, interrupt: Interrupt) -> Iterator[Fault]:
    listed = {each.removesuffix(".service") for each in interrupt.services if interrupt.type is InterruptType.SERVICE}
    restarted = listed.union(*(distributions.UNITS.get(each, ()) for each in listed))
    for index, unit in enumerate(host.units):
        runs = unit.state is UnitState.STARTED or (unit.state is None and bool(unit.dropins))
        is_edited = unit.content is not None or bool(unit.dropins)
        is_service = unit.name.endswith(".service") and "@." not in unit.name
        if is_service and runs and is_edited and unit.name.removesuffix(".service") not in restarted:
            message = "keeps its earlier settings after an edit, because nothing restarts it"
            yield Fault(child(path, "units", index), unit.name, f"{message}; list it in a service interrupt")


def _argument_warnings(host: Host, path: str) -> Iterator[Fault]:
    for index, argument in enumerate(host.kernel_arguments):
        where, (name, equals, _) = child(path, "kernelArguments", index), argument.partition("=")
        if equals and name in _SELECTS_THE_SYSTEM:
            message = "decides what the host boots, and a wrong value leaves it unreachable; set revertAfter"
            yield Fault(where, argument, f"{message}, and try one node first")
        elif index and not equals and name[:1].isdigit() and "=" in host.kernel_arguments[index - 1]:
            yield Fault(where, argument, "looks like the rest of an argument with a comma; quote the whole argument")


def _inert_files(host: Host, path: str, *, has_interrupt: bool) -> Iterator[Fault]:
    """Yield the files that nothing in the package puts into effect. No reboot reads those of GRUB."""
    if any(_RELOADS.search(script.apply) for script in host.scripts):
        return
    is_grub_updated = bool(host.kernel_arguments)
    for kind, paths in (("files", [f.path for f in host.files]), ("lines", [each.path for each in host.lines])):
        for index, file in enumerate(map(normalized, paths)):
            is_read = is_grub_updated if "grub" in file else has_interrupt or bool(host.sysctls and kind == "lines")
            for pattern, message in () if is_read else _NEVER_LIVE.items():
                if pattern.match(file):
                    yield Fault(child(path, kind, index, "path"), paths[index], message)


def _line_endings(host: Host, path: str) -> Iterator[Fault]:
    for index, file in enumerate(host.files):
        if _has_windows_shebang(file.content):
            message = "has a #! line that ends in a carriage return, so it cannot run; use LF line endings"
            yield Fault(child(path, "files", index, "content"), None, message)
    for index, script in enumerate(host.scripts):
        for name in (each for each in ("apply", "check", "undo") if _has_windows_shebang(getattr(script, each))):
            message = "has a #! line that ends in a carriage return and cannot run as written; every CRLF becomes LF"
            yield Fault(child(path, "scripts", index, name), None, f"{message}, also in data; use LF line endings")


def _has_windows_shebang(text: str | None) -> bool:
    return re.match(r"#![^\n]*\r\n", text or "") is not None
