"""Watches the legacy kinds while their CRDs exist (MIG-7).

It watches the two CustomResourceDefinitions by name. A cluster without them costs two idle watches, and their
installation or removal is noticed immediately. It runs in every replica.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from controller_runtime.cache import Store
from controller_runtime.cache.optional_informer import OptionalInformer
from controller_runtime.clock import Clock
from controller_runtime.transport import Resource
from controller_runtime.watch.reflector import WatchClient
from nodewright.migration import legacy
from nodewright.migration.legacy import LegacyObject

SKYHOOK: Final = Resource(legacy.GROUP, legacy.VERSION, legacy.SKYHOOK_PLURAL, legacy.SKYHOOK_KIND, namespaced=False)
LEGACY_POLICY: Final = Resource(
    legacy.GROUP, legacy.VERSION, legacy.POLICY_PLURAL, legacy.POLICY_KIND, namespaced=False
)


class LegacyKinds:
    """The caches of Skyhooks and legacy DeploymentPolicies. A cache is empty while its CRD is not installed."""

    def __init__(self, client: WatchClient, *, clock: Clock) -> None:
        self._kinds = tuple(
            OptionalInformer(client, resource, LegacyObject, clock=clock, tell=self._tell)
            for resource in (SKYHOOK, LEGACY_POLICY)
        )
        self._listeners: list[Callable[[], None]] = []

    @property
    def skyhooks(self) -> Store[LegacyObject]:
        """The Skyhooks."""
        return self._kinds[0].informer.store

    @property
    def policies(self) -> Store[LegacyObject]:
        """The DeploymentPolicies of the legacy group."""
        return self._kinds[1].informer.store

    @property
    def served(self) -> bool:
        """Whether the API server serves the Skyhook kind."""
        return self._kinds[0].served

    @property
    def known(self) -> bool:
        """Whether each legacy kind has been listed or is known not to be installed."""
        return all(kind.known for kind in self._kinds)

    def subscribe(self, listener: Callable[[], None]) -> None:
        """Call `listener` when a kind has been listed or is no longer served."""
        self._listeners.append(listener)

    async def wait_synced(self) -> None:
        """Wait until each legacy kind is listed or known not to be installed. Adoption must wait for this (MIG-3)."""
        for kind in self._kinds:
            await kind.looked.wait()

    async def run(self) -> None:
        """Watch until cancelled."""
        async with asyncio.TaskGroup() as group:
            for kind in self._kinds:
                group.create_task(kind.run(), name=f"legacy {kind.informer.resource}")

    def _tell(self) -> None:
        for listener in self._listeners:
            listener()
