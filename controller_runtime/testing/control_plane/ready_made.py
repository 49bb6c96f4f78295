"""Finds the programs of a control plane and Helm, and builds with Go only those that are not ready-made.

Each program comes from the first source that has it:

1. the folder that ``$NODEWRIGHT_PROGRAMS`` names;
2. an earlier build in the cache;
3. conda-forge, if ``micromamba`` is on the PATH. It has no usable etcd;
4. a build with Go.

``NODEWRIGHT_PROGRAMS=newest`` skips the sources 1 and 3, whose versions may be older than those in ``go.mod``.
"""

import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import IO, Final

from controller_runtime.testing.control_plane import build
from controller_runtime.testing.control_plane.build import BuildError, Programs

VARIABLE: Final = "NODEWRIGHT_PROGRAMS"
NEWEST: Final = "newest"
CONDA_KUBERNETES: Final = "1.34.3"
CONDA_HELM: Final = "4.2.0"
_SERVERS: Final = ("kube-apiserver", "kube-controller-manager")
_CONTROL_PLANE: Final = ("etcd", *_SERVERS, "kubectl")
_INSTALL_SECONDS: Final = 600


def find_programs(*, progress: IO[str] | None = None) -> Programs:
    """Return the programs of a control plane, installing or building what is missing.

    They are in one folder below ``control-plane`` in the cache. Raises the same errors as ``build_programs``.
    """
    if (found := cached_programs()) is not None:
        return found
    paths = _present()
    if not _wants_newest() and any(name not in paths for name in _CONTROL_PLANE[1:]):
        folder = conda_kubernetes(CONDA_KUBERNETES, progress=progress)
        paths = _programs_in(folder, _CONTROL_PLANE[1:]) | paths
    if not paths:
        return build.build_programs(progress=progress)
    paths |= {name: build.build_one(name, progress=progress) for name in _CONTROL_PLANE if name not in paths}
    folder = _linked_folder()
    folder.mkdir(parents=True, exist_ok=True)
    for name, path in paths.items():  # each link appears atomically, since other processes may do the same
        link = folder / f"{name}.{os.getpid()}"
        link.unlink(missing_ok=True)
        link.symlink_to(path)
        link.rename(folder / name)
    return Programs(folder)


def cached_programs() -> Programs | None:
    """Return what ``find_programs`` would, or None if it would first have to install, build or link something."""
    built = build.built_programs()
    if _wants_newest() or (built is not None and not _named()):
        return built
    linked = _programs_in(folder := _linked_folder(), _CONTROL_PLANE)
    return Programs(folder) if len(linked) == len(_CONTROL_PLANE) else None


def check_findable() -> None:
    """Raise ``GoMissingError`` if a program of the control plane can only be built, and Go is not installed."""
    if cached_programs() is None:
        installable = _CONTROL_PLANE[1:] if shutil.which("micromamba") and not _wants_newest() else ()
        if not {*_present(), *installable} >= set(_CONTROL_PLANE):
            build.check_buildable()


def find_helm(*, progress: IO[str] | None = None) -> Path:
    """Return Helm, installing or building it if necessary. Raises the same errors as ``build_programs``."""
    found = _named().get("helm") or build.built_helm()
    if found is None and not _wants_newest():
        folder = from_conda_forge(f"helm-{CONDA_HELM}", [f"kubernetes-helm={CONDA_HELM}"], progress=progress)
        found = _programs_in(folder, ["helm"]).get("helm")
    return found or build.build_helm(progress=progress)


def conda_kubernetes(version: str, *, progress: IO[str] | None = None) -> Path | None:
    """Return the folder with conda-forge's servers and kubectl of this version, as ``from_conda_forge`` does."""
    packages = [f"kubernetes-{part}={version}" for part in ("server", "client")]
    return from_conda_forge(f"kubernetes-{version}", packages, progress=progress)


def from_conda_forge(name: str, packages: Sequence[str], *, progress: IO[str] | None = None) -> Path | None:
    """Return the folder with the programs of these packages, which are installed once into the cache under ``name``.

    Return None without micromamba, or if the installation fails. ``progress`` (default: standard error) shows why.
    """
    prefix, out = build.cache_root() / name, progress or sys.stderr
    if _is_installed(prefix):
        return prefix / "bin"
    if (micromamba := shutil.which("micromamba")) is None:
        return None
    prefix.parent.mkdir(parents=True, exist_ok=True)
    with build.locked(prefix.with_name(f"{name}.lock"), out):
        if not _is_installed(prefix):
            out.write(f"control plane: installing {' and '.join(packages)} from conda-forge, once for this machine\n")
            out.flush()
            shutil.rmtree(prefix, ignore_errors=True)
            channel = ["--override-channels", "-c", "conda-forge"]
            problem = _failure([micromamba, "create", "-q", "-y", "-p", str(prefix), *channel, *packages])
            if problem or not (prefix / "bin").is_dir():  # an interrupted micromamba can exit with 0
                out.write(f"control plane: micromamba failed: {problem or 'it installed no program'}\n")
                return None
            (prefix / ".ready").touch()
    return prefix / "bin"


def _is_installed(prefix: Path) -> bool:
    return (prefix / ".ready").exists() and (prefix / "bin").is_dir()


def _failure(command: Sequence[str]) -> str:
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=_INSTALL_SECONDS, check=False)
    except subprocess.TimeoutExpired:
        return f"it did not end within {_INSTALL_SECONDS} s"
    return (done.stderr.strip()[-1000:] or f"exit code {done.returncode}") if done.returncode else ""


def _wants_newest() -> bool:
    return os.environ.get(VARIABLE) == NEWEST


def _present() -> dict[str, Path]:
    """Return the programs of a control plane that are in the user's folder or were built before."""
    built, named = build.built_programs(), _named()
    named.pop("helm", None)
    return _programs_in(None if built is None else built.folder, _CONTROL_PLANE) | named


def _named() -> dict[str, Path]:
    given = os.environ.get(VARIABLE, "")
    if given in ("", NEWEST):
        return {}
    names = (*_CONTROL_PLANE, "helm")
    found = _programs_in(Path(given).expanduser().absolute(), names)
    if not found:
        raise BuildError(f"{VARIABLE}: {given} is not a folder with any of {', '.join(names)}; correct or unset it.")
    if sum(name in found for name in _SERVERS) == 1:
        raise BuildError(f"{VARIABLE}: {given} must have both of {' and '.join(_SERVERS)}, or neither.")
    return found


def _programs_in(folder: Path | None, names: Sequence[str]) -> dict[str, Path]:
    paths = () if folder is None else (folder / name for name in names)
    return {path.name: path for path in paths if path.is_file() and os.access(path, os.X_OK)}


def _linked_folder() -> Path:
    sources = repr((sorted(_named().items()), CONDA_KUBERNETES, build.cache_folder().name))
    return build.cache_folder().with_name(f"ready-made-{hashlib.sha256(sources.encode()).hexdigest()[:12]}")
