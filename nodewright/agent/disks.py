"""Flushes the host's disks, so that a record of success is never more durable than the work itself (AGT-8).

`sync` would also wait for network file systems and for the volumes of workloads. One unreachable NFS server would then
block every package, including one that repairs the mount.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Callable, Final

from nodewright.agent import mounts
from nodewright.agent.errors import AgentError

_LOCAL: Final = frozenset(
    {"bcachefs", "btrfs", "exfat", "ext2", "ext3", "ext4", "f2fs", "jfs", "overlay", "ubifs", "vfat", "xfs", "zfs"}
)
_OF_WORKLOADS: Final = re.compile(r"/pods/[^/]+/volume|/plugins/kubernetes\.io/|/(rootfs|merged)(/|$)")
"""Matches where the kubelet mounts volumes, and where container runtimes mount root file systems."""


def flush(root: Path, warn: Callable[[str], None]) -> None:
    """Wait until the host's local file systems have stored all writes. `root` is where the host's root is mounted.

    Raises `AgentError` if that fails for the root file system. Another disk only causes a warning, because a broken
    data disk must not stop all packages.
    """
    for point in _file_systems(root, mounts.table()):
        try:
            _sync(point)
        except OSError as error:
            problem = f"{Path('/') / point.relative_to(root)} on the host cannot be flushed to disk: {error.strerror}"
            if point == root:
                raise AgentError(f"{problem}; check the disk and the kernel's log") from error
            warn(problem)


def _file_systems(root: Path, table: Sequence[mounts.Mount]) -> list[Path]:
    """Return one mount point of each file system to flush."""
    visible = {mount.point: mount for mount in table if mount.point.is_relative_to(root)}
    found: dict[str, Path] = {}
    for point, mount in sorted(visible.items()):
        if point == root or (mount.type in _LOCAL and not _OF_WORKLOADS.search(f"/{point.relative_to(root)}")):
            found.setdefault(mount.device, point)
    return list(found.values())


def _sync(point: Path) -> None:
    with contextlib.suppress(FileNotFoundError):  # unmounted in the meantime
        descriptor = os.open(point, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        try:
            mounts.libc("syncfs", descriptor)
        except ImportError:
            os.sync()
        finally:
            os.close(descriptor)
