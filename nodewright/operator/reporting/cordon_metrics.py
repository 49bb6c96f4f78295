"""Exports a counter of the seconds for which each NodeWright has kept nodes cordoned (WRK-10)."""

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily
from prometheus_client.registry import Collector

from controller_runtime.cache import Change
from controller_runtime.clock import Clock
from nodewright.api import keys
from nodewright.model.objects import Node, NodeWrightObject

_MEANING: Final = "Seconds that the NodeWright has kept nodes cordoned, summed over all nodes."


class _Tally(NamedTuple):
    seconds: float
    nodes: int
    at: float

    def until(self, now: float) -> float:
        return self.seconds + self.nodes * max(now - self.at, 0.0)


class CordonMetrics(Collector):
    """Counts how long nodes stay cordoned, from their cordon annotations.

    It is safe to scrape from another thread, because stored values are replaced and never modified.
    """

    def __init__(
        self, registry: CollectorRegistry, clock: Clock, exported: Callable[[], Iterable[str]], *, publish_legacy: bool
    ) -> None:
        """`exported` is a function that returns the names of the NodeWrights whose metrics are exported.

        It returns no names on a replica that is not the leader.
        """
        self._clock = clock
        self._prefixes = ("nodewright", "skyhook") if publish_legacy else ("nodewright",)
        self._exported = exported
        self._tallies: dict[str, _Tally] = {}
        registry.register(self)

    def node_changed(self, change: Change[Node]) -> None:
        """Update the counts when a Node gains or loses a cordon annotation."""
        before, after = _cordons(change.old), _cordons(change.new)
        for cr in before ^ after:
            now = self._clock.now().timestamp()
            tally = self._tallies.get(cr, _Tally(0.0, 0, now))
            self._tallies[cr] = _Tally(tally.until(now), tally.nodes + (1 if cr in after else -1), now)

    def nodewright_changed(self, change: Change[NodeWrightObject]) -> None:
        """Reset the counter of a deleted NodeWright.

        Nodes that the NodeWright cordoned keep adding to the counter until their cordon annotations are removed.
        """
        if change.old is None or change.new is not None:
            return
        cr = change.old.metadata.name
        tally = self._tallies.pop(cr, None)
        if tally is not None and tally.nodes:
            self._tallies[cr] = _Tally(0.0, tally.nodes, self._clock.now().timestamp())

    def describe(self) -> Iterable[CounterMetricFamily]:
        """Return the metric families without samples, so that the registry can check their names."""
        return [
            CounterMetricFamily(f"{prefix}_out_of_service_seconds", _MEANING, labels=(f"{prefix}_name",))
            for prefix in self._prefixes
        ]

    def collect(self) -> Iterable[CounterMetricFamily]:
        """Yield the current metrics for a Prometheus scrape."""
        names, now = sorted(self._exported()), self._clock.now().timestamp()
        for family in self.describe():
            for cr in names:
                tally = self._tallies.get(cr)
                family.add_metric((cr,), 0.0 if tally is None else tally.until(now))
            yield family


def _cordons(node: Node | None) -> set[str]:
    if node is None:
        return set()
    prefix, annotations = keys.CORDON_PREFIX, node.metadata.annotations
    return {key.removeprefix(prefix) for key in annotations if key.startswith(prefix) and annotations[key] == "true"}
