"""The life of a Job that is not a stage: an image pull (WRK-2) or an inspection (INS-2).

A node has at most one *current* Job of a kind, whose name follows from what the Node stores. When the Job ends, its
result is written to the Node. That changes the name, so a result is recorded once, also across restarts.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Sequence
from typing import ClassVar

from nodewright.engine.cache.nodes import NodeCache
from nodewright.engine.constraints.interface import Situation
from nodewright.engine.node.auxiliary_jobs import own_jobs
from nodewright.engine.node.evidence import by_owner
from nodewright.engine.steps.auxiliary import AuxiliaryWrites, by_node, deletions
from nodewright.model.node_plan import NodePlan
from nodewright.model.objects import Job, Pod


class Lifecycle(ABC):
    """Plans the Jobs of one kind for one reconcile."""

    KIND: ClassVar[str]
    """The value of the Jobs' stage label."""
    WHY_DELETED: ClassVar[str]

    def __init__(self, situation: Situation, cache: NodeCache) -> None:
        self.situation, self.cache = situation, cache
        self.deadlines: list[float] = []

    def plan(self) -> AuxiliaryWrites:
        """Record the results of current Jobs, delete the obsolete ones, and start those that are due."""
        snapshot, plans = self.situation.snapshot, list[NodePlan]()
        jobs = own_jobs(snapshot, self.KIND)
        pods = by_owner(snapshot.objects.auxiliary_pods(snapshot.cr.name)) if jobs else {}
        for job in jobs:
            own = pods.get(job.metadata.uid, ())
            if isinstance(found := self.follow(job, own), NodePlan):
                plans.append(found)
            elif found is not None:
                self.deadlines.append(found)
            elif self.is_obsolete(job, own):
                plans += deletions(self.cache, [job], self.WHY_DELETED)
        plans += self.start()
        return AuxiliaryWrites(by_node(self.situation, plans), deadlines=self.deadlines)

    @abstractmethod
    def follow(self, job: Job, pods: Sequence[Pod]) -> NodePlan | float | None:
        """Return the write that records the Job's result, or when to look again. None if no result is wanted."""

    @abstractmethod
    def is_obsolete(self, job: Job, pods: Sequence[Pod]) -> bool:
        """Whether a Job whose result is not wanted is deleted now. Otherwise its TTL removes it."""

    @abstractmethod
    def start(self) -> Iterable[NodePlan]:
        """Return the writes that start as many of the due Jobs as may run. Called after `follow`."""
