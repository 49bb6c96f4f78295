"""Watches the stored revisions. An operator that may not read them still starts and rolls out (RBK-1)."""

import anyio

from controller_runtime.cache import Informer
from controller_runtime.watch.machine import Fault
from nodewright.model.revisions import Revision


class RevisionInformer(Informer[Revision]):
    """An informer whose store stays unsynced, without holding the operator, until the list is permitted."""

    async def wait_synced(self) -> None:
        """Wait until the first list has been stored or denied."""
        while not self.store.synced and not self.counts[Fault.ABSENT.value]:
            with anyio.move_on_after(0.25):
                await super().wait_synced()
