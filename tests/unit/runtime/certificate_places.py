"""A webhook server whose certificate is kept in a Secret of an embedded API server, and a client that never stops
asking.
"""

# ruff: noqa: ASYNC110 - these tests wait for what other tasks do

import asyncio
import base64
import ssl
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec
from aiohttp import web

from controller_runtime.clock import Clock, SystemClock
from controller_runtime.http.certificate_secret import LIVES, SECRETS, CertificateSecret, Held, Lives
from controller_runtime.http.certificates import Pair
from controller_runtime.http.server import HttpServer
from controller_runtime.http.tls import ServerTls
from controller_runtime.testing.api_server import ApiServer, EmbeddedClient
from controller_runtime.webhook.ca_bundle import CONFIGURATIONS, CaBundle

NAMES: Final = ["hooks.ns.svc", "hooks.ns.svc.cluster.local"]
LABEL: Final = "app=ours"
VALIDATING: Final = CONFIGURATIONS[1]


@asynccontextmanager
async def running(*parts: Any) -> AsyncIterator[None]:
    """All parts run."""
    tasks = [asyncio.create_task(part.run()) for part in parts]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def until(condition: Callable[[], bool], *, within: float = 10.0) -> None:
    """Wait for what other tasks do."""
    async with asyncio.timeout(within):
        while not condition():
            await asyncio.sleep(0.01)


def secret_data(pair: Pair, ca: bytes | None = None) -> dict[str, str]:
    """A TLS Secret's data."""
    plain = {"tls.crt": pair.certificate, "tls.key": pair.key} | ({"ca.crt": ca} if ca is not None else {})
    return {key: base64.b64encode(value).decode() for key, value in plain.items()}


def configuration(name: str = "ours", *, annotations: dict[str, str] | None = None, bundle: str = "") -> dict[str, Any]:
    """A webhook configuration that dials our Service."""
    config: dict[str, Any] = {"service": {"namespace": "ns", "name": "hooks", "path": "/x"}}
    if bundle:
        config["caBundle"] = bundle
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": name, "labels": {"app": "ours"}, "annotations": annotations or {}},
        "webhooks": [
            {"name": "w.x.io", "clientConfig": config, "sideEffects": "None", "admissionReviewVersions": ["v1"]}
        ],
    }


class Place:
    """One replica: HTTPS server, Secret, CA bundle."""

    def __init__(self, server: ApiServer, *, lives: Lives = LIVES, clock: Clock | None = None) -> None:
        self.client = EmbeddedClient(server)
        self.tls = ServerTls()
        self.told: list[Held] = []
        clock = clock or SystemClock()
        self.secret = CertificateSecret(
            self.client, namespace="default", name="tls", names=NAMES, use=self._use, clock=clock, lives=lives
        )
        self.bundle = CaBundle(self.client, label=LABEL, service="hooks", namespace="ns", clock=clock)
        self.http = HttpServer("hooks", "127.0.0.1", 0, [web.get("/", self._yes)], tls=self.tls.context)

    def _use(self, held: Held) -> None:
        self.told.append(held)
        if held.bundle:
            self.bundle.publish(held.bundle)
        self.tls.use(certificate=held.serving.certificate, key=held.serving.key)

    async def _yes(self, request: web.Request) -> web.Response:
        await asyncio.sleep(0.01)
        return web.Response(text="yes")

    def parts(self) -> list[Any]:
        return [self.secret.informer, self.secret, *self.bundle.informers, self.bundle, self.http]

    async def published(self, name: str = "ours") -> bytes:
        """The bundle in the configuration, as an API server reads it."""
        found = msgspec.json.decode(await self.client.get(VALIDATING, name))
        return base64.b64decode(found["webhooks"][0]["clientConfig"].get("caBundle", ""))

    async def version(self) -> tuple[str, str]:
        """resourceVersions of Secret and configuration: who has written neither leaves them alone."""
        secret = msgspec.json.decode(await self.client.get(SECRETS, "tls", namespace="default"))
        made = msgspec.json.decode(await self.client.get(VALIDATING, "ours"))
        return secret["metadata"]["resourceVersion"], made["metadata"]["resourceVersion"]


@dataclass
class Asker:
    """Asks without a pause, on new connections and on one that stays, trusting what `trusted` says at that moment."""

    port: int
    trusted: Callable[[], Any]
    answered: int = 0
    kept_answered: int = 0
    failures: list[str] = field(default_factory=list)
    served: set[bytes] = field(default_factory=set)

    async def run(self) -> None:
        await asyncio.gather(self._again_and_again(), self._on_one_connection())

    async def ask(self) -> None:
        """Once, on a connection of its own. Raises OSError."""
        reader, writer = await self._connected()
        try:
            peer = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
            await self._exchange(reader, writer, close=True)
            self.served.add(ssl.DER_cert_to_PEM_cert(peer).encode())
        finally:
            writer.close()

    async def _again_and_again(self) -> None:
        while True:
            try:
                await self.ask()
                self.answered += 1
            except OSError as error:  # an ssl.SSLError is one too
                self.failures.append(str(error))
            await asyncio.sleep(0.02)

    async def _on_one_connection(self) -> None:
        reader, writer = await self._connected()
        try:
            while True:
                await self._exchange(reader, writer, close=False)
                self.kept_answered += 1
                await asyncio.sleep(0.02)
        except OSError as error:
            self.failures.append(f"on the connection that stays: {error}")
        finally:
            writer.close()

    async def _connected(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        bundle = (await self.trusted()).decode()
        trust = ssl.create_default_context(cadata=bundle)
        return await asyncio.open_connection("127.0.0.1", self.port, ssl=trust, server_hostname=NAMES[0])

    async def _exchange(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, *, close: bool) -> None:
        how = "close" if close else "keep-alive"
        writer.write(f"GET / HTTP/1.1\r\nHost: x\r\nConnection: {how}\r\n\r\n".encode())
        head = await reader.readuntil(b"\r\n\r\n")
        body = await reader.readexactly(3)
        if not head.startswith(b"HTTP/1.1 200") or body != b"yes":
            raise OSError(f"answered {head!r} {body!r}")
