"""Watches the PodDisruptionBudgets that a reboot has to honor, and the pods that they cover (SAF-12).

A watch starts when a node's drain first needs it, and ends when no draining node needs it. There is one watch for the
PodDisruptionBudgets of each namespace. If a PodDisruptionBudget covers a pod on a draining node, another watch follows
all the pods that this PodDisruptionBudget covers.
"""

import math
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping
from functools import lru_cache
from typing import Any, Final

import msgspec
from anyio.abc import TaskGroup

from controller_runtime.cache import Informer
from controller_runtime.cache.informer_set import InformerSet
from controller_runtime.clock import Clock
from controller_runtime.controller import changed_by
from controller_runtime.transport import Client
from nodewright.api.selectors import LabelSelector
from nodewright.model.objects import WorkloadPod
from nodewright.model.reboot_inputs import BudgetSelector, BudgetView, DisruptionBudget, healthy_by_node
from nodewright.operator.caches import api_resources

LIST_SECONDS: Final = 20.0
"""How long to wait for the list of PodDisruptionBudgets.

After this time they are reported as unreadable, so that users can see why the node is waiting.
"""


def covering(
    budgets: Iterable[DisruptionBudget], pods: Collection[WorkloadPod]
) -> list[tuple[DisruptionBudget, LabelSelector]]:
    """Return each PodDisruptionBudget that covers any of the pods, with its selector, sorted by namespace and name."""
    found = []
    for budget in sorted(budgets, key=lambda each: each.metadata.key):
        if budget.spec.selector is None:
            continue
        view = BudgetView(budget, _selector(msgspec.json.encode(budget.spec.selector)), {})
        if any(map(view.covers, pods)):
            found.append((budget, view.selector))
    return found


@lru_cache(maxsize=1024)
def _selector(encoded: bytes) -> LabelSelector:
    return msgspec.json.decode(encoded, type=BudgetSelector).parsed()


class BudgetWatches:
    """Watches PodDisruptionBudgets on demand.

    The callback `changed(nodes)` is called when a PodDisruptionBudget that covers pods on `nodes` may have changed.
    """

    def __init__(self, client: Client, *, clock: Clock, changed: Callable[[Iterable[str]], None]) -> None:
        self._client = client
        self._clock = clock
        self._changed = changed
        self._namespaces_of: dict[str, frozenset[str]] = {}
        self._selections_of: dict[str, frozenset[str]] = {}
        """For each node, the PodDisruptionBudgets that cover its pods, each written as `<namespace>/<selector>`."""
        self._started: dict[str, float] = {}
        self._healthy: dict[str, Mapping[str, int]] = {}
        self._budgets = InformerSet(self._watch_budgets, synced=self._budgets_changed)
        self._pods = InformerSet(self._watch_pods, synced=self._pods_changed)

    def start(self, group: TaskGroup) -> None:
        """Enable the watches. Each runs as a task in `group`."""
        self._budgets.start(group)
        self._pods.start(group)

    def stop(self) -> None:
        """Stop all watches and clear the cached data."""
        self._budgets.stop()
        self._pods.stop()
        for kept in (self._namespaces_of, self._selections_of, self._started, self._healthy):
            kept.clear()

    def keep(self, nodes: Collection[str]) -> None:
        """Keep the watches that the given nodes need, and stop all other watches."""
        for demand, watches in ((self._namespaces_of, self._budgets), (self._selections_of, self._pods)):
            if gone := [node for node in demand if node not in nodes]:
                for node in gone:
                    del demand[node]
                watches.want(frozenset().union(*demand.values()))
        self._healthy = {key: counts for key, counts in self._healthy.items() if self._pods.store(key) is not None}

    def covered_nodes(self) -> list[str]:
        """Return the draining nodes that have a pod covered by a PodDisruptionBudget."""
        return [node for node, selections in self._selections_of.items() if selections]

    def of(self, node: str, pods: Collection[WorkloadPod]) -> list[BudgetView] | None:
        """Return the PodDisruptionBudgets that cover any of these pods on the node.

        Return None until the budgets and the pods that they cover have been listed.
        """
        namespaces = frozenset(pod.metadata.namespace for pod in pods)
        _demand(self._budgets, self._namespaces_of, node, namespaces)
        stores = [store for name in namespaces if (store := self._budgets.store(name)) is not None]
        if len(stores) < len(namespaces):
            unlisted = sorted(name for name in namespaces if self._budgets.store(name) is None)
            since = self._clock.monotonic() - LIST_SECONDS
            return [
                BudgetView.unreadable(name) for name in unlisted if self._started.get(name, math.inf) <= since
            ] or None
        found = covering((budget for store in stores for budget in store.values()), pods)
        selections = [f"{budget.metadata.namespace}/{selector.query()}" for budget, selector in found]
        _demand(self._pods, self._selections_of, node, frozenset(selections))
        views = []
        for (budget, selector), selection in zip(found, selections, strict=True):
            covered = self._pods.store(selection)
            if covered is None:
                return None
            if selection not in self._healthy:
                self._healthy[selection] = healthy_by_node(covered.values())
            views.append(BudgetView(budget, selector, self._healthy[selection], pods=covered.values()))
        return views

    def _watch_budgets(self, namespace: str) -> Informer[Any]:
        self._started[namespace] = self._clock.monotonic()
        informer: Informer[Any] = Informer(
            self._client, api_resources.DISRUPTION_BUDGET, DisruptionBudget, namespace=namespace, clock=self._clock
        )
        informer.store.subscribe(lambda _change: self._budgets_changed(namespace))
        return informer

    def _watch_pods(self, selection: str) -> Informer[Any]:
        namespace, _, query = selection.partition("/")
        informer: Informer[Any] = Informer(
            self._client,
            api_resources.POD,
            WorkloadPod,
            namespace=namespace,
            label_selector=query or None,
            clock=self._clock,
        )
        informer.store.subscribe(lambda change: self._pods_changed(selection) if _health_changed(change) else None)
        return informer

    def _budgets_changed(self, namespace: str) -> None:
        self._changed([node for node, namespaces in self._namespaces_of.items() if namespace in namespaces])

    def _pods_changed(self, selection: str) -> None:
        self._healthy.pop(selection, None)
        self._changed([node for node, selections in self._selections_of.items() if selection in selections])


def _demand(watches: InformerSet[Any], demand: dict[str, frozenset[str]], node: str, keys: frozenset[str]) -> None:
    if not keys <= (known := demand.get(node, frozenset())):  # a drain asks about several sets of pods
        demand[node] = known | keys
        watches.want(frozenset().union(*demand.values()))


def _health(pod: WorkloadPod) -> Hashable:
    return (pod.spec.node_name, pod.ready, pod.metadata.deletion_timestamp is None)


_health_changed: Final = changed_by(_health)
