"""A directory that plays the host, a package on it, and the agent run against both.

Steps are small shell scripts; `note` is what one says to be remembered in the file `ran` of the copy directory. Nothing
here needs root: steps run in the container, unless a test makes a userland for a chroot.
"""

import base64
import json
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import pytest

from nodewright.agent.arguments import parse
from nodewright.agent.main import run
from nodewright.agent.shutdown import Shutdown

COPY_DIR: Final = "/var/lib/skyhook/demo/tuning-1.2.3-uid-7"
STATE_DIR: Final = "/var/lib/skyhook/demo"
LOG_DIR: Final = "/var/log/skyhook/demo"
RESOURCE_ID: Final = "uid-7_tuning_1.2.3"
PROC_BOOT_ID: Final = "proc/sys/kernel/random/boot_id"


@dataclass
class Result:
    code: int
    out: str
    err: str

    @property
    def said(self) -> list[str]:
        """What steps wrote to standard output, without time."""
        lines = [line.partition(" ")[2] for line in self.out.splitlines()]
        return [line for line in lines if not line.startswith("nodewright-agent:")]


@dataclass
class Rig:
    root: Path
    environment: dict[str, str] = field(
        default_factory=lambda: {
            "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
            "SKYHOOK_ROOT_DIR": STATE_DIR,
            "SKYHOOK_LOG_DIR": LOG_DIR,
            "SKYHOOK_RESOURCE_ID": RESOURCE_ID,
            "COPY_RESOLV": "false",
        }
    )
    capture: pytest.CaptureFixture[str] | None = None

    def package(
        self,
        modes: Mapping[str, Sequence[Mapping[str, Any]]],
        *,
        name: str = "tuning",
        version: str = "1.2.3",
        scripts: Mapping[str, str] | None = None,
        root_files: Mapping[str, str] | None = None,
        **other: Any,
    ) -> None:
        """Puts a package into the copy directory, as its init container does; a step that names no script gets one that
        notes its name.
        """
        shutil.rmtree(self.copy_dir, ignore_errors=True)
        self.configure(modes, name=name, version=version, **other)
        named = {step["path"]: f"note {step['path']}" for steps in modes.values() for step in steps if "path" in step}
        for path, body in {**named, **(scripts or {})}.items():
            self.script(path, body)
        for path, text in (root_files or {}).items():
            file = self.copy_dir / "root_dir" / path
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)

    def configure(
        self, modes: Mapping[str, Any], *, name: str = "tuning", version: str = "1.2.3", **other: Any
    ) -> None:
        self.copy_dir.mkdir(parents=True, exist_ok=True)
        document = {
            "schema_version": "v1",
            "package_name": name,
            "package_version": version,
            "expected_config_files": [],
            "modes": modes,
            **other,
        }
        (self.copy_dir / "config.json").write_text(json.dumps(document))

    def script(self, path: str, body: str) -> None:
        file = self.copy_dir / "skyhook_dir" / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f'#!/bin/sh\nnote() {{ echo "$@" >> "$SKYHOOK_DIR/ran"; }}\n{body}\n')
        file.chmod(0o755)

    def run(self, mode: str, *more: str, shutdown: Shutdown | None = None) -> Result:
        """One start of the agent, in this process."""
        invocation = parse([mode, str(self.root), COPY_DIR, *more])
        assert self.capture is not None
        self.capture.readouterr()
        code = run(invocation, self.environment, shutdown or Shutdown())
        said = self.capture.readouterr()
        return Result(code, said.out, said.err)

    def interrupt(self, kind: str, *services: str, shutdown: Shutdown | None = None) -> Result:
        return self.run("interrupt", data(kind, *services), shutdown=shutdown)

    def host_program(self, name: str, body: str) -> None:
        """A program of the host, which interrupts run; the chroot gets a shell for it."""
        userland(self.root)
        file = self.root / "usr/bin" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f'#!/bin/sh\necho "{name} $*" >> /ran\n{body}\n')
        file.chmod(0o755)

    @property
    def copy_dir(self) -> Path:
        return self.root / COPY_DIR[1:]

    @property
    def state_dir(self) -> Path:
        return self.root / STATE_DIR[1:]

    @property
    def log_dir(self) -> Path:
        return self.root / LOG_DIR[1:]

    @property
    def flags_dir(self) -> Path:
        return self.state_dir / "flags"

    @property
    def markers_dir(self) -> Path:
        return self.state_dir / "interrupts/flags" / RESOURCE_ID

    @property
    def ran(self) -> list[str]:
        """What steps noted, in order."""
        return lines(self.copy_dir / "ran")

    @property
    def host_ran(self) -> list[str]:
        """What programs of the host ran."""
        return lines(self.root / "ran")

    def boot(self, boot_id: str) -> None:
        """The host has this boot ID from now on."""
        file = self.root / PROC_BOOT_ID
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"{boot_id}\n")

    def history(self, package: str = "tuning") -> Any:
        return json.loads((self.state_dir / f"history/{package}.json").read_text())

    def flags(self, version: str = "1.2.3", package: str = "tuning") -> set[str]:
        directory = self.flags_dir / package / version
        return {str(each.relative_to(directory)) for each in directory.rglob("*") if each.is_file()}


def step(name: str, path: str = "", **other: Any) -> dict[str, Any]:
    """A step in the container; its program has its name."""
    return {"name": name, "path": path or f"{name}.sh", "on_host": False, "returncodes": [0], **other}


def flag(path: str, arguments: Sequence[str] = (), returncodes: Sequence[int] = (0,)) -> str:
    """The name of a flag by AGT-4."""
    text = f"{list(arguments)}_{list(returncodes)}"
    return f"{path}_{base64.b64encode(text.encode()).decode()}"


def data(kind: str, *services: str) -> str:
    """DATA of an interrupt (CON-19)."""
    return base64.b64encode(json.dumps({"type": kind, "services": list(services)}).encode()).decode()


def lines(path: Path) -> list[str]:
    return path.read_text().splitlines() if path.exists() else []


def userland(root: Path, *programs: str) -> None:
    """A shell and these programs with their libraries, enough for a chroot."""
    (root / "bin").mkdir(exist_ok=True)
    for name in ("sh", *programs):
        program = Path(shutil.which(name) or name).resolve()
        listed = subprocess.run(["ldd", str(program)], capture_output=True, text=True, check=False).stdout
        for library in re.findall(r"(/\S+)", listed):
            target = root / library[1:]
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(library, target)
        shutil.copy(program, root / "bin" / name)
