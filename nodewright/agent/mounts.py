"""Handles `noexec` and read-only mounts on the host (AGT-9)."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final, NamedTuple

from nodewright.agent.errors import AgentError

_CLONE_NEWNS: Final = 0x20000
_MS_REMOUNT: Final = 0x20
_MS_BIND: Final = 0x1000
_MS_REC: Final = 0x4000
_MS_SLAVE: Final = 0x80000
_NOEXEC: Final = 0x8
_KEPT_FLAGS: Final = 0x7
"""The mount flags that a remount must preserve: read-only, nosuid and nodev.

Like `_NOEXEC`, they have the same values in statvfs(2) and mount(2).
"""


class Mount(NamedTuple):
    """A mounted file system. `point` is a path of this process."""

    device: str
    point: Path
    type: str


def table() -> list[Mount]:
    """Return this process's mounts, or none if /proc is missing."""
    try:
        lines = Path("/proc/self/mountinfo").read_bytes().split(b"\n")
    except OSError:
        return []
    rows = [[os.fsdecode(_unescaped(field)) for field in line.split(b" ")] for line in lines if line]
    return [Mount(row[2], Path(row[4]), row[row.index("-") + 1]) for row in rows]


def is_noexec(directory: Path) -> bool:
    """Whether the directory is on a `noexec` mount, where programs cannot run."""
    return bool(os.statvfs(directory).f_flag & _NOEXEC)


def allow_exec(directory: Path, root: Path) -> None:
    """Let this process and its children run programs in `directory`. The host's own mounts do not change.

    The process gets a mount namespace of its own, in which the directory is mounted over itself without `noexec`.
    `root` is where the host's root is mounted.
    """
    mount = mount_point(directory, root)
    path = os.fsencode(directory)
    try:
        flags = os.statvfs(directory).f_flag & _KEPT_FLAGS
        libc("unshare", _CLONE_NEWNS)
        _mount(None, b"/", _MS_REC | _MS_SLAVE)  # first, so that nothing propagates to the host
        _mount(path, path, _MS_BIND | _MS_REC)
        _mount(None, path, _MS_REMOUNT | _MS_BIND | flags)
    except (OSError, ImportError) as error:
        raise AgentError(
            f"{mount} is mounted noexec on the host, and the package's directory cannot be made executable ({error}); "
            "set the operator's COPY_DIR_ROOT to a directory on a mount that allows programs"
        ) from error


def read_only(error: OSError, root: Path) -> str:
    """Return the error message for a write to a read-only mount (EROFS).

    The message names the file and the mount by their paths on the host.
    """
    path = Path(error.filename)
    named = Path("/") / path.relative_to(root) if path.is_relative_to(root) else path
    return f"{named} cannot be written, because {mount_point(path, root)} is mounted read-only on the host"


def mount_point(path: Path, root: Path) -> str:
    """Return the mount point that contains `path`, as a path on the host.

    `root` is where the host's root is mounted.
    """
    points = {mount.point for mount in table()}
    for each in (path, *path.parents):
        if each.is_relative_to(root) and (each in points or os.path.ismount(each)):
            return str(Path("/") / each.relative_to(root))
    return "/"


def _unescaped(field: bytes) -> bytes:
    return re.sub(rb"\\([0-7]{3})", lambda found: bytes([int(found[1], 8)]), field)


def _mount(source: bytes | None, target: bytes, flags: int) -> None:
    import ctypes

    libc("mount", source, target, None, ctypes.c_ulong(flags), None)


def libc(name: str, *arguments: object) -> None:
    """Call a function of the C library. Raises `OSError` if it fails, and `ImportError` without `ctypes`."""
    import ctypes  # optional in some builds of Python

    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments) != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{name}: {os.strerror(number)}")
