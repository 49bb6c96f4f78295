"""How the operator's watches are opened."""

from typing import Any

import anyio

from controller_runtime.clock import SystemClock
from nodewright.api.crd import all_crds
from nodewright.operator.caches.informers import Informers
from tests.unit.simulator.unreliable_client import UnreliableClient


class Watched(UnreliableClient):
    """Notes which watches are gathered, by plural."""

    def __init__(self) -> None:
        super().__init__()
        for crd in all_crds():
            self.server.load(crd)
        self.gathered: dict[str, bool] = {}

    async def stream(self, path: str, *, query: dict[str, str], gather: bool) -> Any:
        self.gathered[path.rsplit("/", 1)[-1]] = gather
        return await super().stream(path, query=query, gather=gather)


async def test_orders_are_taken_in_as_they_come_and_what_happens_to_nodes_is_gathered() -> None:
    """RTR-1, ROL-18: with both gathered, a taint was seen 50 ms before the `disable` that had been there first, and was
    removed.
    """
    api = Watched()
    informers = Informers(api, namespace="nodewright", clock=SystemClock())
    async with anyio.create_task_group() as group:
        for one in informers.by_name.values():
            group.start_soon(one.run)
        with anyio.fail_after(5):
            for one in informers.by_name.values():
                await one.wait_synced()
        group.cancel_scope.cancel()
    assert {plural for plural, gathered in api.gathered.items() if not gathered} == {
        "nodewrights",
        "deploymentpolicies",
    }
    assert {"nodes", "jobs", "pods", "configmaps"} <= api.gathered.keys()
