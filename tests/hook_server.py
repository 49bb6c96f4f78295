"""An endpoint for hooks on 127.0.0.1, which records its requests."""

import json
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

from aiohttp import web

from controller_runtime.http.certificates import Authority
from controller_runtime.http.tls import ServerTls

TOKEN = "t0ken-0f-the-desk"
PATH = "/services/k3y-in-the-path-0123"


@dataclass
class Server:
    """`entry` is its entry for HOOK_ENDPOINTS_FILE."""

    entry: dict = field(default_factory=dict)
    requests: list = field(default_factory=list)
    bodies: list = field(default_factory=list)


@asynccontextmanager
async def hook_server(folder: Path, respond=None, *, tls: bool = True, ssl_context=None):
    """Serve `await respond(request, body)`; 200 without it. `ssl_context` replaces the generated certificate."""
    server, context = Server(), None

    async def handle(request):
        body = json.loads(await request.read() or "null")
        server.requests.append(request)
        server.bodies.append(body)
        return await respond(request, body) if respond else web.Response()

    if tls:
        authority, context = Authority.new("test"), ServerTls()
        pair = authority.issue(["127.0.0.1"])
        context.use(certificate=pair.certificate, key=pair.key)
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", handle)
    runner = web.AppRunner(app, access_log=None, handler_cancellation=True, shutdown_timeout=0.1)
    await runner.setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=ssl_context or (context and context.context)).start()
        port = runner.addresses[0][1]
        (folder / "token").write_text(f"{TOKEN}\n")
        server.entry = {"url": f"http{'s' * tls}://127.0.0.1:{port}{PATH}", "tokenFile": str(folder / "token")}
        if tls:
            (folder / f"ca-{port}.pem").write_bytes(authority.pair.certificate)
            server.entry["caFile"] = str(folder / f"ca-{port}.pem")
        yield server
    finally:
        await runner.cleanup()


def write_endpoints(folder: Path, **entries) -> str:
    (folder / "endpoints.yaml").write_text(json.dumps(entries))
    return str(folder / "endpoints.yaml")
