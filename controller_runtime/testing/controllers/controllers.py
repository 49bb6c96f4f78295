"""All controllers of the embedded cluster in one object, with shared watches.

They work with the embedded client or a real one. Do not run them beside a real kube-controller-manager.
"""

import asyncio
import random
from collections.abc import Iterable

from controller_runtime.clock import Clock, SystemClock
from controller_runtime.events import EventRecorder
from controller_runtime.testing.controllers.disruption import DisruptionController
from controller_runtime.testing.controllers.eviction import TaintEviction
from controller_runtime.testing.controllers.garbage import GarbageCollector
from controller_runtime.testing.controllers.job_ttl import JobTtlController
from controller_runtime.testing.controllers.jobs import JobController
from controller_runtime.testing.controllers.nodes import NodeController
from controller_runtime.testing.controllers.pod_garbage import PodGarbageCollector
from controller_runtime.testing.controllers.requests import Requests
from controller_runtime.testing.controllers.settings import ControllerSettings
from controller_runtime.testing.controllers.shared_informers import SharedInformers
from controller_runtime.transport import Client, Resource

CONFIG_MAP = Resource(group="", version="v1", plural="configmaps", kind="ConfigMap", namespaced=True)


class Controllers:
    """Runs all controllers. Create it inside a running event loop, call `run`, and wait with `wait_ready`.

    A new instance continues where the previous instance stopped, because the state is on the API server. Only Job
    backoffs and timers are kept in memory.
    """

    def __init__(
        self,
        client: Client,
        *,
        clock: Clock | None = None,
        settings: ControllerSettings | None = None,
        collected: Iterable[Resource] = (CONFIG_MAP,),
        events: bool = True,
        rng: random.Random | None = None,
    ) -> None:
        """Create the controllers.

        `collected` lists additional resources for the garbage collector to watch. The API server must already serve
        them. If `events` is False, the controllers write no Events.
        """
        clock = clock or SystemClock()
        settings = settings or ControllerSettings()
        requests = Requests(client)
        self.informers = SharedInformers(client, collected, clock=clock, rng=rng)
        recorder = EventRecorder(client, "job-controller", "job-controller", clock=clock) if events else None
        informers = self.informers
        self._recorder = recorder
        self._parts = (
            JobController(requests, informers, settings=settings, clock=clock, recorder=recorder),
            JobTtlController(requests, informers, settings=settings, clock=clock),
            GarbageCollector(requests, informers, settings=settings),
            DisruptionController(requests, informers, settings=settings, clock=clock),
            NodeController(requests, informers, settings=settings, clock=clock),
            TaintEviction(requests, informers, settings=settings, clock=clock),
            PodGarbageCollector(requests, informers, settings=settings, clock=clock),
        )
        self._ready = asyncio.Event()

    async def run(self) -> None:
        """Watch and work until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self.informers.run(), name="controllers: watches")
            await self.informers.wait_synced()
            for part in self._parts:
                group.create_task(part.run(), name=type(part).__name__)
            if self._recorder is not None:
                group.create_task(self._recorder.run(), name="controllers: events")
            self._ready.set()

    async def wait_ready(self) -> None:
        """Return when every watch is synced."""
        await self._ready.wait()
