"""The admission rules of host packages (HST-7). They also keep names and values from being read as code (HST-8)."""

import re
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import PurePosixPath
from typing import Any, Final

from nodewright.agent.declared import files, ledger
from nodewright.agent.declared.kernel import sysctls, sysfs
from nodewright.agent.declared.system import units
from nodewright.agent.formats import data
from nodewright.api.durations import DurationError, duration_seconds
from nodewright.api.everyday_validation import everyday_faults
from nodewright.api.host import (
    FORMAT_PATTERN,
    MODE_PATTERN,
    ConfigFile,
    ContentSource,
    Dropin,
    File,
    Host,
    KernelModule,
    Line,
    ModuleState,
    OsPackage,
    Presence,
    Script,
    Unit,
    UnitState,
)
from nodewright.api.host_keys import kubelet_faults, restarts_the_kubelet, value_faults
from nodewright.api.inspection import DAY
from nodewright.api.instants import NOT_AN_INSTANT, parse_instant
from nodewright.api.keys import is_dns_subdomain
from nodewright.api.nodewright import InterruptType, Package
from nodewright.api.shape import Fault, child, entry

_CONTROL: Final = re.compile(r"[\x00-\x08\x0a-\x1f\x7f\x85\u2028\u2029]")
_WORD: Final = r"""[^\s"'\\\x7f-\U0010ffff]"""
_NAME: Final = r"\w[-\w.]{0,120}"
_LONGEST_NAME: Final = 255
_LONGEST_PATH: Final = 4096
_LONGEST_ARGUMENTS: Final = 1024
_MOST_COMPARED: Final = 256
"""The search for conflicts compares lines and sysfs paths in pairs."""
_MOST_KEYS: Final = 512
_MOST_BYTES: Final = 1024 * 1024


def host_package_faults(package: Package, host: Host, path: str) -> Iterator[Fault]:
    """Yield the errors of a package that has `host`."""
    is_derived = package.config_map is host.configuration
    for name, is_set in (
        ("image", package.image),
        ("containerSHA", package.container_sha),
        ("configMap", package.config_map and not is_derived),
        ("configInterrupts", package.config_interrupts and not is_derived),
    ):
        if is_set:
            yield Fault(child(path, name), None, "cannot be used with host; remove it, or move host to another package")
    if host.kernel_arguments and (package.interrupt is None or package.interrupt.type is not InterruptType.REBOOT):
        message = "take effect only with a reboot; add interrupt: {type: reboot} to the package"
        yield Fault(child(path, "host", "kernelArguments"), None, message, reads=(child(path, "interrupt"),))
    if host.kubelet and not restarts_the_kubelet(package.interrupt):
        message = "takes effect only when the kubelet restarts; add interrupt: {type: service, services: [kubelet]}"
        yield Fault(child(path, "host", "kubelet"), None, message, reads=(child(path, "interrupt"),))
    yield from everyday_faults(package, host, path)
    yield from host_faults(host, child(path, "host"))


def host_faults(host: Host, path: str) -> Iterator[Fault]:
    """Yield the errors of a declaration. One that is too large gets no other check."""
    if exceeded := list(size_faults(host, path)):
        yield from exceeded
        return
    yield from _list(host.os_packages, child(path, "osPackages"), _os_package)
    yield from _list(host.files, child(path, "files"), _file, "path", files.normalized)
    yield from _nested(host.files, child(path, "files"))
    for index, line in enumerate(host.lines):
        yield from _line(line, child(path, "lines", index))
    for index, file in enumerate(host.config_files):
        yield from _config_file(file, child(path, "configFiles", index))
    yield from kubelet_faults(host.kubelet, child(path, "kubelet"))
    yield from _list(
        host.kernel_modules, child(path, "kernelModules"), _module, same=lambda name: name.replace("-", "_")
    )
    yield from _map(host.sysctls, child(path, "sysctls"), _sysctl, sysctls.path_of)
    yield from _map(host.sysfs, child(path, "sysfs"), _sysfs, sysfs.path_of)
    for index, argument in enumerate(host.kernel_arguments):
        what = "one kernel argument without spaces, quotes or backslashes, such as iommu=pt"
        yield from _form(argument, child(path, "kernelArguments", index), rf"\w{_WORD}*", what)
    yield from _list(host.units, child(path, "units"), _unit)
    yield from _list(host.scripts, child(path, "scripts"), _script)
    yield from _os_updates(host, child(path, "osUpdates"))
    yield from _uptime(host, path)


def size_faults(host: Host, path: str) -> Iterator[Fault]:
    """Yield the limits that a declaration exceeds."""
    for name, count in (
        ("configFiles", sum(len(each.remove) + len(list(data.leaves(each.set))) for each in host.config_files)),
        ("kubelet", len(list(data.leaves(host.kubelet)))),
    ):
        if count > _MOST_KEYS:
            yield Fault(child(path, name), None, f"has more than {_MOST_KEYS} keys; use whole files")
    if len(" ".join(host.kernel_arguments)) > _LONGEST_ARGUMENTS:
        message = f"have more than {_LONGEST_ARGUMENTS} characters and may not fit on the command line; shorten them"
        yield Fault(child(path, "kernelArguments"), None, message)
    for name, count in (("lines", len(host.lines)), ("sysfs", len(host.sysfs))):
        if count > _MOST_COMPARED:
            yield Fault(child(path, name), None, f"has more than {_MOST_COMPARED} items; use whole files or wildcards")
    if sum(len(text.encode()) for text in host.configuration.values()) > _MOST_BYTES:
        yield Fault(path, None, "is larger than a ConfigMap (1 MiB); use contentFrom for large files")


def _list(
    items: Sequence[Any],
    path: str,
    check: Callable[[Any, str], Iterator[Fault]],
    field: str = "name",
    same: Callable[[str], str] = str,
) -> Iterator[Fault]:
    for index, item in enumerate(items):
        yield from check(item, child(path, index))
    yield from _repeats({child(path, index, field): getattr(item, field) for index, item in enumerate(items)}, same)


def _map(
    values: Mapping[str, int | str],
    path: str,
    check: Callable[[str, str, str], Iterator[Fault]],
    same: Callable[[str], str],
) -> Iterator[Fault]:
    for key, value in values.items():
        yield from check(key, str(value), entry(path, key))
        yield from _one_line(str(value), entry(path, key))
        if isinstance(value, int) and not -(2**63) <= value < 2**63:
            yield Fault(entry(path, key), value, "is too large for an integer of the API; put it in quotes")
    yield from _repeats({entry(path, key): key for key in values}, same)


def _repeats(names: Mapping[str, str], same: Callable[[str], str]) -> Iterator[Fault]:
    seen: set[str] = set()
    for path, name in names.items():
        if name and same(name) in seen:
            yield Fault(path, name, "is listed twice; remove one of the two")
        seen.add(same(name))


def _os_package(package: OsPackage, path: str) -> Iterator[Fault]:
    # apt reads a trailing `-` as a removal, and both tools read these suffixes as a file.
    name = r"\w[-\w+.:]*(?<!-)(?<!\.rpm)(?<!\.deb)"
    yield from _form(package.name, child(path, "name"), name, "a package name, such as open-iscsi")
    if package.version is not None:
        yield from _form(
            package.version, child(path, "version"), r"\w[-\w+.:~^]*(?<!-)", "an exact version, such as 2.1.8-1"
        )
    if package.state is Presence.ABSENT:
        yield from _unused(path, package.state, version=package.version)


def _os_updates(host: Host, path: str) -> Iterator[Fault]:
    for name in ("exclude", "include"):
        for index, pattern in enumerate(getattr(host.os_updates, name, ())):
            what = "a package name, which may contain * and ?, such as linux-*"
            yield from _form(pattern, child(path, name, index), r"[\w*?\[][-\w+.*?!\[\]]{0,127}", what)
    if host.os_updates is not None and (kept := host.os_updates.keep_kernels) is not None and kept < 2:
        yield Fault(child(path, "keepKernels"), kept, "must be 2 or more: the running kernel and a new one")


def _uptime(host: Host, path: str) -> Iterator[Fault]:
    if host.booted_after is not None and parse_instant(host.booted_after) is None:
        yield Fault(child(path, "bootedAfter"), host.booted_after, NOT_AN_INSTANT)
    try:
        is_valid = host.max_uptime is None or duration_seconds(host.max_uptime) >= DAY
    except DurationError:
        is_valid = False
    if not is_valid:
        yield Fault(child(path, "maxUptime"), host.max_uptime, "must be a duration of 24h or more, such as 720h")


def _file(file: File, path: str) -> Iterator[Fault]:
    yield from _file_path(file.path, child(path, "path"))
    if file.state is Presence.ABSENT:
        yield from _unused(path, file.state, content=file.content, contentFrom=file.content_from)
        yield from _unused(path, file.state, validate=file.validate_with or None)
    elif (file.content is None) == (file.content_from is None):
        message = 'needs exactly one of content and contentFrom; for an empty file, write content: ""'
        yield Fault(path, None, message, reads=(path,))
    yield from _command(file.validate_with, child(path, "validate"))
    if file.content_from is not None:
        yield from _source(file.content_from, child(path, "contentFrom"))
    if file.mode is not None:
        yield from _form(file.mode, child(path, "mode"), MODE_PATTERN, 'an octal mode, such as "0644"')
    for name, value in (("owner", file.owner), ("group", file.group)):
        if value is not None:
            yield from _form(
                str(value), child(path, name), r"\d{1,9}|[a-zA-Z_][-\w.]*", "a name or an ID, such as root"
            )


def _nested(declared: Sequence[File], path: str) -> Iterator[Fault]:
    names = {files.normalized(file.path) for file in declared} - {"/"}
    for index, file in enumerate(declared):
        if not names.isdisjoint(map(str, PurePosixPath(file.path[:_LONGEST_PATH]).parents)):
            yield Fault(child(path, index, "path"), file.path, "is below another listed file; directories need no item")


def _source(source: ContentSource, path: str) -> Iterator[Fault]:
    if (source.secret_key_ref is None) == (source.config_map_key_ref is None):
        yield Fault(path, None, "needs exactly one of secretKeyRef and configMapKeyRef", reads=(path,))
    for name, reference in (("secretKeyRef", source.secret_key_ref), ("configMapKeyRef", source.config_map_key_ref)):
        if reference is not None:
            if not is_dns_subdomain(reference.name):
                yield Fault(
                    child(path, name, "name"), reference.name, "must name an object in the operator's namespace"
                )
            yield from _form(reference.key, child(path, name, "key"), r"[-\w.]{1,253}", "a key, such as ca.crt")


def _line(line: Line, path: str) -> Iterator[Fault]:
    yield from _file_path(line.path, child(path, "path"))
    if not line.line and (line.state is Presence.PRESENT or line.match is None):
        yield Fault(child(path, "line"), None, "is required", reads=(path,))
    yield from _one_line(line.line or "", child(path, "line"))
    yield from _expression(line.match or "", child(path, "match"))
    yield from _expression(line.before or "", child(path, "before"))
    if line.state is Presence.ABSENT:
        yield from _unused(path, line.state, before=line.before)
    yield from _command(line.validate_with, child(path, "validate"))


def _expression(text: str, path: str) -> Iterator[Fault]:
    yield from _one_line(text, path)
    try:
        with warnings.catch_warnings(action="error"):  # such as for [[:space:]], which Python would misread
            re.compile(text)
    except (re.error, Warning, RecursionError, OverflowError) as error:
        yield Fault(path, text, f"is not a regular expression in Python's syntax: {error}")


def _config_file(file: ConfigFile, path: str) -> Iterator[Fault]:
    yield from _file_path(file.path, child(path, "path"))
    if file.format is not None:
        yield from _form(file.format, child(path, "format"), FORMAT_PATTERN, "JSON, YAML or TOML")
    if not file.set and not file.remove:
        yield Fault(path, None, "changes nothing; add set or remove", reads=(path,))
    yield from value_faults(file.set, child(path, "set"))
    for index, names in enumerate(file.remove):
        if not names:
            where = child(path, "remove", index)
            yield Fault(where, None, "is empty; list the names that lead to the key", reads=(where,))
    yield from _command(file.validate_with, child(path, "validate"))


def _command(command: Sequence[str], path: str) -> Iterator[Fault]:
    if command:
        what = 'one program; list each argument on its own, as in [sshd, -t, -f, "{path}"]'
        yield from _form(command[0], child(path, 0), r"\S+", what)
    for index, argument in enumerate(command[1:], 1):
        if "\0" in argument:
            yield Fault(child(path, index), argument, "contains a null character, which no argument can have")


def _module(module: KernelModule, path: str) -> Iterator[Fault]:
    yield from _form(module.name, child(path, "name"), r"\w[-\w]{0,63}", "a module name, such as br_netfilter")
    for index, parameter in enumerate(module.parameters):
        what = "one parameter without spaces, quotes or backslashes, such as max_part=8"
        yield from _form(parameter, child(path, "parameters", index), rf"{_NAME}(={_WORD}*)?", what)
    if module.state is ModuleState.BLOCKED:
        yield from _unused(path, module.state, parameters=module.parameters or None)


def _sysctl(key: str, value: str, path: str) -> Iterator[Fault]:
    if "*" in key:
        advice = "list each key, such as those for all and default, or write the pattern to /etc/sysctl.d with files"
        yield Fault(path, key, f"has a wildcard; {advice} and restart systemd-sysctl in the interrupt")
        return
    yield from _form(key, path, r"(?=.{,200}$)\w+([./][-\w:@+]+)+", "a sysctl key, such as vm.swappiness")


def _sysfs(key: str, value: str, path: str) -> Iterator[Fault]:
    pattern = r"(?!.*(\*\*|\.\.))-?/sys(/[-\w.:,@+*]+)+"
    yield from _form(key, path, pattern, "an absolute path below /sys without .. or **, such as /sys/block/*/ro")
    if not value.strip():
        yield Fault(path, None, "is required")


def _unit(unit: Unit, path: str) -> Iterator[Fault]:
    yield from _form(unit.name, child(path, "name"), units.NAME.pattern, "a full unit name, such as iscsid.service")
    yield from _list(unit.dropins, child(path, "dropins"), _dropin)
    if unit.state is UnitState.MASKED:
        yield from _unused(path, unit.state, content=unit.content, enabled=unit.enabled or None)
    elif "@." in unit.name and (unit.state or unit.enabled):
        yield Fault(child(path, "name"), unit.name, "is a template; set state and enabled on one of its instances")


def _dropin(dropin: Dropin, path: str) -> Iterator[Fault]:
    yield from _form(dropin.name, child(path, "name"), rf"{_NAME}\.conf", "a file name that ends in .conf")
    if not dropin.content:
        yield Fault(child(path, "content"), None, "is required")


def _script(script: Script, path: str) -> Iterator[Fault]:
    yield from _form(script.name, child(path, "name"), _NAME, "a name of letters, digits, `-`, `_` and `.`")
    if not script.apply.strip():
        yield Fault(child(path, "apply"), None, "is required")
    if script.check is not None and not script.check.strip():
        yield Fault(child(path, "check"), None, "is empty, so apply would never run; write a check or remove the field")
    if script.recurring and script.check is None:
        message = "needs a check that says when apply must run again; add one"
        yield Fault(child(path, "recurring"), True, message, reads=(child(path, "check"),))


def _file_path(text: str, path: str) -> Iterator[Fault]:
    yield from _form(text, path, r"(?!.*/\.\.(/|$))/.*[^/](?<!/\.)", "the absolute path of a file, without .. in it")
    if f"{files.normalized(text)}/".startswith(("/proc/", "/sys/", "/dev/", f"{ledger.DIRECTORY}/")):
        yield Fault(path, text, "belongs to the kernel or to NodeWright; use sysctls, sysfs or another path")
    if any(len(name.encode()) > _LONGEST_NAME for name in text.split("/")):
        yield Fault(path, None, f"has a name of more than {_LONGEST_NAME} bytes; shorten it")


def _unused(path: str, state: str, **fields: object) -> Iterator[Fault]:
    for name, value in fields.items():
        if value is not None:
            yield Fault(child(path, name), None, f"cannot be used with state: {state}; remove one of them")


def _form(text: str, path: str, pattern: str, what: str) -> Iterator[Fault]:
    if not text:
        yield Fault(path, None, "is required")
    elif _CONTROL.search(text):
        yield from _one_line(text, path)
    elif re.fullmatch(pattern, text, re.ASCII) is None:
        yield Fault(path, text, f"must be {what}")


def _one_line(text: str, path: str) -> Iterator[Fault]:
    if _CONTROL.search(text):
        yield Fault(path, text, "contains a line break or a control character; write it on one line, without | or >")
