"""Keeps the status and the metrics of every MaintenancePolicy up to date, even if no NodeWright exists (BUD-14)."""

import asyncio
import logging
from typing import Final

import anyio

from controller_runtime.cache import Change
from controller_runtime.clock import Clock
from controller_runtime.election import NotLeaderError
from controller_runtime.transport import ApiError, Client, PatchType, TransportError
from nodewright.engine.budgets.ledger import Ledger
from nodewright.engine.status.maintenance_status import maintenance_status
from nodewright.model.journal import Journal
from nodewright.model.objects import Node
from nodewright.model.snapshot import PlanSettings
from nodewright.operator.caches.api_resources import MAINTENANCE_POLICY
from nodewright.operator.caches.informers import Stores
from nodewright.operator.caches.snapshots import Catalog
from nodewright.operator.caches.stored_status import PublishedStatus
from nodewright.operator.reporting.maintenance_metrics import MaintenanceMetrics
from nodewright.operator.writes.observed_writes import Cluster, StaleCache, Target

_log = logging.getLogger(__name__)
PAUSE_SECONDS: Final = 1.0
"""The least time between two writes of a policy's status."""
RETRY_SECONDS: Final = 10.0


class MaintenanceStatus:
    """Publishes the status of MaintenancePolicies on the leader.

    Create only one instance, because an instance never unsubscribes from the caches.
    """

    def __init__(
        self,
        client: Client,
        stores: Stores,
        catalog: Catalog,
        settings: PlanSettings,
        metrics: MaintenanceMetrics,
        *,
        clock: Clock,
    ) -> None:
        self._cluster, self._stores, self._catalog = Cluster(client), stores, catalog
        self._metrics, self._clock = metrics, clock
        self._ledger, self._journal = Ledger(settings), Journal()
        self._changed = asyncio.Event()
        stores.nodes.subscribe(self._node_changed)
        stores.maintenance.subscribe(lambda _change: self._changed.set())
        stores.nodewrights.subscribe(lambda change: None if change.old and change.new else self._touch())

    async def run(self) -> None:
        """Publish after each change, and whenever a maintenance window or freeze starts or ends, until cancelled."""
        try:
            while True:
                self._changed.clear()
                with anyio.move_on_after(await self._publish()):
                    await self._changed.wait()
                await self._clock.sleep(PAUSE_SECONDS)
        finally:
            self._metrics.publish((), 0.0)

    async def _publish(self) -> float | None:
        """Publish all statuses and metrics. Return the seconds until they must be published again, or None."""
        stores, ledger, now = self._stores, self._ledger, self._clock.now().timestamp()
        policies = self._catalog.maintenance()
        ledger.refresh(policies, stores.nodewrights.keys(), stores.nodes.values(), self._journal)
        working = {name for name in ledger.claimed if ledger.entries[name].is_in_progress}
        self._metrics.publish(((each, len(each.unavailable & working)) for each in ledger.accounts.values()), now)
        deadlines = [change for each in policies if (change := each.calendar.next_change(now)) is not None]
        deadlines += [now + RETRY_SECONDS for each in policies if not await self._write(each.name, now)]
        return max(0.0, min(deadlines) - self._clock.now().timestamp()) if deadlines else None

    async def _write(self, name: str, now: float) -> bool:
        """Write the policy's status if it differs from the stored status. Return False if the write failed."""
        source = self._stores.maintenance.get(name)
        account = self._ledger.accounts[name]
        if source is None or account.policy not in self._catalog.maintenance():
            return True  # it changed during an earlier write, so another round follows
        meta, published = source.metadata, PublishedStatus(source.status)
        status = maintenance_status(account, published, generation=meta.generation, now=now)
        if all(published.get(field) == value for field, value in status.items()):
            return True
        target = Target(MAINTENANCE_POLICY, self._stores.maintenance, name, meta.uid)
        body = {"metadata": {"uid": meta.uid}, "status": status}
        try:
            await self._cluster.patch(target, body, PatchType.MERGE, subresource="status")
        except (StaleCache, NotLeaderError):
            return False
        except (ApiError, TransportError) as error:
            _log.warning("the status of MaintenancePolicy %s was not written: %s", name, error)
            return False
        return True

    def _node_changed(self, change: Change[Node]) -> None:
        self._journal.node_changed(change.new)
        self._touch()

    def _touch(self) -> None:
        if self._stores.maintenance:
            self._changed.set()
