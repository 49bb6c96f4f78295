"""The runtime's Prometheus metrics. They use the standard metric names of Kubernetes controllers (OBS-2).

The metrics have their own registry. A series whose labels are known in advance is exported as 0 from the start.
Queue depths, running times and cache sizes are read at scrape time. The classes here implement the interfaces in
the module `protocols`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sized
from typing import Any

from prometheus_client import (
    CollectorRegistry,
    Counter,
    Gauge,
    GCCollector,
    Histogram,
    ProcessCollector,
    disable_created_metrics,
)
from prometheus_client.exposition import choose_encoder
from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from controller_runtime.clock import Clock, SystemClock
from controller_runtime.observability.protocols import CacheView, QueueView

# Omit the unused `_created` series of each counter and histogram.
disable_created_metrics()  # type: ignore[no-untyped-call]

RESULTS = ("success", "error", "requeue", "requeue_after")
_METHODS = ("GET", "POST", "PUT", "PATCH", "DELETE")
_DROPS = ("queue_full", "spam", "rejected", "unreachable", "invalid")
_NO_FAULTS = frozenset({"list", "watch", "event", "bookmark", "undecodable"})

RECONCILE_BUCKETS = (
    *(0.005, 0.01, 0.025, 0.05, 0.1, 0.15, 0.2, 0.25, 0.3, 0.35, 0.4, 0.45, 0.5, 0.6, 0.7, 0.8, 0.9),
    *(1.0, 1.25, 1.5, 1.75, 2.0, 2.5, 3.0, 3.5, 4.0, 4.5, 5.0, 6.0, 7.0, 8.0, 9.0),
    *(10.0, 15.0, 20.0, 25.0, 30.0, 40.0, 50.0, 60.0),
)
QUEUE_BUCKETS = tuple(10.0**exponent for exponent in range(-8, 4))
_REQUEST_BUCKETS = (0.005, 0.025, 0.1, 0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 15.0, 30.0, 60.0)
_LAG_BUCKETS = (0.01, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)


class RuntimeMetrics:
    """The runtime's metrics for one process. Other code may register its own metrics in the same `registry`."""

    def __init__(self, registry: CollectorRegistry | None = None, *, clock: Clock | None = None) -> None:
        self.registry = CollectorRegistry() if registry is None else registry
        ProcessCollector(registry=self.registry)
        GCCollector(registry=self.registry)
        self._scraped = _Scraped(SystemClock() if clock is None else clock)
        self.registry.register(self._scraped)
        self._controllers = _ControllerFamilies(self.registry)
        self._queues = _QueueFamilies(self.registry)
        self.election = _Election(self.registry)
        self.events = _Events(self.registry)
        self._requests = Counter(
            "rest_client_requests_total", "Requests to the API server.", ("code", "method"), registry=self.registry
        )
        self._request_seconds = Histogram(
            "rest_client_request_duration_seconds",
            "Duration of requests to the API server.",
            ("verb",),
            buckets=_REQUEST_BUCKETS,
            registry=self.registry,
        )
        for method in _METHODS:
            self._requests.labels("200", method)
            self._request_seconds.labels(method)
        self._certificates = Gauge(
            "controller_runtime_py_certificate_expiry_timestamp_seconds",
            "When the server's certificate expires, in seconds since the epoch.",
            ("server",),
            registry=self.registry,
        )
        self.webhooks = _Webhooks(self.registry)
        self._lag = Histogram(
            "controller_runtime_py_loop_lag_seconds",
            "How late the event loop ran a scheduled callback.",
            buckets=_LAG_BUCKETS,
            registry=self.registry,
        )

    def controller(self, name: str) -> ControllerCounts:
        """Return the object that records the metrics of the controller `name`. New series start at 0."""
        return ControllerCounts(self._controllers, name)

    def queue(self, name: str, *, controller: str | None = None) -> QueueCounts:
        """Return the object that records the metrics of the work queue `name`. New series start at 0.

        `controller` is the value of the `controller` label. It defaults to `name`.
        """
        return QueueCounts(self._queues, self._scraped, name, controller or name)

    def watch_cache(self, resource: str | CacheView | None = None, cache: CacheView | None = None) -> None:
        """Export the metrics of an informer: its numbers of cached objects, full lists and failures.

        Call `watch_cache(name, informer)` to choose the value of the `resource` label, or `watch_cache(informer)`
        to use `informer.resource`.
        """
        informer: Any = resource if cache is None else cache
        self._scraped.caches[resource if isinstance(resource, str) else str(informer.resource)] = informer

    def request(self, code: str, method: str, seconds: float) -> None:
        """Record one attempt of an API request. Pass this method as the `metrics` argument of a `Client`."""
        self._requests.labels(code, method).inc()
        self._request_seconds.labels(method).observe(seconds)

    def certificate(self, server: str, ends: float) -> None:
        """Record when a server's certificate expires, in seconds since the epoch.

        Call this method for each new certificate.
        """
        self._certificates.labels(server).set(ends)

    def loop_lag(self, seconds: float) -> None:
        """Record one measurement of how late the event loop ran a callback."""
        self._lag.observe(seconds)

    def render(self, accept: str = "") -> tuple[bytes, str]:
        """Return the encoded metrics and their content type.

        `accept` is the `Accept` header that selects the format.
        """
        encoder, content_type = choose_encoder(accept)
        return encoder(self.registry), content_type


class _ControllerFamilies:
    def __init__(self, registry: CollectorRegistry) -> None:
        def counter(name: str, text: str, *labels: str) -> Counter:
            return Counter(f"controller_runtime_{name}", text, ("controller", *labels), registry=registry)

        self.results = counter("reconcile_total", "Reconciles by result.", "result")
        self.errors = counter("reconcile_errors_total", "Reconciles that failed.")
        self.terminal = counter("terminal_reconcile_errors_total", "Reconciles that failed and are not retried.")
        self.timeouts = counter("reconcile_timeouts_total", "Reconciles that timed out and were cancelled.")
        self.seconds = Histogram(
            "controller_runtime_reconcile_time_seconds",
            "Duration of reconciles.",
            ("controller",),
            buckets=RECONCILE_BUCKETS,
            registry=registry,
        )
        self.most = Gauge(
            "controller_runtime_max_concurrent_reconciles",
            "Maximum number of concurrent reconciles.",
            ("controller",),
            registry=registry,
        )
        self.active = Gauge(
            "controller_runtime_active_workers",
            "Workers that are running a reconcile.",
            ("controller",),
            registry=registry,
        )


class ControllerCounts:
    """Implements `ControllerMetrics`."""

    def __init__(self, families: _ControllerFamilies, name: str) -> None:
        self._results = {result: families.results.labels(name, result) for result in RESULTS}
        self._errors = families.errors.labels(name)
        self._terminal = families.terminal.labels(name)
        self._timeouts = families.timeouts.labels(name)
        self._seconds = families.seconds.labels(name)
        self._most = families.most.labels(name)
        self._active = families.active.labels(name)

    def workers(self, count: int) -> None:
        """Set the maximum number of concurrent reconciles."""
        self._most.set(count)

    def started(self) -> None:
        """Record that a worker started a reconcile."""
        self._active.inc()

    def stopped(self) -> None:
        """Record that a worker's reconcile ended."""
        self._active.dec()

    def finished(self, *, result: str, seconds: float) -> None:
        """Record the result and the duration of a reconcile."""
        self._results[result].inc()
        self._seconds.observe(seconds)

    def failed(self, *, terminal: bool, timed_out: bool) -> None:
        """Count a failed reconcile."""
        self._errors.inc()
        if terminal:
            self._terminal.inc()
        if timed_out:
            self._timeouts.inc()


class _QueueFamilies:
    def __init__(self, registry: CollectorRegistry) -> None:
        labels = ("name", "controller")
        self.adds = Counter("workqueue_adds_total", "Items added to the work queue.", labels, registry=registry)
        self.retries = Counter(
            "workqueue_retries_total", "Items added to the work queue with a delay.", labels, registry=registry
        )
        self.waited = Histogram(
            "workqueue_queue_duration_seconds",
            "How long items that were ready to process waited in the queue for a worker.",
            labels,
            buckets=QUEUE_BUCKETS,
            registry=registry,
        )
        self.ran = Histogram(
            "workqueue_work_duration_seconds",
            "How long workers took to process an item from the queue.",
            labels,
            buckets=QUEUE_BUCKETS,
            registry=registry,
        )


class QueueCounts:
    """Implements `QueueMetrics`."""

    def __init__(self, families: _QueueFamilies, scraped: _Scraped, name: str, controller: str) -> None:
        self._labels = (name, controller)
        self._scraped = scraped
        self._adds = families.adds.labels(name, controller)
        self._retries = families.retries.labels(name, controller)
        self._waited = families.waited.labels(name, controller)
        self._ran = families.ran.labels(name, controller)

    def attach(self, queue: QueueView) -> None:
        """Register the queue whose depth and running times are read at each scrape."""
        self._scraped.queues[self._labels] = queue

    def added(self) -> None:
        """Count an object key that was added to the work queue and was not already queued."""
        self._adds.inc()

    def retried(self) -> None:
        """Count an object key that was added to the work queue with a delay."""
        self._retries.inc()

    def handed_out(self, *, waited: float) -> None:
        """Record that a worker took an item from the queue. The item had waited `waited` seconds for a worker."""
        self._waited.observe(waited)

    def finished(self, *, ran: float) -> None:
        """Record that a worker finished processing a queue item, which took `ran` seconds."""
        self._ran.observe(ran)


class _Election:
    """Implements `ElectionMetrics`."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._status = Gauge(
            "leader_election_master_status",
            "1 while this process is the leader, otherwise 0.",
            ("name",),
            registry=registry,
        )
        self._slow = Counter(
            "leader_election_slowpath_total", "Lease renewals that hit a conflict.", ("name",), registry=registry
        )

    def leading(self, *, name: str, is_leader: bool) -> None:
        """Record whether this process holds the lease."""
        self._status.labels(name).set(1 if is_leader else 0)
        self._slow.labels(name)

    def slow_path(self, *, name: str) -> None:
        """Count a lease renewal that hit a conflict and had to reread the lease."""
        self._slow.labels(name).inc()


class _Events:
    """Implements `EventMetrics`."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._written = Counter(
            "controller_runtime_py_events_written_total", "Successful writes of events.", registry=registry
        )
        self._dropped = Counter(
            "controller_runtime_py_events_dropped_total",
            "Events that were dropped, by reason.",
            ("reason",),
            registry=registry,
        )
        for reason in _DROPS:
            self._dropped.labels(reason)

    def written(self) -> None:
        """Count a successful write of an event."""
        self._written.inc()

    def dropped(self, *, reason: str) -> None:
        """Count a dropped event."""
        self._dropped.labels(reason).inc()


class _Webhooks:
    """Implements `WebhookMetrics` with the standard controller metric names."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._total = Counter(
            "controller_runtime_webhook_requests_total",
            "Admission requests by HTTP status.",
            ("webhook", "code"),
            registry=registry,
        )
        self._seconds = Histogram(
            "controller_runtime_webhook_latency_seconds",
            "Duration of admission requests.",
            ("webhook",),
            registry=registry,
        )
        self._open = Gauge(
            "controller_runtime_webhook_requests_in_flight",
            "Admission requests in progress.",
            ("webhook",),
            registry=registry,
        )

    def served(self, path: str) -> None:
        """Create the metric series for the webhook at this path."""
        for code in ("200", "500"):
            self._total.labels(path, code)
        self._seconds.labels(path)
        self._open.labels(path)

    def begun(self, path: str) -> None:
        """Record that an admission request arrived."""
        self._open.labels(path).inc()

    def answered(self, path: str, code: int, seconds: float) -> None:
        """Record the HTTP status and the duration of a finished admission request."""
        self._open.labels(path).dec()
        self._total.labels(path, str(code)).inc()
        self._seconds.labels(path).observe(seconds)


class _Scraped(Collector):
    """Collects the metrics that are read from queues and caches at scrape time."""

    def __init__(self, clock: Clock) -> None:
        self.queues: dict[tuple[str, str], QueueView] = {}
        self.caches: dict[str, CacheView] = {}
        self._clock = clock

    def describe(self) -> Iterator[Metric]:
        """Return no metric descriptions.

        The registry would use them only to detect duplicate metric names, and this collector's names are unique.
        """
        return iter(())

    def collect(self) -> Iterator[Metric]:
        """Yield the current metrics of all queues and caches."""
        yield from self._of_queues()
        yield from self._of_caches()

    def _of_queues(self) -> Iterator[Metric]:
        labels = ("name", "controller")
        depth = GaugeMetricFamily(
            "workqueue_depth", "Items in the work queue that are ready to process.", labels=(*labels, "priority")
        )
        unfinished = GaugeMetricFamily(
            "workqueue_unfinished_work_seconds", "Total running time of the reconciles in progress.", labels=labels
        )
        longest = GaugeMetricFamily(
            "workqueue_longest_running_processor_seconds",
            "Running time of the oldest reconcile in progress.",
            labels=labels,
        )
        for names, queue in self.queues.items():
            for priority, count in ({0: 0} | dict(queue.depths())).items():
                depth.add_metric((*names, str(priority)), count)
            running = queue.running_seconds()
            unfinished.add_metric(names, sum(running))
            longest.add_metric(names, max(running, default=0.0))
        yield from (depth, unfinished, longest)

    def _of_caches(self) -> Iterator[Metric]:
        prefix = "controller_runtime_py"
        labels = ("resource",)
        objects = GaugeMetricFamily(f"{prefix}_cached_objects", "Objects in the cache.", labels=labels)
        relists = CounterMetricFamily(
            f"{prefix}_relists",
            "How often all objects were listed to fill the cache, including the first time.",
            labels=labels,
        )
        restarts = CounterMetricFamily(
            f"{prefix}_watch_restarts", "Watches that ended with an error.", labels=("resource", "reason")
        )
        unreadable = CounterMetricFamily(
            f"{prefix}_undecodable_objects", "Objects that could not be decoded.", labels=labels
        )
        silence = GaugeMetricFamily(
            f"{prefix}_watch_silence_seconds", "Seconds since the watch last received anything.", labels=labels
        )
        now = self._clock.monotonic()
        for resource, cache in self.caches.items():
            counts = cache.counts
            objects.add_metric(
                (resource,), len(cache.store if isinstance(cache.store, Sized) else cache.store.values())
            )
            relists.add_metric((resource,), counts.get("list", 0))
            unreadable.add_metric((resource,), counts.get("undecodable", 0))
            silence.add_metric((resource,), now - cache.last_progress)
            for reason, count in counts.items():
                if reason not in _NO_FAULTS:
                    restarts.add_metric((resource, reason), count)
        yield from (objects, relists, restarts, unreadable, silence)
