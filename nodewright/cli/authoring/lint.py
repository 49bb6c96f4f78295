"""Checks a package's files for problems that would make the package fail on a node (AGT-2, AGT-4, CON-18)."""

import difflib
import json
import stat
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any, Final

from nodewright.agent import config
from nodewright.agent.arguments import CHECK, INTERRUPT, STAGES
from nodewright.agent.errors import AgentError
from nodewright.agent.host import Host
from nodewright.cli.authoring.containment import contained_commands

PACKAGE_IN_IMAGE: Final = "skyhook-package"
"""The package's directory inside its image (CON-21)."""

_NOT_OVERRIDDEN: Final = ("STEP_ROOT", "SKYHOOK_DIR")
_SKIP_WHAT_IS_DONE: Final = ("apply", "post-interrupt")
_PROGRAMS_OF_INIT: Final = ("cp", "mkdir")
_ELF: Final = b"\x7fELF"
_MODES: Final = "modes."


class Severity(StrEnum):
    """The severity of a finding."""

    ERROR = "error"
    """The package would fail on a node."""
    WARNING = "warning"
    """The package may not do what its author intends."""


@dataclass(frozen=True)
class Finding:
    """One problem in a package."""

    severity: Severity
    where: str
    """A path in `config.json`, or a file of the package."""
    text: str

    def __str__(self) -> str:
        return f"{self.severity}: {self.where}: {self.text}"


class NoPackageError(Exception):
    """The given directory contains no package."""


def package_directory(directory: Path) -> Path:
    """Return `directory` if it is a package. If it is an unpacked image, return the package directory inside it."""
    for each in (directory, directory / PACKAGE_IN_IMAGE):
        if (each / config.FILE).is_file():
            return each
    raise NoPackageError(
        f"{directory} is not a package: it has neither {config.FILE} nor {PACKAGE_IN_IMAGE}/{config.FILE}; "
        "create a package with `nodewright package new NAME`"
    )


def lint(directory: Path) -> list[Finding]:
    """Return the problems of a package or of an image's root file system, errors first."""
    package = package_directory(directory)
    found = [*_image(directory)] if package != directory else []
    try:
        document = json.loads((package / config.FILE).read_text(config.ENCODING), object_pairs_hook=_without_doubles)
    except UnicodeDecodeError as error:
        return [*found, _error(config.FILE, f"cannot be read as JSON: {config.not_utf8(error)}")]
    except (OSError, ValueError, RecursionError) as error:
        return [*found, _error(config.FILE, f"cannot be read as JSON: {error}")]
    faults = [_of_schema(fault) for fault in config.faults(document)]
    found += faults or [*_unknown(document), *_steps(package, document["modes"]), *_names(document)]
    return sorted(found, key=lambda finding: finding.severity is not Severity.ERROR)


def _of_schema(fault: str) -> Finding:
    where, colon, text = fault.partition(": ")
    return _error(where if colon else config.FILE, text if colon else fault)


def _without_doubles(pairs: Sequence[tuple[str, Any]]) -> dict[str, Any]:
    names = [name for name, _ in pairs]
    for name in names:
        if names.count(name) > 1:
            raise ValueError(f"the key {name!r} appears twice")
    return dict(pairs)


def _unknown(document: Mapping[str, Any]) -> Iterator[Finding]:
    schema = json.loads(config.SCHEMA_FILE.read_text("utf-8"))
    places = [("", document, schema["properties"])]
    places += [
        (f"{_MODES}{mode}[{index}].", step, schema["$defs"]["step"]["properties"])
        for mode, steps in document["modes"].items()
        for index, step in enumerate(steps)
    ]
    for path, found, known in places:
        for name in found:
            if name not in known:
                meant = difflib.get_close_matches(name, known, n=1)
                yield _warning(
                    f"{path}{name}", "unknown field is ignored" + (f"; did you mean {meant[0]}?" if meant else "")
                )


def _names(document: Mapping[str, Any]) -> Iterator[Finding]:
    modes = document["modes"]
    for stage in STAGES:
        if modes.get(stage) and not modes.get(stage + CHECK):
            yield _warning(
                f"{_MODES}{stage}{CHECK}",
                f"has no steps, so nothing verifies the result of the {stage} steps",
            )
    if modes.get(INTERRUPT):
        yield _warning(f"{_MODES}{INTERRUPT}", "its steps never run: the NodeWright defines the interrupt")
    for mode, steps in modes.items():
        names = [step["name"] for step in steps]
        for name in sorted({name for name in names if names.count(name) > 1}):
            yield _warning(
                f"{_MODES}{mode}", f"several steps are named {name}, so their logs are stored under the same name"
            )
        if mode not in _SKIP_WHAT_IS_DONE:
            continue
        seen: list[Any] = []
        for index, step in enumerate(steps):
            same = (step["path"], step.get("arguments", []), step.get("returncodes", [0]))
            if same in seen and not step.get("idempotence", False):
                text = "an earlier step has the same path, arguments and returncodes, so this one is skipped"
                yield _error(f"{_MODES}{mode}[{index}]", f"{text}; give it different arguments")
            seen.append(same)


def _steps(package: Path, modes: Mapping[str, Sequence[Mapping[str, Any]]]) -> Iterator[Finding]:
    seen: set[str] = set()
    for mode, steps in modes.items():
        for index, step in enumerate(steps):
            where = f"{_MODES}{mode}[{index}]"
            if step["path"] not in seen:
                seen.add(step["path"])
                yield from _program(package / config.STEPS_DIR / step["path"], step["path"], f"{where}.path")
            for name in step.get("env", {}):
                if name in _NOT_OVERRIDDEN:
                    yield _error(f"{where}.env.{name}", "cannot be overridden: the agent sets it")
            for place, argument in enumerate(step.get("arguments", [])):
                name = argument.removeprefix(config.ENV_ARGUMENT)
                if argument.startswith(config.ENV_ARGUMENT) and name not in (*step.get("env", {}), *_NOT_OVERRIDDEN):
                    text = f"every NodeWright that uses the package has to set {name} in the package's env"
                    yield _warning(f"{where}.arguments[{place}]", text)


def _program(path: Path, name: str, where: str) -> Iterator[Finding]:
    file = f"{config.STEPS_DIR}/{name}"
    if not path.is_file():
        yield _error(where, f"{file} does not exist")
        return
    mode = path.stat().st_mode
    if not mode & stat.S_IXUSR:
        yield _error(file, f"is not executable; run: chmod +x {file}")
    if mode & stat.S_IWOTH:
        yield _warning(file, f"is world-writable; run: chmod o-w {file}")
    with path.open("rb") as opened:
        start = opened.read(256)
    first = start.partition(b"\n")[0]
    if not start.startswith((b"#!", _ELF)):
        yield _error(file, "is not a program; start a script with a line such as #!/bin/sh")
    elif start.startswith(b"#!") and first.endswith(b"\r"):
        yield _error(file, "has Windows line endings, so its interpreter is not found; convert them to LF")
    yield from (_warning(file, text) for text in contained_commands(path))


def _image(root: Path) -> Iterator[Finding]:
    """Check that the image has the programs that the init container needs to copy the package (CON-18)."""
    host = Host(str(root))
    try:
        if not host.path("/bin/sh").is_file():
            yield _error("/bin/sh", "is missing from the image; the init container needs this shell")
        for program in _PROGRAMS_OF_INIT:
            places = (f"/bin/{program}", f"/usr/bin/{program}", f"/usr/local/bin/{program}")
            if not any(host.path(place).is_file() for place in places):
                yield _error(program, "is missing from the image; the init container needs it to copy the package")
    except AgentError as error:
        yield _error(str(root), str(error))


def _error(where: str, text: str) -> Finding:
    return Finding(Severity.ERROR, where, text)


def _warning(where: str, text: str) -> Finding:
    return Finding(Severity.WARNING, where, text)
