"""Builds Karpenter with its kwok provider, once, into the cache. Go verifies the module with its checksum database."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from controller_runtime.testing.control_plane import build

MODULE, VERSION = "sigs.k8s.io/karpenter", "v1.15.2"
_SUM = "h1:K3cNbhQ02Zkz2OGRMtICANvn4HSPS4YCH0SjZIuIDgk="
_GO = {"GOTOOLCHAIN": "go1.26.11", "CGO_ENABLED": "0", "GOWORK": "off"}
LUA = "lua5.1"
"""The version of the language that Argo CD implements."""


def missing() -> str | None:
    """Return what this machine lacks for the suite."""
    if os.geteuid() != 0:
        return "the suite needs root for its network namespace"
    absent = [
        name for name in ("go", "micromamba", "ip", "buildah", "docker-registry", LUA) if shutil.which(name) is None
    ]
    return f"not on the PATH: {', '.join(absent)}" if absent else None


def karpenter() -> Path:
    """Return a folder with the program `kwok` and its `crds`."""
    folder = build.cache_root() / f"karpenter-{VERSION}"
    folder.mkdir(parents=True, exist_ok=True)
    with build.locked(folder / ".lock", sys.stderr):
        if not (folder / ".ready").exists():
            print(f"building Karpenter {VERSION}, once for this machine; it takes several minutes", file=sys.stderr)
            module = json.loads(_go(folder, "mod", "download", "-json", f"{MODULE}@{VERSION}"))
            assert module["Sum"] == _SUM
            _go(folder, "install", "-trimpath", "-ldflags=-s -w", f"{MODULE}/kwok@{VERSION}")
            (folder / "crds").mkdir(exist_ok=True)
            for crd in Path(module["Dir"]).glob("*/apis/crds/*.yaml"):
                shutil.copyfile(crd, folder / "crds" / crd.name)
            (folder / ".ready").touch()
    return folder


def _go(folder: Path, *arguments: str) -> bytes:
    return subprocess.check_output(["go", *arguments], cwd=folder, env=os.environ | _GO | {"GOBIN": str(folder)})
