"""Reads a package's `config.json` and validates it against `config.schema.json` (AGT-2)."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Any, Final

from nodewright.agent import schema
from nodewright.agent.errors import AgentError

FILE: Final = "config.json"
STEPS_DIR: Final = "skyhook_dir"
ROOT_FILES_DIR: Final = "root_dir"
CONFIGMAPS_DIR: Final = "configmaps"
ENV_ARGUMENT: Final = "env:"
ENCODING: Final = "utf-8-sig"
"""UTF-8, with or without the byte order mark that editors on Windows write."""

SCHEMA_FILE: Final = Path(__file__).with_name("config.schema.json")


@dataclass(frozen=True)
class Step:
    """One program of a package, as listed under a mode such as `apply` in `config.json`."""

    name: str
    path: str
    arguments: tuple[str, ...] = ()
    """The arguments as written in `config.json`. An `env:NAME` argument is expanded only when the step runs."""

    returncodes: tuple[int, ...] = (0,)
    on_host: bool = True
    idempotence: bool = False
    upgrade_step: bool = False
    env: Mapping[str, str] | None = None


@dataclass(frozen=True)
class PackageConfig:
    """A package as its `config.json` describes it."""

    name: str
    version: str
    expected_config_files: tuple[str, ...]
    modes: Mapping[str, tuple[Step, ...]]


def load(directory: Path) -> PackageConfig:
    """Read the package in `directory` and check that its expected config files exist. Raises AgentError."""
    config = read(directory)
    for name in config.expected_config_files:
        if not (directory / CONFIGMAPS_DIR / name).is_file():
            raise AgentError(
                f"{FILE}: expected_config_files: {CONFIGMAPS_DIR}/{name} is missing; "
                f"add the key {name} to the package's configMap"
            )
    return config


def read(directory: Path) -> PackageConfig:
    """Read the `config.json` in `directory`. Raises AgentError with one line per error."""
    path = directory / FILE
    try:
        text = path.read_text(ENCODING)
    except FileNotFoundError as error:
        raise AgentError(f"{path} is missing, so this directory is not a package") from error
    except UnicodeDecodeError as error:
        raise AgentError(f"{path} cannot be read: {not_utf8(error)}") from error
    except OSError as error:
        raise AgentError(f"{path} cannot be read: {error}") from error
    try:
        document = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise AgentError(f"{FILE} is not JSON: {error}") from error
    found = faults(document)
    if found:
        raise AgentError("\n".join(f"{FILE}: {each}" for each in found))
    return _parsed(document)


def not_utf8(error: UnicodeDecodeError) -> str:
    """Return the error message for a file that is not valid UTF-8."""
    line = error.object[: error.start].count(b"\n") + 1
    return f"line {line} is not UTF-8; save the file as UTF-8"


def faults(document: Any) -> list[str]:
    """Return the validation errors of a decoded `config.json`, each with its field path."""
    found = schema.faults(document, json.loads(SCHEMA_FILE.read_text("utf-8")))
    return found or [*_paths_that_lead_out(document)]


def _paths_that_lead_out(document: Mapping[str, Any]) -> list[str]:
    found = []
    for mode, steps in document["modes"].items():
        for index, step in enumerate(steps):
            path = PurePosixPath(step["path"])
            if path.is_absolute() or ".." in path.parts or "\0" in step["path"]:
                found.append(f"modes.{mode}[{index}].path: {step['path']!r} points outside {STEPS_DIR}/")
    for index, name in enumerate(document.get("expected_config_files", [])):
        if PurePosixPath(name).is_absolute() or ".." in PurePosixPath(name).parts:
            found.append(f"expected_config_files[{index}]: {name!r} points outside {CONFIGMAPS_DIR}/")
    return found


def _parsed(document: Mapping[str, Any]) -> PackageConfig:
    return PackageConfig(
        name=document["package_name"],
        version=document["package_version"],
        expected_config_files=tuple(document.get("expected_config_files", [])),
        modes={mode: tuple(_step(each) for each in steps) for mode, steps in document["modes"].items()},
    )


def _step(document: Mapping[str, Any]) -> Step:
    return Step(
        name=document["name"],
        path=document["path"],
        arguments=tuple(document.get("arguments", [])),
        returncodes=tuple(document.get("returncodes", [0])),
        on_host=document.get("on_host", True),
        idempotence=document.get("idempotence", False),
        upgrade_step=document.get("upgrade_step", False),
        env=document.get("env", {}),
    )
