"""Lets the typed APIs of kubernetes-asyncio send their requests through a `Client`.

Importing the library is slow and takes much memory, so `controller_runtime.transport` does not import this module.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from kubernetes_asyncio.client import ApiClient, Configuration

from controller_runtime.transport.client import Client
from controller_runtime.transport.exchange import DEFAULT_TIMEOUT, Method


class TypedClient(ApiClient):
    """An `ApiClient` with the credentials, proxy, retries and exceptions of a `Client`. It does not support watches.

    Use it as `async with TypedClient(client) as api: await CoreV1Api(api).read_namespace("default")`.
    """

    def __init__(self, client: Client, *, timeout: float = DEFAULT_TIMEOUT) -> None:
        super().__init__(Configuration(host=""))
        self._client = client
        self._timeout = timeout

    async def request(  # type: ignore[override]
        self,
        method: Method,
        url: str,
        *,
        query_params: Iterable[tuple[str, object]] | None,
        headers: Mapping[str, str],
        body: Any,
        **_: object,
    ) -> "_Response":
        """Send the request of a typed API."""
        response = await self._client.request(
            method,
            url.removesuffix("/"),
            query={name: str(value) for name, value in query_params or ()},
            body=body,
            content_type=headers.get("Content-Type", "application/json"),
            timeout=self._timeout,
        )
        return _Response(response.status, response.body)

    def deserialize(self, response: Any, response_type: Any) -> Any:
        """Build the model without validation: another Kubernetes version may omit a field that the library requires."""
        shared = Configuration.get_default()  # models read the setting only from here
        validates, shared.client_side_validation = shared.client_side_validation, False
        try:
            return super().deserialize(response, response_type)
        finally:
            shared.client_side_validation = validates


@dataclass(slots=True)
class _Response:
    """What `ApiClient` reads from a response. `Client` keeps no headers."""

    status: int
    data: bytes

    def getheader(self, _name: str) -> None:
        return None

    def getheaders(self) -> dict[str, str]:
        return {}
