"""Keeps the CA bundle in this operator's webhook configurations up to date (ADM-25).

Only configurations with the operator's label are changed, and in them only the `caBundle` of webhooks that call the
operator's Service. A configuration is skipped if an annotation asks cert-manager or OpenShift to inject the CA, because
two writers would overwrite each other.

Every replica performs these updates. A resourceVersion precondition keeps a replica from overwriting a newer change.
"""

from __future__ import annotations

import asyncio
import base64
import logging
import random
from collections.abc import Iterator
from typing import Any, Final

import msgspec

from controller_runtime.backoff import Doubling
from controller_runtime.cache import Informer, ObjectMeta
from controller_runtime.clock import Clock
from controller_runtime.transport import (
    ApiError,
    Client,
    Conflict,
    Invalid,
    NotFound,
    PatchType,
    Resource,
    TransportError,
)

_logger = logging.getLogger(__name__)
_GROUP: Final = "admissionregistration.k8s.io"
INJECTORS: Final = ("cert-manager.io/inject-", "service.beta.openshift.io/inject-cabundle")
"""An annotation with one of these prefixes means that another tool, such as cert-manager, manages the CA bundle."""
_RETRY: Final = Doubling(first=2.0, longest=30.0)
CONFIGURATIONS: Final = (
    Resource(_GROUP, "v1", "mutatingwebhookconfigurations", "MutatingWebhookConfiguration", namespaced=False),
    Resource(_GROUP, "v1", "validatingwebhookconfigurations", "ValidatingWebhookConfiguration", namespaced=False),
)


class ServiceReference(msgspec.Struct, frozen=True, gc=False):
    """The Service that a webhook calls."""

    name: str = ""
    namespace: str = ""


class ClientConfig(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    """How a webhook is called."""

    service: ServiceReference | None = None
    ca_bundle: str = ""


class Webhook(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    """One webhook of a configuration."""

    name: str = ""
    client_config: ClientConfig = ClientConfig()


class Configuration(msgspec.Struct, frozen=True, gc=False):
    """The fields of a webhook configuration that this module reads."""

    metadata: ObjectMeta
    webhooks: tuple[Webhook, ...] | None = None


class CaBundle:
    """Keeps `caBundle` up to date in the webhooks that call `service` in `namespace`.

    Only webhook configurations that match the selector `label` are changed.
    """

    def __init__(self, client: Client, *, label: str, service: str, namespace: str, clock: Clock) -> None:
        self.informers: list[Informer[Configuration]] = [
            Informer(client, each, Configuration, label_selector=label, clock=clock) for each in CONFIGURATIONS
        ]
        """The informers for the webhook configurations. The caller must run them in addition to `run`."""
        self._client = client
        self._service = ServiceReference(service, namespace)
        self._clock = clock
        self._bundle: str | None = None
        self._changed = asyncio.Event()
        for informer in self.informers:
            informer.store.subscribe(lambda _change: self._changed.set())

    def publish(self, bundle: bytes) -> None:
        """Set the CA certificates that `run` writes to the webhook configurations."""
        self._bundle = base64.b64encode(bundle).decode()
        self._changed.set()

    async def run(self) -> None:
        """Keep the configurations up to date until cancelled."""
        failures = 0
        while True:
            await self._changed.wait()
            self._changed.clear()
            if await self._write_all():
                failures = 0
                continue
            failures += 1
            await self._clock.sleep(random.uniform(0.5, 1.0) * _RETRY.after(failures))
            self._changed.set()

    async def _write_all(self) -> bool:
        """Bring every webhook configuration up to date. Return False if any write failed."""
        bundle, complete = self._bundle, True
        if bundle is None:
            return True
        for informer in self.informers:
            for configuration in list(informer.store.values()):
                steps = list(patch_of(configuration, self._service, bundle))
                if steps:
                    complete &= await self._write(informer, configuration, steps)
        return complete

    async def _write(
        self, informer: Informer[Configuration], configuration: Configuration, steps: list[dict[str, Any]]
    ) -> bool:
        meta = configuration.metadata
        tests = [
            {"op": "test", "path": f"/metadata/{name}", "value": value}
            for name, value in (("uid", meta.uid), ("resourceVersion", informer.store.version_of(configuration)))
        ]
        try:
            answer = await self._client.patch(informer.resource, meta.name, [*tests, *steps], PatchType.JSON)
        except (ApiError, TransportError) as error:
            if isinstance(error, NotFound | Conflict | Invalid):
                return True  # deleted or changed meanwhile; the watch delivers the current state
            _logger.warning("cannot write the CA bundle to %s %s: %s", informer.resource.kind, meta.name, error)
            return False
        informer.store.observe(answer)
        _logger.info("wrote the CA bundle to %s %s", informer.resource.kind, meta.name)
        return True


def patch_of(configuration: Configuration, service: ServiceReference, bundle: str) -> Iterator[dict[str, Any]]:
    """Yield the JSON patch operations that update `caBundle` in the webhooks that call `service`.

    Yield nothing if another tool, such as cert-manager, manages the configuration's CA bundle.
    """
    if any(each.startswith(INJECTORS) for each in configuration.metadata.annotations):
        return
    for index, webhook in enumerate(configuration.webhooks or ()):
        config = webhook.client_config
        if config.service == service and config.ca_bundle != bundle:
            yield {"op": "add", "path": f"/webhooks/{index}/clientConfig/caBundle", "value": bundle}
