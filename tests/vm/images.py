"""The guest's registry and images. Each run has its own, because the agent's image comes from the checkout."""

import json
import shutil
import tempfile
from collections.abc import Mapping, Sequence
from functools import cached_property
from pathlib import Path

import tomlkit
import yaml

from controller_runtime.testing.control_plane import Keeper
from tests.kubelets.images import CHECKOUT, Registry
from tests.vm.machine import ADDRESS, run


class Images(Registry):
    """Builds the agent and packages on the small bases of `build.sh`."""

    def __init__(self, built: Path, folder: Path, keeper: Keeper) -> None:
        super().__init__(folder, keeper, cache=folder, address=f"{ADDRESS}:5000")
        for base in ("python", "busybox"):
            self._import(built / f"{base}.tar", f"localhost/{base}")
        dockerfile = f"--file={CHECKOUT / 'deploy/agent/Dockerfile'}"
        base, libraries = "--build-arg=PYTHON_IMAGE=localhost/python", f"--build-context=libraries={folder / 'context'}"
        for each in (tomlkit, yaml):  # the build has no package index; these are the locked versions
            source = Path(each.__file__).parent
            shutil.copytree(source, folder / "context/libraries" / source.name, ignore=shutil.ignore_patterns("*.pyc"))
        self._agent = self._build("agent:test", CHECKOUT, dockerfile, base, libraries)

    def agent(self) -> str:
        return self._agent

    @cached_property
    def pause_image(self) -> str:
        command = ["sh", "-c", 'trap "exit 0" TERM; sleep 9999999 & wait']
        return self._on_busybox("pause:1", f"ENTRYPOINT {json.dumps(command)}", {})

    def package(self, name: str, version: str, *, steps: Mapping[str, str | Sequence[str]] | None = None) -> str:
        """Build a package from the scripts of each mode, such as `apply-check`. Return its image without the tag."""
        files, modes = {}, {}
        for mode, scripts in (steps or {}).items():
            for index, script in enumerate([scripts] if isinstance(scripts, str) else scripts, 1):
                path = f"{mode}-{index}"
                files[f"skyhook_dir/{path}"] = f"#!/bin/sh\nset -eu\n{script}\n"
                step = {"name": path, "path": path, "arguments": [], "returncodes": [0], "on_host": True}
                modes.setdefault(mode, []).append(step)
        config = {"schema_version": "v1", "package_name": name, "package_version": version}
        files["config.json"] = json.dumps({**config, "expected_config_files": [], "modes": modes})
        self._on_busybox(f"{name}:{version}", "COPY . /skyhook-package/", files)
        return self.name(name)

    def export(self, image: str) -> tuple[bytes, list[str]]:
        """Return the image's root file system as a tar archive, and its entry point."""
        container = self._buildah("from", "--pull-never", image.replace(self.address, "localhost")).strip()
        try:
            config = json.loads(self._buildah("inspect", container))["OCIv1"]["config"]
            return run("tar", "-cC", self._buildah("mount", container).strip(), "."), config.get("Entrypoint", [])
        finally:
            self._buildah("rm", container)

    def _on_busybox(self, name: str, instruction: str, files: Mapping[str, str]) -> str:
        context = Path(tempfile.mkdtemp(dir=self._folder))
        for path, text in {**files, "Dockerfile": f"FROM localhost/busybox\n{instruction}\n"}.items():
            (context / path).parent.mkdir(exist_ok=True)
            (context / path).write_text(text, encoding="utf-8")
        return self._build(name, context)
