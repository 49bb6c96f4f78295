"""A client of its own embedded API server, with switches for what goes wrong with the kubelets' writes."""

import asyncio
import json
from typing import Any

from controller_runtime.testing.api_server import ApiRequest, ApiServer, EmbeddedClient
from controller_runtime.transport import InternalError, TransportError
from tests.unit.runtime.widget_server import LoopClock


class UnreliableClient(EmbeddedClient):
    """`slow`: seconds that a write takes; `lose`: how many writes get no response; `refuse`: how many get a 500."""

    def __init__(self) -> None:
        self.server = ApiServer(clock=LoopClock(), managed_fields=False)
        self.server.load({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "ns"}})
        super().__init__(self.server)
        self.writes: list[str] = []
        self.slow, self.lose, self.refuse = 0.0, 0, 0
        self._in_flight: set[str] = set()

    async def request(self, method: str, path: str, **options: Any) -> Any:
        if method == "GET":
            return await super().request(method, path, **options)
        self.writes.append(path)
        target = path.removesuffix("/status") if method != "POST" else object()
        assert target not in self._in_flight, f"two concurrent writes of {target}"
        self._in_flight.add(target)
        try:
            await asyncio.sleep(self.slow)
        finally:
            self._in_flight.remove(target)
        if self.refuse:
            self.refuse -= 1
            raise InternalError(status=500)
        response = await super().request(method, path, **options)
        if self.lose:
            self.lose -= 1
            raise TransportError("the response is lost", sent=None)
        return response

    def as_other(self, method: str, path: str, body: Any = None) -> dict[str, Any] | None:
        """Send a request that nothing hinders, to a path below /api/v1. Return None for a 404."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        encoded = b"" if body is None else json.dumps(body).encode()
        response = self.server.handle(
            ApiRequest(method=method, path=f"/api/v1/{path}", body=encoded, content_type=kind)
        )
        assert response.status < 300 or response.status == 404, response.body
        return None if response.status == 404 else json.loads(response.body)

    def pod(self, name: str) -> dict[str, Any] | None:
        return self.as_other("GET", f"namespaces/ns/pods/{name}")

    def node(self, name: str) -> dict[str, Any] | None:
        return self.as_other("GET", f"nodes/{name}")

    def phase(self, name: str) -> str:
        return self.pod(name)["status"]["phase"]
