"""Atomic file writes: after a reboot or a kill, a file has either its old or its new content (AGT-8).

The agent uses this module to change all files that record its progress: step flags, interrupt markers and the version
history.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

_MODE: Final = 0o644


def write(path: Path, text: str) -> None:
    """Replace the file's content, creating parent directories. Return once it is on disk."""
    make_directory(path.parent)
    with replacing(path) as temporary:
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, _MODE)
        with os.fdopen(descriptor, "wb") as file:
            file.write(text.encode())
    sync_directory(path.parent)


@contextlib.contextmanager
def replacing(path: Path) -> Iterator[Path]:
    """Yield a temporary path for the caller to write. Afterwards, sync that file and rename it to `path`.

    On failure the temporary file is removed, and the error names `path`.
    """
    temporary = temporary_name(path)
    try:
        yield temporary
        if not temporary.is_symlink():
            _sync(temporary, os.O_RDONLY)
        temporary.replace(path)
    except BaseException as error:
        with contextlib.suppress(OSError):
            temporary.unlink()
        if isinstance(error, OSError):
            raise OSError(error.errno, error.strerror, str(path)) from error
        raise


def temporary_name(path: Path) -> Path:
    """Return a temporary path in the same directory as the file.

    The same file always gets the same temporary name, so repeated crashes leave at most one temporary file behind. The
    temporary name is short, because the file's own name may already have the maximum length.
    """
    return path.parent / f".{hashlib.sha256(path.name.encode()).hexdigest()[:16]}.tmp"


def move(path: Path, target: Path) -> None:
    """Rename a file within its directory."""
    path.replace(target)
    sync_directory(path.parent)


def remove(path: Path) -> None:
    """Remove a file if it exists."""
    try:
        path.unlink()
    except FileNotFoundError:
        return
    sync_directory(path.parent)


def remove_tree(path: Path) -> None:
    """Remove a directory tree if it exists. Symbolic links are removed, not followed."""
    if path.is_symlink() or not path.is_dir():
        remove(path)
        return
    for entry in sorted(path.iterdir()):
        remove_tree(entry)
    path.rmdir()
    sync_directory(path.parent)


def make_directory(path: Path) -> None:
    """Create the directory and its parents."""
    missing = []
    while not path.is_dir():
        missing.append(path)
        path = path.parent
    for each in reversed(missing):
        with contextlib.suppress(FileExistsError):
            each.mkdir()
        sync_directory(each.parent)


def sync_directory(path: Path) -> None:
    """Flush the directory's entries to disk."""
    _sync(path, os.O_RDONLY | os.O_DIRECTORY)


def _sync(path: Path, flags: int) -> None:
    descriptor = os.open(path, flags | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
