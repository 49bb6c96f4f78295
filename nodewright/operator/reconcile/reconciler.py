"""One reconcile of one NodeWright: take a snapshot, plan, apply. The controller calls nothing else."""

import logging
import random
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Final, Protocol

import anyio
from opentelemetry import trace

from controller_runtime.clock import Clock
from controller_runtime.controller import Request, Result
from nodewright.api import keys
from nodewright.api.status import Status
from nodewright.model.migration_hold import NO_MIGRATION_HOLD, MigrationHold
from nodewright.model.objects import ObjectMeta
from nodewright.model.plan import FinalizerChange, Plan
from nodewright.model.reason import Code
from nodewright.model.snapshot import CR, Snapshot, protected_selector
from nodewright.operator.caches.informers import Stores
from nodewright.operator.caches.pod_watches import PodWatches
from nodewright.operator.caches.snapshots import Catalog, Snapshots
from nodewright.operator.hooks.service import Hooks
from nodewright.operator.reconcile.competition import Competition
from nodewright.operator.reconcile.executor import Executor
from nodewright.operator.writes.write_memory import Applied, Tally

_log = logging.getLogger(__name__)
_SHARE: Final = 4.0
"""The pause after planning, as a multiple of the planning time. It limits one NodeWright to a fifth of a core."""
_LONGEST_INTERVAL: Final = 5.0
_JITTER: Final = 0.1
_LEAST_SECONDS: Final = 0.02
"""The shortest requeue, so that a deadline in the past does not cause a busy loop."""


class Planner(Protocol):
    """The engine methods that the reconciler calls."""

    def prepare(self, snapshot: Snapshot) -> bool:
        """Evaluate some of the nodes in advance and cache the results. Return True once all nodes are cached."""

    def plan(self, snapshot: Snapshot, now: float) -> Plan:
        """Return the plan for one reconcile."""

    def forget(self, cr_name: str) -> None:
        """Drop the cached state of a deleted NodeWright."""


def held_nodes(plan: Plan) -> Mapping[str, int]:
    """Count the nodes that are waiting or blocked, by reason. A node that is running a stage is not counted."""
    held = {code.value: nodes for code, nodes in plan.outcomes.reasons.items() if nodes and code is not Code.RUNNING}
    if plan.untainted:
        held[Code.AUTO_TAINT.value] = len(plan.untainted)
    return held


def current_traceparent() -> str | None:
    """Return the current span as a W3C `traceparent`, which is passed to stage pods (OBS-4).

    Return None if no sampled trace is active.
    """
    context = trace.get_current_span().get_span_context()
    if not context.is_valid or not context.trace_flags.sampled:
        return None
    return f"00-{trace.format_trace_id(context.trace_id)}-{trace.format_span_id(context.span_id)}-01"


class Reconciler:
    """Computes the plan for a NodeWright and passes it to the executor."""

    def __init__(
        self,
        *,
        stores: Stores,
        catalog: Catalog,
        snapshots: Snapshots,
        engine: Planner,
        executor: Executor,
        clock: Clock,
        default_interval: float,
        plan_interval: float,
        gone: Callable[[str], None],
        pods: PodWatches,
        held: Callable[[str, Mapping[str, int], Mapping[str, int]], None] = lambda name, reasons, config: None,
        gate: Callable[[ObjectMeta], MigrationHold] = lambda _meta: NO_MIGRATION_HOLD,
        tracer: trace.Tracer | None = None,
        hooks: Hooks | None = None,
        deferred: Callable[[str, float | None], None] = lambda name, since: None,
        competition: Competition | None = None,
        drifted: Callable[[str, Mapping[str, int]], None] = lambda name, counts: None,
        recurring: Callable[[str, int, int], None] = lambda name, nodes, since: None,
        planned: Callable[[Snapshot, Plan], None] = lambda snapshot, plan: None,
    ) -> None:
        self._stores = stores
        self._catalog = catalog
        self._snapshots = snapshots
        self._engine = engine
        self._executor = executor
        self._clock = clock
        self._default_interval = default_interval
        self._plan_interval = plan_interval
        self._gone = gone
        self._held = held
        self._deferred = deferred
        self._drifted, self._recurring = drifted, recurring
        self._planned = planned
        self._gate = gate
        self._hooks = hooks
        self._tracer = tracer or trace.NoOpTracer()
        self._intervals: dict[str, float] = {}
        self._uids: dict[str, str] = {}
        self._pods = pods
        self._competition = competition or Competition(stores, lambda name, after=0.0, trigger="": None)
        self._shares: dict[str, frozenset[str]] = {}

    def interval(self, name: str) -> float:
        """Return the minimum seconds between two reconciles of the NodeWright.

        The longer planning takes, the longer this interval is.
        """
        return min(self._intervals.get(name, self._plan_interval), _LONGEST_INTERVAL)

    def prepare(self, name: str) -> bool:
        """Evaluate some of a NodeWright's nodes in advance, while this replica is not the leader.

        Return True once the engine has cached results for all nodes.
        """
        cr = self._catalog.cr(name)
        if cr is None:
            self._engine.forget(name)
            return True
        return self._engine.prepare(
            self._snapshots.of(cr, busy={}, refused={}, unproven={}, given={}, evicted=self._executor.evicted)
        )

    async def reconcile(self, request: Request) -> Result:
        """Reconcile one NodeWright. If a write fails, the executor requeues the NodeWright."""
        name = request.key
        cr, source = self._catalog.cr(name), self._stores.nodewrights.get(name)
        # Set now, so that the span of a failed reconcile has them too.
        _describe(request, cr, Tally(), result="deleted" if cr is None else "failed")
        if cr is None or source is None:
            self._forget(name)
            return Result()
        self._stores.statuses.follow(source)
        now = self._clock.now().timestamp()
        try:
            plan = self._plan(cr, now)
        except Exception:
            self._competition.failed(name)
            raise
        if plan.finalizer is FinalizerChange.REMOVE:
            # CHG-11: remove its metrics first; another finalizer may keep the object for a long time.
            self._gone(name)
        elif not plan.is_partial:
            self._held(name, held_nodes(plan), plan.config_held)
            self._deferred(name, plan.deferrals.oldest)
            self._drifted(name, plan.drift)
            self._recurring(name, *plan.recurring)
        with self._competition.applying(name, plan, partial(self._executor.writing, name)):
            applied = await self._executor.apply(cr, source, plan)
        applied.again_in(self._competition.retry_after())
        status = plan.status.cr_status if plan.status is not None else cr.published.get("status")
        _describe(request, cr, applied.tally, result=str(status or Status.UNKNOWN.value))
        tally, triggers = applied.tally, ",".join(request.triggers)
        _log.debug(
            "reconciled %s (%s): nodes=%d writes=%d jobs=%d", name, triggers, tally.nodes, tally.writes, tally.jobs,
            extra={"cr": name},
        )  # fmt: skip
        return Result(requeue_after=self._next(plan, applied))

    def _plan(self, cr: CR, now: float) -> Plan:
        gate = self._gate(cr.meta)
        busy = self._executor.busy(cr)
        snapshot = self._snapshots.of(
            cr,
            busy={**dict.fromkeys(gate.others), **busy} if gate.others else busy,
            refused=self._executor.refused(cr),
            unproven=self._executor.unproven(cr),
            given=self._executor.given(cr),
            evicted=self._executor.evicted,
            gate=gate,
            traceparent=current_traceparent(),
            listed_pods=self._pods.lists.of(cr.name),
            rivals=self._competition.rivals(self._catalog.maintenance(), now),
        )
        if self._hooks is not None:
            snapshot = replace(snapshot, hooks=self._hooks.replies(cr))
        begun = anyio.current_time()
        with self._tracer.start_as_current_span("plan"):
            plan = self._engine.plan(snapshot, now)
        # Cache warm-up is not throttled, and work that the engine's limit left over does not wait for PLAN_INTERVAL.
        throttle = 0.0 if plan.is_partial else _SHARE * (anyio.current_time() - begun)
        self._intervals[cr.name] = throttle if plan.wake_at == now else max(throttle, self._plan_interval)
        if self._hooks is not None:
            self._hooks.planned(cr, plan)
        self._planned(snapshot, plan)
        self._pods.want_selector(cr.name, protected_selector(cr))
        self._pods.checked.follow(cr, plan)
        self._pods.devices.follow(cr.name, cr)
        if plan.drains is not None:
            self._pods.want_nodes(cr.name, plan.drains, cr.spec.drain_config if cr.spec is not None else None)
        elif self._uids.get(cr.name) != cr.meta.uid:  # any watches belong to a deleted NodeWright of this name
            self._pods.want_nodes(cr.name, frozenset())
        self._uids[cr.name] = cr.meta.uid
        if not plan.is_partial:
            self._pods.lists.want(cr.name, plan.deferrals.listed)
        self._shares[cr.name] = frozenset(keys.label_value(node) for node in plan.shares)
        return plan

    def waiting_at(self, node: str) -> list[str]:
        """Return the NodeWrights that are waiting for another NodeWright's Job on this node (INT-11).

        `node` is the value of the Job's node label.
        """
        return [cr for cr, nodes in self._shares.items() if node in nodes]

    def _next(self, plan: Plan, applied: Applied) -> float:
        """Return the seconds until the next reconcile: the earliest deadline, or the default interval with jitter."""
        waits = [self._default_interval * (1.0 - _JITTER * random.random())]
        if plan.wake_at is not None:
            waits.append(plan.wake_at - self._clock.now().timestamp())
        if applied.requeue_after is not None:
            waits.append(applied.requeue_after)
        return max(min(waits), _LEAST_SECONDS)

    def _forget(self, name: str) -> None:
        self._stores.statuses.forget(name)
        self._intervals.pop(name, None)
        self._shares.pop(name, None)
        self._uids.pop(name, None)
        self._pods.forget(name)
        if self._hooks is not None:
            self._hooks.forget(name)
        self._competition.forget(name)
        self._engine.forget(name)
        self._executor.forget(name)
        self._gone(name)


def _describe(request: Request, cr: CR | None, tally: Tally, *, result: str) -> None:
    """Set the attributes of the reconcile's span (OBS-4). A deleted NodeWright has generation 0."""
    span = trace.get_current_span()
    if not span.is_recording():
        return
    span.set_attributes(
        {
            "nodewright.name": request.key,
            "nodewright.generation": cr.meta.generation if cr is not None else 0,
            "nodewright.trigger": ",".join(request.triggers),
            "nodewright.nodes": tally.nodes,
            "nodewright.writes": tally.writes,
            "nodewright.jobs": tally.jobs,
            "nodewright.result": result,
        }
    )
