"""Flag files on the host, which record the steps that succeeded so that a retry can skip them (AGT-4).

A flag is the file `flags/<package>/<version>/<step path>_<base64 of "<arguments>_<returncodes>">`.

Several modes can run the same program with the same arguments, and so can several packages that use one image. These
steps then share one flag file. To tell them apart, the file has a line for each mode and package in which the step
succeeded, such as `apply` or `apply of tuning-2`. A flag written by another agent implementation has no such lines, and
counts for every mode.
"""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from nodewright.agent import durable
from nodewright.agent.config import Step
from nodewright.agent.host import Host

ALL_CHECKED: Final = "_ALL_CHECKED"
START: Final = "START"
_UNINSTALLING: Final = "uninstalling"
"""The name of the file that shows that an uninstall has begun and not finished.

The name sorts after the version directories. So the file is removed last, and still exists if the removal of the flags
is interrupted.
"""

_MODE_LINE: Final = "mode: "
_LONGEST_NAME: Final = 255


class Flags:
    """The flag files of one package, which record the steps that have succeeded on the host."""

    def __init__(self, host: Host, root_dir: str, package: str, version: str, *, of_others: bool = True) -> None:
        self._package = host.path(f"{root_dir}/flags/{package}")
        self._version = self._package / version
        self._of_others = of_others
        """Whether to trust flags written by other agent implementations, which do not record the boot ID."""

    def started(self) -> None:
        """Create `flags/START`. Check steps can look for this file to see that an agent has run on the host."""
        path = self._package.parent / START
        if not path.exists():
            durable.make_directory(path.parent)
            path.touch(0o644)
            durable.sync_directory(path.parent)

    def is_done(self, step: Step, mode: str) -> bool:
        """Whether the step has already succeeded in this mode, for this version of the package."""
        for path in self._candidates(step):
            modes = _modes(path)
            if modes is not None and (mode in modes or (not modes and self._of_others)):
                return True
        return False

    def done(self, step: Step, mode: str) -> None:
        """Record that a step succeeded in this mode."""
        path = self._path(step)
        modes = _modes(path)
        if modes is None or (not modes and not self._of_others):
            durable.write(path, f"{_MODE_LINE}{mode}\n")
        elif modes and mode not in modes:
            durable.write(path, "".join(f"{_MODE_LINE}{each}\n" for each in sorted({*modes, mode})))

    def not_done(self, step: Step, mode: str) -> None:
        """Remove the record that a step succeeded in this mode. Call this before the step runs again."""
        for path in self._candidates(step):
            modes = _modes(path)
            if modes is None:
                continue
            others = modes - {mode}
            if others:
                durable.write(path, "".join(f"{_MODE_LINE}{each}\n" for each in sorted(others)))
            else:
                durable.remove(path)

    def all_checked(self, check_mode: str) -> None:
        """Record that all steps of a check mode, such as `apply-check`, succeeded."""
        for path in self._checked(check_mode):
            durable.write(path, "")

    def not_checked(self, check_mode: str) -> None:
        """Remove the files that `all_checked` wrote. Call this before the checks run again."""
        for path in self._checked(check_mode):
            durable.remove(path)

    def begin_uninstall(self) -> None:
        """Record that an uninstall has begun.

        An uninstall that is cancelled halfway may have undone steps that the flags still record as done. If
        `begin_version` finds this record, it therefore removes all flags of the package (CHG-9).
        """
        if self._package.is_dir():
            durable.write(self._package / _UNINSTALLING, "")

    def begin_version(self) -> None:
        """Remove the flags of the package's other versions, so that a rollback to such a version runs its steps again.

        If an uninstall began and did not finish, remove the flags of all versions.
        """
        if (self._package / _UNINSTALLING).exists():
            self.remove_all()
        if self._package.is_dir():
            for path in sorted(self._package.iterdir()):
                if path.name != self._version.name:
                    durable.remove_tree(path)

    def remove_all(self) -> None:
        """Remove all flags of the package."""
        durable.remove_tree(self._package)

    def _path(self, step: Step) -> Path:
        return next(self._candidates(step))

    def _candidates(self, step: Step) -> Iterator[Path]:
        """Yield the possible paths of the step's flag file: first this agent's, then that of other implementations."""
        arguments, returncodes = list(step.arguments), list(step.returncodes)
        yield self._named(step, f"{arguments}_{returncodes}")
        yield self._named(step, f"{json.dumps(arguments)}_{json.dumps(returncodes)}")

    def _named(self, step: Step, text: str) -> Path:
        path = f"{step.path}_{base64.b64encode(text.encode()).decode()}"
        # A slash in the base64 text creates a subdirectory, as it does in other agents.
        if max(len(part.encode()) for part in path.split("/")) > _LONGEST_NAME:
            path = f"{step.path}_sha256-{hashlib.sha256(text.encode()).hexdigest()}"
        return self._version / path

    def _checked(self, check_mode: str) -> tuple[Path, Path]:
        # "<mode>" can mean the check's name or the stage's, so write both files.
        stage = check_mode[: -len("-check")]
        return self._version / f"{check_mode}{ALL_CHECKED}", self._version / f"{stage}{ALL_CHECKED}"


def _modes(path: Path) -> set[str] | None:
    """Return the modes that a flag file lists, possibly an empty set. Return None if the file does not exist."""
    try:
        text = path.read_text("utf-8", "replace")
    except (FileNotFoundError, NotADirectoryError, IsADirectoryError):
        return None
    lines = text.splitlines()
    if not all(line.startswith(_MODE_LINE) for line in lines):
        return set()
    return {line[len(_MODE_LINE) :] for line in lines}
