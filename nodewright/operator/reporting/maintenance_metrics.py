"""The metrics of MaintenancePolicies (BUD-14). Only the leader exports them."""

from collections.abc import Iterable, Mapping
from typing import Final

from prometheus_client import CollectorRegistry
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from nodewright.engine.budgets.ledger import Account

_MEANINGS: Final = {
    "nodes": "Nodes that the policy selects, excluding new nodes.",
    "unavailable_nodes": "Selected nodes that are claimed by a NodeWright, unschedulable or not Ready.",
    "in_progress_nodes": "Claimed nodes on which a NodeWright is in progress.",
    "room": "How many more nodes may become unavailable. Absent if maxUnavailable is not set.",
    "open_domains": "Domains that have a claimed node.",
    "open": "1 while windows and freezes allow work, else 0.",
}


class MaintenanceMetrics(Collector):
    """Exports each MaintenancePolicy's gauges.

    It is safe to scrape from another thread, because stored values are replaced and never modified.
    """

    def __init__(self, registry: CollectorRegistry) -> None:
        self._values: Mapping[str, Mapping[str, int | None]] = {}
        registry.register(self)

    def publish(self, accounts: Iterable[tuple[Account, int]], now: float) -> None:
        """Replace all series. `accounts` pairs each policy's budget usage with its number of nodes in progress."""
        self._values = {
            each.policy.name: {
                "nodes": each.total,
                "unavailable_nodes": len(each.unavailable),
                "in_progress_nodes": working,
                "room": each.room,
                "open_domains": len(each.open),
                "open": int(each.policy.spec is not None and each.policy.calendar.is_open(now)),
            }
            for each, working in accounts
        }

    def describe(self) -> Iterable[GaugeMetricFamily]:
        """Return the metric families without samples, so that the registry can check their names."""
        return [_family(name) for name in _MEANINGS]

    def collect(self) -> Iterable[GaugeMetricFamily]:
        """Yield the current metrics for a Prometheus scrape."""
        policies = self._values
        for name in _MEANINGS if policies else ():
            family = _family(name)
            for policy, values in policies.items():
                if (value := values[name]) is not None:
                    family.add_metric([policy], value)
            yield family


def _family(name: str) -> GaugeMetricFamily:
    return GaugeMetricFamily(f"nodewright_maintenance_{name}", _MEANINGS[name], labels=["policy_name"])
