"""The interface of a test cluster, which runs kubectl, applies manifests and issues service account kubeconfigs.

``ControlPlane`` implements the interface. ``ExistingCluster`` implements it for any cluster that has a kubeconfig, such
as a kind cluster. All operations use kubectl, as a user would.
"""

from __future__ import annotations

import abc
import json
import os
import secrets
import shutil
import subprocess
import tempfile
import time
from pathlib import Path
from types import TracebackType
from typing import Self

from controller_runtime.testing.control_plane.ready_made import cached_programs

_TOKEN_LIFETIME = "168h"


class ControlPlaneError(RuntimeError):
    """A cluster did not start, or an operation on it failed. The message ends with the error output."""


def kubectl_or_none() -> Path | None:
    """Return the kubectl of the control plane in the cache, or else the kubectl on the PATH, or else None."""
    built = cached_programs()
    found = built.kubectl if built is not None else shutil.which("kubectl")
    return None if found is None else Path(found)


class Cluster(abc.ABC):
    """A test cluster to which the caller has administrator access."""

    @property
    @abc.abstractmethod
    def folder(self) -> Path:
        """A temporary folder for this cluster's files."""

    @property
    @abc.abstractmethod
    def admin_kubeconfig(self) -> Path:
        """An administrator's kubeconfig, for setup and assertions. The code under test uses a service account."""

    @property
    def kubectl_program(self) -> Path:
        """The kubectl of the control plane in the cache, or else the kubectl on the PATH."""
        found = kubectl_or_none()
        if found is None:
            raise ControlPlaneError("There is no kubectl on the PATH and none was built.")
        return found

    def kubectl(self, *arguments: str, stdin: str | None = None, timeout: float = 60.0) -> str:
        """Run kubectl as the administrator and return its standard output. Raises ``ControlPlaneError`` on failure."""
        command = [
            str(self.kubectl_program),
            f"--kubeconfig={self.admin_kubeconfig}",
            f"--cache-dir={self.folder / 'kubectl-cache'}",  # the default cache is keyed by port, and ports are reused
            *arguments,
        ]
        environment = {**os.environ, "KUBECTL_KUBERC": "false"}  # ignore the user's preferences
        try:
            done = subprocess.run(
                command, input=stdin, capture_output=True, text=True, timeout=timeout, env=environment, check=False
            )
        except subprocess.TimeoutExpired:
            raise ControlPlaneError(f"kubectl {' '.join(arguments)} did not end within {timeout:.0f} s.") from None
        if done.returncode != 0:
            said = done.stderr.strip()
            raise ControlPlaneError(f"kubectl {' '.join(arguments)} ended with code {done.returncode}: {said}")
        return done.stdout

    def apply(self, path: Path | str, *, timeout: float = 60.0) -> None:
        """Applies a file, a folder of files or a kustomization, and waits until each CRD in it is served."""
        path = Path(path)
        flag = "-k" if (path / "kustomization.yaml").exists() else "-f"
        applied = self.kubectl("apply", "--server-side", flag, str(path), "--output=name", timeout=timeout)
        definitions = [line for line in applied.split() if line.startswith("customresourcedefinition")]
        if definitions:
            wait = f"--timeout={timeout:.0f}s"
            self.kubectl("wait", "--for=condition=Established", wait, *definitions, timeout=timeout + 10)
        for definition in definitions:
            self._wait_served(definition.partition("/")[2], timeout)

    def service_account_kubeconfig(self, namespace: str, name: str) -> Path:
        """Return a kubeconfig with a real token of that service account, valid for a week.

        Requests with this token are subject to RBAC and to API Priority and Fairness, as in production.
        """
        token = self.kubectl(
            "create", "token", name, f"--namespace={namespace}", f"--duration={_TOKEN_LIFETIME}"
        ).strip()
        config = json.loads(self.kubectl("config", "view", "--raw", "--minify", "--flatten", "--output=json"))
        config["users"] = [{"name": name, "user": {"token": token}}]
        config["contexts"][0]["context"] |= {"user": name, "namespace": namespace}
        path = self.folder / f"{namespace}-{name}-{secrets.token_hex(4)}.kubeconfig"
        path.touch(mode=0o600)
        path.write_text(json.dumps(config, indent=1), encoding="utf-8")
        return path

    def _wait_served(self, crd: str, timeout: float) -> None:
        """Wait until a CRD's objects can be listed.

        Just after a CRD is established, requests for its objects can still fail with 404 or 429.
        """
        deadline = time.monotonic() + timeout
        while True:
            try:
                self.kubectl("get", crd, "--output=name", timeout=timeout)
            except ControlPlaneError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)
            else:
                return


class ExistingCluster(Cluster):
    """A cluster that was started elsewhere. Leaving the ``with`` block removes only the local temporary folder."""

    def __init__(self, kubeconfig: Path) -> None:
        self._kubeconfig = kubeconfig
        self._folder = tempfile.TemporaryDirectory(prefix="existing-cluster-")

    @property
    def folder(self) -> Path:
        """A temporary folder, removed at the end of the ``with`` block."""
        return Path(self._folder.name)

    @property
    def admin_kubeconfig(self) -> Path:
        """The kubeconfig passed to the constructor."""
        return self._kubeconfig

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._folder.cleanup()
