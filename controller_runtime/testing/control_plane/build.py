"""Builds the control plane's programs from Go modules, and caches them outside the repository.

The ``go.mod`` and ``go.sum`` files beside this module pin every version and hash. The scheduler is not built. The
kubelet is built only for tests on real nodes.

A lock prevents concurrent processes from repeating the same build. The output folder gets its final name only after the
build, so an interrupted build is never mistaken for a complete build.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO

_HERE = Path(__file__).parent
_KUBERNETES_COMMANDS = ("kube-apiserver", "kube-controller-manager", "kubectl")
_ETCD_MODULE = "go.etcd.io/etcd/server/v3"
_HELM_MODULE = "helm.sh/helm/v4"
_VERSION_PACKAGE = "k8s.io/component-base/version"
_SECONDS_BETWEEN_LINES = 30.0
_USUAL_GO = Path("/usr/local/go/bin/go")


class BuildError(RuntimeError):
    """A program did not build; the message ends with the last lines of Go's output."""


class GoMissingError(BuildError):
    """The programs are not cached and Go is not installed. The message says how to get it."""


@dataclass(frozen=True, slots=True)
class Programs:
    """A folder with the built programs."""

    folder: Path

    @property
    def etcd(self) -> Path:
        """The path of the etcd executable."""
        return self.folder / "etcd"

    @property
    def kube_apiserver(self) -> Path:
        """The path of the kube-apiserver executable."""
        return self.folder / "kube-apiserver"

    @property
    def kube_controller_manager(self) -> Path:
        """The path of the kube-controller-manager executable."""
        return self.folder / "kube-controller-manager"

    @property
    def kubectl(self) -> Path:
        """The path of the kubectl executable, which has the same version as the API server."""
        return self.folder / "kubectl"


def etcd_version() -> str:
    """The pinned version of etcd, such as ``3.6.16``."""
    return _pinned("etcd", _ETCD_MODULE)


def kubernetes_version() -> str:
    """The pinned version of Kubernetes, such as ``1.36.3``."""
    return _pinned("kubernetes", "k8s.io/kubernetes")


def cache_root() -> Path:
    """Return the first available of ``$NODEWRIGHT_CACHE``, ``$XDG_CACHE_HOME/nodewright``, ``~/.cache/nodewright``."""
    default = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "nodewright"
    return Path(os.environ.get("NODEWRIGHT_CACHE") or default)


def cache_folder() -> Path:
    """Return the folder in which the built programs are cached. The folder is safe to delete at any time.

    There is one folder for each combination of pinned modules, build flags and platform.
    """
    return cache_root() / "control-plane" / _fingerprint()


def built_programs() -> Programs | None:
    """Return the programs if they are in the cache, or None. This never starts a build."""
    folder = cache_folder()
    return Programs(folder) if folder.is_dir() else None


def check_buildable() -> None:
    """Raise ``GoMissingError`` if the programs are not cached and Go is not installed."""
    if built_programs() is None:
        _find_go()


def build_programs(*, progress: IO[str] | None = None) -> Programs:
    """Return the programs, building them if they are not cached.

    A build takes about five minutes on two cores with cold Go caches, and seconds with warm ones. ``progress``
    (default: standard error) receives a progress line. On a terminal the line is updated in place. Otherwise it is
    printed every 30 seconds. Raises ``GoMissingError`` if a build needs Go and it is missing, and ``BuildError`` if the
    build fails.
    """
    found = built_programs()
    if found is not None:
        return found
    go = _find_go()
    line = _ProgressLine(progress if progress is not None else sys.stderr)
    folder = cache_folder()
    folder.parent.mkdir(parents=True, exist_ok=True)
    with locked(folder.parent / f"{folder.name}.lock", progress or sys.stderr):
        if not folder.is_dir():  # else the other process built it while this one waited
            _build_into(folder, go, line)
    return Programs(folder)


def built_helm() -> Path | None:
    """Return the pinned Helm if it is in the cache, or None."""
    return program if (program := _helm_path()).is_file() else None


def build_helm(*, progress: IO[str] | None = None) -> Path:
    """Return the pinned Helm for chart tests, building it if it is not cached (a minute or two).

    Raises the same errors as ``build_programs``.
    """
    title = f"Helm {_pinned('helm', _HELM_MODULE)}"
    return _build_file(_helm_path(), "helm", ["-ldflags", "-s -w"], f"{_HELM_MODULE}/cmd/helm", title, progress)


def build_kubelet(*, progress: IO[str] | None = None) -> Path:
    """Return the path of a real kubelet, for tests on real nodes. It has the same version as the control plane.

    If the kubelet is not cached, it is built, which takes about a minute. Raises the same errors as ``build_programs``.
    """
    return build_one("kubelet", progress=progress)


def build_one(name: str, *, progress: IO[str] | None = None) -> Path:
    """Return etcd or one command of Kubernetes, building it alone. Raises the same errors as ``build_programs``."""
    program = cache_folder().with_name(f"{cache_folder().name}-{name}")
    if name == "etcd":
        return _build_file(program, "etcd", [], _ETCD_MODULE, f"etcd {etcd_version()}", progress)
    flags, package = ["-ldflags", _version_flags()], f"k8s.io/kubernetes/cmd/{name}"
    return _build_file(program, "kubernetes", flags, package, f"{name} {kubernetes_version()}", progress)


def _helm_path() -> Path:
    version, digest = _pinned("helm", _HELM_MODULE), hashlib.sha256()
    for name in ("go.mod", "go.sum"):
        digest.update((_HERE / "helm" / name).read_bytes())
    platform_name = f"{platform.system()}-{platform.machine()}".lower()
    return cache_root() / "helm" / f"helm-{version}-{platform_name}-{digest.hexdigest()[:12]}"


def _build_file(
    program: Path, module: str, flags: Sequence[str], package: str, title: str, progress: IO[str] | None
) -> Path:
    if program.is_file():
        return program
    go, out = _find_go(), progress or sys.stderr
    program.parent.mkdir(parents=True, exist_ok=True)
    with locked(program.with_name(f"{program.name}.lock"), out):
        if not program.is_file():
            partial = program.with_name(f"{program.name}.partial")
            _go_build(go, module, flags, [package], partial, _ProgressLine(out), title)
            partial.rename(program)
    return program


def _build_into(folder: Path, go: str, line: _ProgressLine) -> None:
    for stale in folder.parent.glob(f"{folder.name}.partial-*"):  # left by a killed build
        shutil.rmtree(stale, ignore_errors=True)
    partial = Path(tempfile.mkdtemp(prefix=f"{folder.name}.partial-", dir=folder.parent))
    try:
        _go_build(go, "etcd", [], [_ETCD_MODULE], partial / "etcd", line, f"etcd {etcd_version()}")
        _go_build(
            go,
            "kubernetes",
            ["-ldflags", _version_flags()],
            [f"k8s.io/kubernetes/cmd/{name}" for name in _KUBERNETES_COMMANDS],
            f"{partial}{os.sep}",
            line,
            f"Kubernetes {kubernetes_version()}",
        )
        partial.chmod(0o755)
        partial.rename(folder)
    finally:
        shutil.rmtree(partial, ignore_errors=True)


def _go_build(
    go: str,
    module: str,
    flags: Sequence[str],
    packages: Sequence[str],
    out: Path | str,
    line: _ProgressLine,
    title: str,
) -> None:
    command = [go, "build", "-mod=readonly", "-buildvcs=false", "-trimpath", *flags, "-o", str(out), *packages]
    environment = {**os.environ, "CGO_ENABLED": "0", "GOWORK": "off"}
    with tempfile.TemporaryFile("w+", encoding="utf-8", errors="replace") as log:
        process = subprocess.Popen(
            command, cwd=_HERE / module, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT
        )
        try:
            line.follow(process, f"building {title} with Go, once for this machine")
        finally:
            if process.poll() is None:
                process.terminate()
                process.wait()
        if process.returncode != 0:
            log.seek(0)
            tail = "".join(log.readlines()[-30:])
            raise BuildError(f"{title} did not build: go ended with code {process.returncode}.\n{tail}")


def _version_flags() -> str:
    version = kubernetes_version()
    major, minor, _ = version.split(".", 2)
    values = {
        "gitVersion": f"v{version}",
        "gitMajor": major,
        "gitMinor": minor,
        "gitTreeState": "clean",
        "gitCommit": "0" * 40,
        "buildDate": "1970-01-01T00:00:00Z",
    }
    # Without these flags the server reports v0.0.0, and kubectl complains about version skew.
    return " ".join(["-s -w", *(f"-X {_VERSION_PACKAGE}.{name}={value}" for name, value in values.items())])


def _fingerprint() -> str:
    digest = hashlib.sha256()
    for module in ("etcd", "kubernetes"):
        for name in ("go.mod", "go.sum"):
            digest.update((_HERE / module / name).read_bytes())
    digest.update(_version_flags().encode())
    digest.update(" ".join(_KUBERNETES_COMMANDS).encode())
    digest.update(f"{platform.system()} {platform.machine()}".encode())
    return f"etcd-{etcd_version()}-kubernetes-{kubernetes_version()}-{digest.hexdigest()[:12]}"


def _pinned(module: str, dependency: str) -> str:
    text = (_HERE / module / "go.mod").read_text(encoding="utf-8")
    match = re.search(rf"^\s*{re.escape(dependency)} v(\S+)", text, re.MULTILINE)
    if match is None:
        raise BuildError(f"{module}/go.mod does not pin {dependency}.")
    return match[1]


def _find_go() -> str:
    found = shutil.which("go") or (str(_USUAL_GO) if _USUAL_GO.exists() else None)
    if found is None:
        raise GoMissingError(
            "No Go on the PATH to build the control plane with; install Go 1.26 or later: https://go.dev/dl"
        )
    return found


@contextlib.contextmanager
def locked(path: Path, progress: IO[str]) -> Iterator[None]:
    """Hold an exclusive lock on ``path``. The kernel releases it when the process ends."""
    with path.open("w", encoding="utf-8") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            _ProgressLine(progress).say("another process is preparing the programs, waiting for it")
            fcntl.flock(file, fcntl.LOCK_EX)
        yield


class _ProgressLine:
    def __init__(self, stream: IO[str]) -> None:
        self._stream = stream
        self._terminal = stream.isatty()

    def say(self, text: str) -> None:
        self._stream.write(f"control plane: {text}\n")
        self._stream.flush()

    def follow(self, process: subprocess.Popen[bytes], text: str) -> None:
        """Wait for ``process`` to end, and meanwhile show how many seconds it has been running."""
        began = time.monotonic()
        interval = 1.0 if self._terminal else _SECONDS_BETWEEN_LINES
        self._show(text, 0.0)
        while True:
            try:
                process.wait(timeout=interval)
            except subprocess.TimeoutExpired:
                self._show(text, time.monotonic() - began)
                continue
            break
        if self._terminal:
            self._stream.write("\n")
            self._stream.flush()

    def _show(self, text: str, seconds: float) -> None:
        start, end = ("\r", "") if self._terminal else ("", "\n")
        self._stream.write(f"{start}control plane: {text} … {seconds:.0f} s{end}")
        self._stream.flush()
