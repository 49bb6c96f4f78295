"""A test `Cluster` that runs the embedded API server in its own thread and provides a kubeconfig.

Tests written for a real control plane can also run against this cluster.
"""

from __future__ import annotations

import asyncio
import tempfile
import threading
from pathlib import Path
from types import TracebackType
from typing import Self

from controller_runtime.testing.api_server.api import ApiServer
from controller_runtime.testing.api_server.http import HttpApiServer
from controller_runtime.testing.api_server.values import User
from controller_runtime.testing.control_plane.cluster import Cluster, ControlPlaneError

_START_SECONDS = 30.0


class EmbeddedCluster(Cluster):
    """A context manager that runs the server in a thread. Access the server only over HTTPS."""

    def __init__(self, server: ApiServer | None = None) -> None:
        self.server = server or ApiServer()
        self._folder = tempfile.TemporaryDirectory(prefix="embedded-cluster-")
        self._front = HttpApiServer(self.server, folder=Path(self._folder.name))
        self._thread = threading.Thread(target=self._run, name="embedded-cluster", daemon=True)
        self._started = threading.Event()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._stop: asyncio.Event | None = None
        self._failure: BaseException | None = None

    @property
    def folder(self) -> Path:
        """A temporary folder, removed at the end of the ``with`` block."""
        return Path(self._folder.name)

    @property
    def admin_kubeconfig(self) -> Path:
        """The administrator's kubeconfig."""
        return self._front.admin_kubeconfig

    @property
    def url(self) -> str:
        """The server's URL."""
        return self._front.url

    def service_account_kubeconfig(self, namespace: str, name: str) -> Path:
        """Return a kubeconfig for that service account. The account need not exist, and RBAC is not enforced."""
        groups = ("system:serviceaccounts", f"system:serviceaccounts:{namespace}", "system:authenticated")
        return self._front.kubeconfig(User(f"system:serviceaccount:{namespace}:{name}", groups=groups))

    def __enter__(self) -> Self:
        self._thread.start()
        if not self._started.wait(_START_SECONDS) or self._failure is not None:
            raise ControlPlaneError(f"The embedded API server did not start: {self._failure}")
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if self._loop is not None and self._stop is not None:
            self._loop.call_soon_threadsafe(self._stop.set)
        self._thread.join(_START_SECONDS)
        self._folder.cleanup()

    def _run(self) -> None:
        try:
            asyncio.run(self._serve())
        except Exception as error:  # noqa: BLE001 - `__enter__` reports it
            self._failure = error
            self._started.set()

    async def _serve(self) -> None:
        self._loop, self._stop = asyncio.get_running_loop(), asyncio.Event()
        async with self._front:
            self._started.set()
            await self._stop.wait()
