"""Serves metrics and probes, and turns statuses into metrics (OBS-1 to OBS-3).

The servers run in every replica. A replica that is not the leader reports ready as soon as its caches have synced
(OBS-3).
"""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final

from controller_runtime.cache import Store
from controller_runtime.clock import Clock
from controller_runtime.http.authorization import ApiServerAuthorizer
from controller_runtime.http.server import HttpServer, metrics_route
from controller_runtime.http.tls import ServerTls, self_signed
from controller_runtime.manager import Manager, Stage
from controller_runtime.observability.health import Check, Health
from controller_runtime.observability.metrics import RuntimeMetrics
from controller_runtime.transport import Client
from nodewright.model.snapshot import Policy
from nodewright.operator.caches.informers import Informers
from nodewright.operator.caches.snapshots import Catalog
from nodewright.operator.reporting.certificates import Place, from_files, from_secret
from nodewright.operator.reporting.rollout_metrics import DomainMetrics
from nodewright.operator.settings import Settings

METRICS_SERVICE: Final = "nodewright-operator-metrics"
METRICS_CA: Final = "nodewright-operator-metrics-ca"
"""The ConfigMap with the CA of the metrics certificate, if the operator generates it (OBS-3a)."""


def add_servers(
    manager: Manager,
    settings: Settings,
    metrics: RuntimeMetrics,
    informers: Informers,
    reader: Client,
    clock: Clock,
    *,
    webhooks: Check | None = None,
) -> None:
    """Add the servers that the settings enable. `webhooks` is the readiness check of the webhooks."""
    for name, informer in informers.by_name.items():
        metrics.watch_cache(name, informer)
    if settings.probe_address is not None:
        probes = _health(manager, informers, webhooks).routes()
        address = settings.probe_address
        manager.add(HttpServer("probes", address.host, address.port, probes), Stage.HTTP, name="probes")
    if settings.metrics_address is not None:
        manager.add(_metrics_server(manager, settings, metrics, reader, clock), Stage.HTTP, name="metrics")


def _metrics_server(
    manager: Manager, settings: Settings, metrics: RuntimeMetrics, reader: Client, clock: Clock
) -> HttpServer:
    address = settings.metrics_address
    assert address is not None
    if not settings.metrics_secure:
        return HttpServer("metrics", address.host, address.port, [metrics_route(metrics.render)])
    route = metrics_route(metrics.render, authorizer=ApiServerAuthorizer(reader, clock=clock))
    place = Place(server="metrics", service=METRICS_SERVICE, namespace=settings.namespace)
    if settings.metrics_cert_file:
        tls = ServerTls()
        from_files(manager, place, tls, (settings.metrics_cert_file, settings.metrics_key_file), clock, metrics=metrics)
    else:
        from controller_runtime.http.ca_config_map import CaConfigMap

        tls = self_signed(place.names[0])  # until the Secret is read, so that an outage shows in metrics
        ca = CaConfigMap(reader, namespace=settings.namespace, name=METRICS_CA, clock=clock)
        manager.add(ca.informer, Stage.HTTP, name="watch of the metrics CA")
        manager.add(ca, Stage.HTTP, name="CA of metrics")
        from_secret(manager, place, tls, reader, clock, metrics=metrics, publish=ca.publish)
    return HttpServer("metrics", address.host, address.port, [route], tls=tls.context)


def _health(manager: Manager, informers: Informers, webhooks: Check | None) -> Health:
    health = Health()
    health.add_readiness("stopping", lambda: "the process is stopping" if manager.is_stopping else None)
    for name, informer in informers.by_name.items():
        health.add_readiness(f"watch-{name}".replace(" ", "-"), partial(_listed, informer.store))
    if webhooks is not None:
        health.add_readiness("webhook-certificate", webhooks)
    # Liveness only checks that the event loop responds. An API server outage is no reason to restart (CON-26).
    return health


def _listed(store: Store[Any]) -> str | None:
    return None if store.synced else "the cache has not synced yet"


def publisher(metrics: DomainMetrics, catalog: Catalog) -> Callable[[str, Mapping[str, Any]], None]:
    """Return a function that turns a status into metrics, with the policy's name and strategies as labels."""

    def publish(name: str, status: Mapping[str, Any]) -> None:
        cr = catalog.cr(name)
        named = cr.spec.deployment_policy if cr is not None and cr.spec is not None else ""
        policy = catalog.policies().get(named) if named else None
        metrics.publish(name, status, policy_name=named, strategies=_strategies(policy))

    return publish


def _strategies(policy: Policy | None) -> dict[str, str]:
    """Return the strategy type of each compartment.

    A compartment does not inherit the strategy of the policy's `default` (ROL-6, ROL-7).
    """
    if policy is None or policy.spec is None:
        return {}
    default = policy.spec.default
    named = {each.name: each.strategy for each in policy.spec.compartments}
    named["__default__"] = default.strategy if default is not None else None
    return {
        name: strategy.kind.value
        for name, strategy in named.items()
        if strategy is not None and strategy.kind is not None
    }
