"""Publishes the CA of a self-issued certificate in a ConfigMap, for clients such as Prometheus (OBS-3a).

Every replica restores the ConfigMap when it is changed or deleted.
"""

from __future__ import annotations

import asyncio
import logging
import random
from typing import Any, Final

import msgspec

from controller_runtime.backoff import Doubling
from controller_runtime.cache import Informer, ObjectMeta
from controller_runtime.clock import Clock
from controller_runtime.transport import (
    AlreadyExists,
    ApiError,
    Client,
    Conflict,
    NotFound,
    PatchType,
    Resource,
    TransportError,
)

_logger = logging.getLogger(__name__)
CONFIG_MAPS: Final = Resource("", "v1", "configmaps", "ConfigMap", namespaced=True)
KEY: Final = "ca.crt"
_RETRY: Final = Doubling(first=2.0, longest=30.0)


class ConfigMap(msgspec.Struct, frozen=True, gc=False):
    """The fields of a ConfigMap that this module reads."""

    metadata: ObjectMeta
    data: dict[str, str] | None = None


class CaConfigMap:
    """Maintains `ca.crt` in the ConfigMap `name` in `namespace`."""

    def __init__(self, client: Client, *, namespace: str, name: str, clock: Clock) -> None:
        self.informer: Informer[ConfigMap] = Informer(
            client, CONFIG_MAPS, ConfigMap, namespace=namespace, field_selector=f"metadata.name={name}", clock=clock
        )
        """The informer for the ConfigMap. The caller must run it in addition to `run`."""
        self._client = client
        self._namespace, self._name = namespace, name
        self._clock = clock
        self._bundle: str | None = None
        self._changed = asyncio.Event()
        self.informer.store.subscribe(lambda _change: self._changed.set())

    def publish(self, bundle: bytes) -> None:
        """Set the CA certificates that `run` writes to the ConfigMap."""
        self._bundle = bundle.decode()
        self._changed.set()

    async def run(self) -> None:
        """Keep the ConfigMap up to date until cancelled."""
        await self.informer.wait_synced()
        failures = 0
        while True:
            await self._changed.wait()
            self._changed.clear()
            try:
                await self._write()
                failures = 0
            except (ApiError, TransportError) as error:
                if isinstance(error, AlreadyExists | Conflict | NotFound):
                    continue  # the watch delivers the current object
                failures += 1
                _logger.warning("ConfigMap %s cannot be written: %s", self._name, error)
                await self._clock.sleep(random.uniform(0.5, 1.0) * _RETRY.after(failures))
                self._changed.set()

    async def _write(self) -> None:
        stored = self.informer.store.get(f"{self._namespace}/{self._name}")
        if self._bundle is None or (stored is not None and (stored.data or {}).get(KEY) == self._bundle):
            return
        body: dict[str, Any] = {"data": {KEY: self._bundle}}
        if stored is None:
            meta = {"name": self._name, "namespace": self._namespace}
            whole = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, **body}
            answer = await self._client.create(CONFIG_MAPS, whole, namespace=self._namespace)
        else:
            body["metadata"] = {"uid": stored.metadata.uid, "resourceVersion": self.informer.store.version_of(stored)}
            answer = await self._client.patch(CONFIG_MAPS, self._name, body, PatchType.MERGE, namespace=self._namespace)
        self.informer.store.observe(answer)
