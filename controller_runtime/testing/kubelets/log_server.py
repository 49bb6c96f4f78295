"""Serves the logs of simulated containers, so that `kubectl logs` works against a real API server on this machine.

The API server forwards a log request to the address and port in the Node's status. A simulated container prints
nothing, so its log is generated from its status. The log shows the start, the message of the rule that applied, and the
exit code.
"""

import asyncio
import contextlib
import ssl
import tempfile
from collections.abc import AsyncIterator, Collection
from pathlib import Path
from typing import Any, Final

import msgspec
from aiohttp import web

from controller_runtime.testing.control_plane.credentials import write_serving_certificate
from controller_runtime.testing.kubelets.pod_view import POD
from controller_runtime.transport import Absent, Client

ADDRESS: Final = "127.0.0.1"
_FOLLOW_SECONDS: Final = 0.25


@contextlib.asynccontextmanager
async def serve_logs(client: Client, nodes: Collection[str]) -> AsyncIterator[tuple[str, int]]:
    """Serve the logs of the pods on these nodes on a free loopback port; yield the address and the port."""
    application = web.Application()
    application.add_routes([web.get("/containerLogs/{namespace}/{pod}/{container}", Logs(client, nodes).respond)])
    runner = web.AppRunner(application, access_log=None, shutdown_timeout=1.0, handler_cancellation=True)
    await runner.setup()
    try:
        await web.TCPSite(runner, ADDRESS, 0, ssl_context=_tls()).start()
        yield ADDRESS, runner.addresses[0][1]
    finally:
        await runner.cleanup()


def _tls() -> ssl.SSLContext:
    """A self-signed certificate: an API server without --kubelet-certificate-authority does not verify kubelets."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with tempfile.TemporaryDirectory() as name:
        write_serving_certificate(Path(name))
        context.load_cert_chain(Path(name, "apiserver.crt"), Path(name, "apiserver.key"))
    return context


class Logs:
    """The logs of the simulated containers on `nodes`, or on all nodes."""

    def __init__(self, client: Client, nodes: Collection[str] | None = None) -> None:
        self._client = client
        self._nodes = None if nodes is None else frozenset(nodes)

    async def respond(self, request: web.Request) -> web.StreamResponse:
        """Respond to a request for a log, made to a kubelet or to an API server."""
        lines, running = await self._read(request)
        if not lines:
            raise web.HTTPBadRequest(text=f'container "{_container(request)}" has not started')
        tail = request.query.get("tailLines", "")
        sent = max(len(lines) - int(tail), 0) if tail.isdecimal() else 0
        response = web.StreamResponse(headers={"Content-Type": "text/plain"})
        await response.prepare(request)
        while True:
            await response.write("".join(f"{line}\n" for line in lines[sent:]).encode())
            if not running or request.query.get("follow") != "true":
                return response
            sent = len(lines)
            await asyncio.sleep(_FOLLOW_SECONDS)
            lines, running = await self._read(request)

    async def _read(self, request: web.Request) -> tuple[list[str], bool]:
        """Return the container's log and whether it is running. The log is empty if the container never started."""
        where = request.match_info
        try:
            pod = msgspec.json.decode(await self._client.get(POD, where["pod"], namespace=where["namespace"]))
        except Absent:
            return [], False
        status = pod["status"] if self._nodes is None or pod["spec"].get("nodeName") in self._nodes else {}
        for container in (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())):
            if container["name"] == _container(request):
                return _log_of(container, previous=request.query.get("previous") == "true")
        return [], False


def _container(request: web.Request) -> str:
    return request.match_info.get("container") or request.query.get("container", "")


def _log_of(container: dict[str, Any], *, previous: bool) -> tuple[list[str], bool]:
    state = container.get("lastState", {}) if previous or "waiting" in container["state"] else container["state"]
    run = state.get("running") or state.get("terminated")
    if not run:
        return [], False
    lines = [f"{run.get('startedAt')} simulated container {container['name']} started (image {container['image']})"]
    if "terminated" in state:
        lines += run.get("message", "").splitlines()
        lines.append(f"{run.get('finishedAt')} exited with code {run['exitCode']} ({run.get('reason', 'Completed')})")
    return lines, "running" in state
