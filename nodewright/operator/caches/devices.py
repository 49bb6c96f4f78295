"""Watches the ResourceSlices of the drivers that `devices` health checks name."""

from collections.abc import Callable, Collection
from typing import Any, Final

from anyio.abc import TaskGroup

from controller_runtime.cache import Change, Informer
from controller_runtime.cache.informer_set import InformerSet
from controller_runtime.clock import Clock
from controller_runtime.transport import Client
from nodewright.model.devices import ResourceSlice, count_devices
from nodewright.model.snapshot import CR
from nodewright.operator.caches import api_resources

_BY_NODE: Final = "node"


class DeviceWatches:
    """One watch for each driver. It also runs between rollouts, because a baseline must precede a node's change."""

    def __init__(self, client: Client, *, clock: Clock, changed: Callable[[str], None]) -> None:
        self._client, self._clock, self._changed = client, clock, changed
        self._drivers: dict[str, Collection[str]] = {}
        self._informers = InformerSet(self._informer, synced=self._wake)

    def start(self, group: TaskGroup) -> None:
        """Enable the watches. Each runs as a task in `group`."""
        self._informers.start(group)

    def stop(self) -> None:
        """Stop all watches."""
        self._informers.stop()
        self._drivers.clear()

    def follow(self, name: str, cr: CR | None) -> None:
        """Watch the drivers that the NodeWright names. `cr` is None if it is gone."""
        health = cr.spec.health if cr is not None and cr.spec is not None else None
        self._drivers.pop(name, None)
        if health is not None and health.drivers:
            self._drivers[name] = health.drivers
        self._informers.want(set[str]().union(*self._drivers.values()))

    def count(self, driver: str, node: str) -> int | None:
        """Implements `DeviceCounts`."""
        store = self._informers.store(driver)
        return None if store is None else count_devices(store.by_index(_BY_NODE, node))

    def _informer(self, driver: str) -> Informer[Any]:
        def changed(change: Change[ResourceSlice]) -> None:
            if change.old is None or change.new is None or change.old.spec != change.new.spec:
                self._wake(driver)

        resource, selector = api_resources.RESOURCE_SLICE, f"spec.driver={driver}"
        informer: Informer[Any] = Informer(
            self._client, resource, ResourceSlice, field_selector=selector, clock=self._clock
        )
        informer.store.add_index(_BY_NODE, lambda each: (each.spec.node_name,))
        informer.store.subscribe(changed)
        return informer

    def _wake(self, driver: str) -> None:
        for name in [name for name, drivers in self._drivers.items() if driver in drivers]:
            self._changed(name)
