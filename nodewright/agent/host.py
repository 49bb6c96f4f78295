"""Access to the host's file system below ROOT_MOUNT, with symbolic links resolved as on the host.

A link `/var/lib/skyhook -> /data/skyhook` points to the host's `/data`, not the container's. Always resolve host paths
with `Host.path` instead of joining them to ROOT_MOUNT.
"""

from __future__ import annotations

import contextlib
import errno
import filecmp
import os
import shutil
import stat
from pathlib import Path, PurePosixPath
from typing import Final

from nodewright.agent import durable
from nodewright.agent.errors import AgentError

_MAX_LINKS: Final = 40
_LABEL: Final = "security.selinux"
_BOOT_ID: Final = "/proc/sys/kernel/random/boot_id"


class Host:
    """The host whose root is mounted at `root_mount`."""

    def __init__(self, root_mount: str) -> None:
        self.root = Path(root_mount).resolve()
        if not self.root.is_dir():
            raise AgentError(f"ROOT_MOUNT {root_mount} is not a directory; mount the host's root there")

    @property
    def is_this_one(self) -> bool:
        """Whether the agent runs on the host itself, so that no chroot is needed."""
        return self.root == Path("/")

    def path(self, path: str, *, follow_last: bool = True) -> Path:
        """Translate a path on the host to the matching path below `root_mount`.

        A `..` in the path never leads above the host's root.
        """
        parts = list(reversed(absolute(path).parts[1:]))
        resolved: list[str] = []
        links = 0
        while parts:
            part = parts.pop()
            if part == "..":
                del resolved[-1:]
                continue
            here = self.root.joinpath(*resolved, part)
            if not here.is_symlink() or (not parts and not follow_last):
                resolved.append(part)
                continue
            links += 1
            if links > _MAX_LINKS:
                raise AgentError(f"{path} on the host: too many symbolic links")
            target = PurePosixPath(here.readlink())
            if target.is_absolute():
                resolved = []
            parts.extend(reversed([each for each in target.parts if each != "/"]))
        return self.root.joinpath(*resolved)

    def boot_id(self) -> str:
        """Return the host's boot ID.

        If the host's /proc cannot be read, use the container's /proc, which belongs to the same kernel.
        """
        for path in (self.path(_BOOT_ID), Path(_BOOT_ID)):
            try:
                return path.read_text("ascii").strip()
            except (OSError, ValueError):
                continue
        raise AgentError(f"the host's boot ID cannot be read from {_BOOT_ID}")

    def copy_tree(self, source: Path, target: str) -> int:
        """Copy the content of `source` to `target` on the host, and return how many files changed.

        Permissions and symbolic links are preserved.

        A file is replaced by a rename, which also works for a running program. Identical files are skipped.
        """
        changed = 0
        self._directory(target, source)
        for entry in sorted(source.iterdir()):
            there = f"{target.rstrip('/')}/{entry.name}"
            if entry.is_dir() and not entry.is_symlink():
                changed += self.copy_tree(entry, there)
            elif entry.is_symlink() or entry.is_file():
                changed += self._copy(entry, there)
        return changed

    def _directory(self, target: str, source: Path) -> None:
        path = self.path(target)
        if path.is_dir():
            return
        if path.exists():
            raise AgentError(f"{target} is a file on the host but a directory in the package")
        durable.make_directory(path)
        path.chmod(stat.S_IMODE(source.stat().st_mode))

    def _copy(self, source: Path, target: str) -> int:
        # A file is written through the host's link; a link replaces the existing entry.
        path = self.path(target, follow_last=not source.is_symlink())
        if path.is_dir() and not path.is_symlink():
            raise AgentError(f"{target} is a directory on the host but a file in the package")
        # Leave device files alone: the link of a masked unit points to /dev/null.
        if _same(source, path) or (path.exists() and not path.is_symlink() and not path.is_file()):
            return 0
        try:
            _replace(source, path)
        except OSError as error:
            # A file that is a mount point cannot be renamed over, and it may be writable in a read-only directory.
            if error.errno not in (errno.EBUSY, errno.EROFS) or path.is_symlink() or not path.is_file():
                raise
            if not source.is_symlink():
                _overwrite(source, path)
            elif error.errno == errno.EBUSY:
                raise AgentError(
                    f"{target} on the host is a mount point, which a link cannot replace; "
                    "put a regular file in the package instead"
                ) from error
            else:
                raise
        return 1


def absolute(path: str) -> PurePosixPath:
    """Make a host path absolute. A relative path starts at the host's root."""
    return PurePosixPath("/") / path


def _replace(source: Path, path: Path) -> None:
    with durable.replacing(path) as temporary:
        durable.remove(temporary)
        if source.is_symlink():
            temporary.symlink_to(source.readlink())
        else:
            # Not copy2, which would also copy the SELinux label of the package's directory.
            shutil.copyfile(source, temporary)
            if path.exists():
                _take_over(path, temporary)
            shutil.copymode(source, temporary)


def _overwrite(source: Path, path: Path) -> None:
    """Overwrite the existing file instead of renaming a new file over it.

    This is not atomic. If the agent crashes during the write, the next attempt writes the file again.
    """
    with source.open("rb") as new, path.open("r+b") as file:
        shutil.copyfileobj(new, file)
        file.truncate()
        os.fsync(file.fileno())
    shutil.copymode(source, path)


def _take_over(old: Path, new: Path) -> None:
    """Give `new` the owner and SELinux label of `old`. Otherwise a service might be unable to read the new file."""
    owned = old.stat()
    with contextlib.suppress(OSError):  # a user namespace may not map the owner
        os.chown(new, owned.st_uid, owned.st_gid)
    with contextlib.suppress(OSError, AttributeError):  # no SELinux, or an older Python on musl
        os.setxattr(new, _LABEL, os.getxattr(old, _LABEL))


def _same(source: Path, target: Path) -> bool:
    if source.is_symlink() or target.is_symlink():
        return source.is_symlink() and target.is_symlink() and source.readlink() == target.readlink()
    if not target.is_file() or stat.S_IMODE(source.stat().st_mode) != stat.S_IMODE(target.stat().st_mode):
        return False
    return filecmp.cmp(source, target, shallow=False)
