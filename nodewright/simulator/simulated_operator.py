"""Runs the real operator on simulated nodes, and reports the result of each reconcile to the simulation."""

from collections.abc import Callable, Mapping
from typing import Final, Protocol

from controller_runtime.clock import Clock
from controller_runtime.observability.metrics import RuntimeMetrics
from controller_runtime.observability.protocols import SILENT
from controller_runtime.observability.tracing import set_up_tracing
from controller_runtime.testing.api_server import ApiServer, EmbeddedClient
from controller_runtime.transport import ClientConfig
from nodewright.engine.plan import Engine
from nodewright.model.outcome import NodeOutcome
from nodewright.model.plan import Plan
from nodewright.model.snapshot import PlanSettings, Snapshot
from nodewright.operator.reporting import logs
from nodewright.operator.settings import Settings
from nodewright.operator.wiring import Outside, operate, serve
from nodewright.simulator.embedded_cluster import Operator

IDENTITY: Final = "nodewright-operator-0"
AGENT_IMAGE: Final = "ghcr.io/nvidia/nodewright/agent:6.4.2"
PLAN_INTERVAL: Final = 1.0
"""The minimum time between two reconciles, in virtual seconds.

Planning takes no virtual time. Without this interval, a large rollout would be planned again for every event. A longer
interval would distort the rollout's times.
"""

PROGRESS_SECONDS: Final = 60.0
"""The interval between status writes that only report progress. Other status writes are not delayed."""


Played = Callable[[Snapshot], Snapshot]
"""A function that adds simulated data to a snapshot.

The data is of a kind that the API server does not store, such as hook responses.
"""


def _as_it_is(snapshot: Snapshot) -> Snapshot:
    return snapshot


class PassWatcher(Protocol):
    """A callback that receives the status of a NodeWright's nodes after each reconcile."""

    def __call__(self, cr: str, outcomes: Mapping[str, NodeOutcome]) -> None:
        """Receive the node outcomes that changed since the previous reconcile. The first call includes all nodes."""


class WatchedEngine:
    """Wraps the production engine. After each reconcile, it passes the changed node outcomes to a `PassWatcher`."""

    def __init__(self, settings: PlanSettings, *, watcher: PassWatcher, played: Played = _as_it_is) -> None:
        self._engine = Engine(settings)
        self._watcher = watcher
        self._played = played
        self._seen: dict[str, dict[str, NodeOutcome]] = {}

    def prepare(self, snapshot: Snapshot) -> bool:
        """Fill the engine's cache, without calling the watcher."""
        return self._engine.prepare(snapshot)

    def plan(self, snapshot: Snapshot, now: float) -> Plan:
        """Compute the plan, and pass the node outcomes that changed to the watcher."""
        plan = self._engine.plan(self._played(snapshot), now)
        seen = self._seen.setdefault(snapshot.cr.name, {})
        fresh = {name: outcome for name, outcome in plan.outcomes.items() if seen.get(name) is not outcome}
        if fresh:
            seen.update(fresh)
            self._watcher(snapshot.cr.name, fresh)
        return plan

    def forget(self, cr: str) -> None:
        """Drop the cached state of a deleted NodeWright."""
        self._engine.forget(cr)
        self._seen.pop(cr, None)


def real_operator(namespace: str, watcher: PassWatcher, played: Played = _as_it_is) -> Operator:
    """Return a function that runs the real operator for this namespace, without leader election or HTTP servers."""

    async def run(server: ApiServer, clock: Clock) -> int:
        def client() -> EmbeddedClient:
            return EmbeddedClient(server, user_agent="nodewright-operator", clock=clock)

        outside = Outside(
            reader=client(),
            writer=client(),
            metrics=RuntimeMetrics(clock=clock),
            tracing=set_up_tracing(service_name="", service_version="", service_instance="", environ={}),
            clock=clock,
            identity=IDENTITY,
            engine=lambda planned: WatchedEngine(planned, watcher=watcher, played=played),
            progress_seconds=PROGRESS_SECONDS,
            calls_hooks=False,
            events=SILENT,  # the simulation does not show events
        )
        chosen = Settings(
            namespace=namespace,
            agent_image=AGENT_IMAGE,
            plan_interval=PLAN_INTERVAL,
            job_retain=1_000_000,
            leader_elect=False,
            enable_webhooks=False,
            metrics_address=None,
            probe_address=None,
            webhook_address=None,
        )
        return await serve(chosen, outside, elector=None, handle_signals=False, exit_process=_never)

    return run


class LiveOperator:
    """The operator as it runs in a cluster, with its settings, log and hooks, for the playground."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        """Read the settings and set up the log. Raises ValueError for an invalid setting."""
        self._settings = Settings.from_environment(environment)
        self.namespace = self._settings.namespace
        logs.configure(level=self._settings.log_level, format=self._settings.log_format)

    async def run(self, config: ClientConfig, watcher: PassWatcher, played: Played) -> int:
        """Run until a signal or a fatal error, and return the exit code."""
        return await operate(self._settings, config, lambda each: WatchedEngine(each, watcher=watcher, played=played))


def _never(code: int) -> None:
    """Ignore the request to exit, because a simulation must not end the process."""
