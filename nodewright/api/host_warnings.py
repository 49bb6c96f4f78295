"""Admission warnings for host packages that are valid but probably do not work as intended (HST-7)."""

import re
from collections.abc import Iterator
from typing import Final

from nodewright.agent.declared.files import normalized
from nodewright.agent.declared.sysctls import path_of
from nodewright.api.host import Host, Presence, UnitState
from nodewright.api.shape import Fault, child, entry

_SET_BY: Final = {
    "vm/overcommit_memory": "the kubelet",
    "vm/panic_on_oom": "the kubelet",
    "kernel/panic": "the kubelet",
    "kernel/panic_on_oops": "the kubelet",
    "kernel/keys/root_maxkeys": "the kubelet",
    "kernel/keys/root_maxbytes": "the kubelet",
    "net/nf_conntrack_max": "kube-proxy",
    "net/netfilter/nf_conntrack_max": "kube-proxy",
    "net/netfilter/nf_conntrack_tcp_timeout_established": "kube-proxy",
    "net/netfilter/nf_conntrack_tcp_timeout_close_wait": "kube-proxy",
    "net/ipv4/conf/all/route_localnet": "kube-proxy",
}
_READ_AT_START: Final = re.compile(
    r"/etc/(containerd|crio|docker)/(?!certs\.d/)|/etc/(default|sysconfig|kubernetes)/kubelet"
    r"|/var/lib/kubelet/(?!seccomp/)|/etc/systemd/system/"
)
_ESSENTIAL: Final = ("kubelet.service", "containerd.service", "crio.service")
_ESSENTIAL_PACKAGES: Final = ("kubelet", "containerd", "containerd.io", "cri-o", "runc")


def host_warnings(host: Host, path: str, *, has_interrupt: bool) -> Iterator[Fault]:
    """Yield the warnings about a declaration."""
    for key in host.sysctls:
        if setter := _SET_BY.get(path_of(key)):
            message = f"is also set by {setter} when it starts, so another value does not last; remove it here"
            yield Fault(entry(child(path, "sysctls"), key), None, message)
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
    for kind, paths in (("files", [f.path for f in host.files]), ("lines", [each.path for each in host.lines])):
        for index, file in enumerate(paths):
            if not has_interrupt and _READ_AT_START.match(normalized(file)):
                message = "is read only when its service starts; add a service interrupt"
                yield Fault(child(path, kind, index, "path"), file, message)
    for index, each in enumerate(host.files):
        if "PRIVATE KEY-----" in (each.content or ""):
            yield Fault(
                child(path, "files", index, "content"), None, "contains a private key; store it in a Secret instead"
            )
