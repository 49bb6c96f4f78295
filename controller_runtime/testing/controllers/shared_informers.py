"""The informers that all controllers share, one per resource."""

import asyncio
import random
from collections.abc import Iterable

from controller_runtime.cache import Informer, Store
from controller_runtime.clock import Clock
from controller_runtime.testing.controllers.views import (
    BUDGET,
    JOB,
    LEASE,
    NODE,
    POD,
    Anything,
    Budget,
    Job,
    Lease,
    Node,
    Pod,
    controller_of,
)
from controller_runtime.transport import Resource
from controller_runtime.watch import WatchClient


class SharedInformers:
    """The shared informers and their caches.

    Pods are indexed by `node`, `job` (the Job's UID) and `namespace`. PodDisruptionBudgets are indexed by `namespace`.
    """

    def __init__(
        self, client: WatchClient, others: Iterable[Resource], *, clock: Clock, rng: random.Random | None = None
    ) -> None:
        """Create the informers. `others` are additional resources, of which only the metadata is cached."""
        rng = rng or random.Random(0)
        self._pods = Informer(client, POD, Pod, clock=clock, rng=rng)
        self._jobs = Informer(client, JOB, Job, clock=clock, rng=rng)
        self._nodes = Informer(client, NODE, Node, clock=clock, rng=rng)
        self._leases = Informer(client, LEASE, Lease, clock=clock, rng=rng)
        self._budgets = Informer(client, BUDGET, Budget, clock=clock, rng=rng)
        own = {POD, JOB, NODE, LEASE, BUDGET}
        self._others = {
            resource: Informer(client, resource, Anything, clock=clock, rng=rng)
            for resource in others
            if resource not in own
        }
        self.pods.add_index("node", lambda pod: (pod.spec.node_name,) if pod.spec.node_name else ())
        self.pods.add_index("job", _job_of)
        self.pods.add_index("namespace", lambda pod: (pod.metadata.namespace,))
        self.budgets.add_index("namespace", lambda budget: (budget.metadata.namespace,))

    @property
    def pods(self) -> Store[Pod]:
        """All pods."""
        return self._pods.store

    @property
    def jobs(self) -> Store[Job]:
        """All Jobs."""
        return self._jobs.store

    @property
    def nodes(self) -> Store[Node]:
        """All nodes."""
        return self._nodes.store

    @property
    def leases(self) -> Store[Lease]:
        """All leases."""
        return self._leases.store

    @property
    def budgets(self) -> Store[Budget]:
        """All PodDisruptionBudgets."""
        return self._budgets.store

    @property
    def others(self) -> dict[Resource, Store[Anything]]:
        """The caches of the additional resources that are watched for garbage collection."""
        return {resource: informer.store for resource, informer in self._others.items()}

    async def run(self) -> None:
        """Keep the stores up to date until cancelled."""
        async with asyncio.TaskGroup() as group:
            for informer in self._informers():
                group.create_task(informer.run(), name=f"watch {informer.resource}")

    async def wait_synced(self) -> None:
        """Wait until every informer has finished its initial list."""
        for informer in self._informers():
            await informer.wait_synced()

    def _informers(
        self,
    ) -> Iterable[
        Informer[Pod] | Informer[Job] | Informer[Node] | Informer[Lease] | Informer[Budget] | Informer[Anything]
    ]:
        yield from (self._pods, self._jobs, self._nodes, self._leases, self._budgets)
        yield from self._others.values()


def _job_of(pod: Pod) -> tuple[str, ...]:
    owner = controller_of(pod.metadata)
    is_job = owner is not None and owner.kind == "Job" and owner.api_version.startswith("batch/")
    return (owner.uid,) if owner is not None and is_job else ()
