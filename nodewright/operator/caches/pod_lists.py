"""Finds the pods that are protected by an annotation, by listing the pods of individual nodes (WRK-7).

A watch cannot filter pods by annotation, and one unfiltered watch for each waiting node would not scale.
"""

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Final

import anyio
import msgspec
from anyio.abc import TaskGroup

from controller_runtime.transport import ApiError, Client, TransportError
from nodewright.engine.disruption.protection import annotated
from nodewright.model.objects import WorkloadPod
from nodewright.operator.caches import api_resources

_log = logging.getLogger(__name__)
RELIST_SECONDS: Final = 300.0
RETRY_SECONDS: Final = 10.0
_PARALLEL_LISTS: Final = 8


class _PodList(msgspec.Struct):
    items: list[WorkloadPod] | None = None


@dataclass(slots=True)
class _Wanted:
    tasks: dict[str, anyio.CancelScope] = field(default_factory=dict)
    found: dict[str, tuple[str, ...]] = field(default_factory=dict)


class PodLists:
    """Lists the pods of each requested node, immediately and then every five minutes.

    The callback `changed(cr)` is called when a result changes. Results are not shared between NodeWrights. So when a
    NodeWright requests a node's pods after cordoning the node, it never gets a result from before the cordon.
    """

    def __init__(self, client: Client, *, changed: Callable[[str], None]) -> None:
        self._client = client
        self._changed = changed
        self._group: TaskGroup | None = None
        self._lists = anyio.Semaphore(_PARALLEL_LISTS)
        self._wanted: dict[str, _Wanted] = {}

    def start(self, group: TaskGroup) -> None:
        """Enable listing. Each node is listed by a task in `group`."""
        self._group = group

    def stop(self) -> None:
        """Stop listing and drop all results."""
        for cr in list(self._wanted):
            self.want(cr, frozenset())
        self._group = None

    def want(self, cr: str, nodes: frozenset[str]) -> None:
        """List the pods of these nodes for the NodeWright, and stop listing any nodes that it requested before."""
        if self._group is None:
            return
        wanted = self._wanted.setdefault(cr, _Wanted())
        for node in wanted.tasks.keys() - nodes:
            wanted.tasks.pop(node).cancel()
            wanted.found.pop(node, None)
        for node in sorted(nodes - wanted.tasks.keys()):
            scope = wanted.tasks[node] = anyio.CancelScope()
            self._group.start_soon(self._follow, cr, node, wanted, scope, name=f"pods of {node}")
        if not nodes:
            del self._wanted[cr]

    def of(self, cr: str) -> Mapping[str, tuple[str, ...]]:
        """Return the annotated pods of each node that has been listed, as `namespace/name`."""
        return self._wanted[cr].found if cr in self._wanted else {}

    async def _follow(self, cr: str, node: str, wanted: _Wanted, scope: anyio.CancelScope) -> None:
        with scope:
            while True:
                pods = await self._list(node)
                if pods is not None and not scope.cancel_called and wanted.found.get(node) != pods:
                    wanted.found[node] = pods
                    self._changed(cr)
                await anyio.sleep(RETRY_SECONDS if pods is None else RELIST_SECONDS)

    async def _list(self, node: str) -> tuple[str, ...] | None:
        try:
            async with self._lists:
                raw = await self._client.list(api_resources.POD, field_selector=f"spec.nodeName={node}")
            return tuple(pod.key for pod in annotated(msgspec.json.decode(raw, type=_PodList).items or ()))
        except (ApiError, TransportError, msgspec.DecodeError) as error:
            _log.warning("cannot list the pods of node %s: %s", node, error, extra={"node": node})
            return None
