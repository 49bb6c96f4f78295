"""The controller, whose workers take object keys from a queue and call the reconcile function for each key.

Each reconcile runs in its own task, with empty context variables and its own root trace span, so no state leaks
into the next reconcile. The `manager` package runs and cancels controllers. This module uses the OpenTelemetry API,
not its SDK.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
from collections.abc import Callable, Iterable, Iterator
from enum import Enum, auto
from typing import TypeVar, assert_never

import msgspec
from opentelemetry import trace

from controller_runtime.cache import Change, KubeObject
from controller_runtime.controller.result import Reconcile, Result, TerminalError
from controller_runtime.controller.sources import ChangeView, Mapper, Predicate, Source
from controller_runtime.observability.protocols import SILENT, ControllerMetrics, QueueMetrics
from controller_runtime.queue import Backoff, Priority, QueueShutDown, Request, WorkQueue

T = TypeVar("T", bound=KubeObject)
_logger = logging.getLogger(__name__)
_SYNC_POLL_SECONDS = 0.05
_SYNC_LOG_SECONDS = 30.0


class _Ending(Enum):
    """How a reconcile ended."""

    DONE = auto()
    LATER = auto()
    FAILED = auto()
    TIMED_OUT = auto()
    TERMINAL = auto()


class _Outcome(msgspec.Struct, frozen=True, kw_only=True):
    ending: _Ending
    requeue_after: float = 0.0
    error: Exception | None = None


class Controller:
    """Calls `reconcile` for each queued key. A key identifies an object, as `name` or `namespace/name`.

    - The same key is never reconciled twice concurrently. At most `concurrency` reconciles run in total (default 1).
    - `run` can be cancelled and called again, for example when this process loses and regains leadership. The queue
      keeps its keys and accepts new ones while `run` is stopped, and an interrupted reconcile is requeued.
    - An exception from `reconcile` never stops a worker: the key is retried after its backoff. After a `TerminalError`
      the key is not retried until its object changes. A reconcile that exceeds `timeout` seconds (default 180) is
      cancelled and counts as failed.
    - A cancelled `run` returns only after every reconcile has ended (trap 28). A reconcile function that swallows
      cancellation therefore delays shutdown, and the manager logs that.

    `expected_errors` are routine failures, such as a lost lease or a conflict. They are retried like other errors,
    but are logged at info level and do not mark the span as failed. `key_field` is the name of the log field that
    contains the key.
    """

    def __init__(
        self,
        name: str,
        reconcile: Reconcile,
        *,
        span_name: str | None = None,
        key_field: str = "key",
        concurrency: int = 1,
        timeout: float = 180.0,
        min_interval: float | Callable[[str], float] = 0.0,
        backoff: Backoff | None = None,
        expected_errors: tuple[type[Exception], ...] = (),
        metrics: ControllerMetrics | None = None,
        queue_metrics: QueueMetrics | None = None,
        tracer: trace.Tracer | None = None,
    ) -> None:
        self.name = name
        self.queue = WorkQueue(
            name,
            min_interval=min_interval,
            backoff=backoff,
            metrics=queue_metrics,
            has_workers=lambda: self._running,
        )
        self._reconcile = reconcile
        self._span_name = span_name or f"reconcile {name}"
        self._key_field = key_field
        self._concurrency = concurrency
        self._timeout = timeout
        self._expected_errors = expected_errors
        self._metrics: ControllerMetrics = SILENT if metrics is None else metrics
        self._tracer = trace.NoOpTracer() if tracer is None else tracer
        self._sources: list[tuple[str, Callable[[], bool]]] = []
        self._running = False
        self._metrics.workers(concurrency)

    def watches(
        self,
        store: Source[T],
        mapper: Mapper[T],
        *,
        predicate: Predicate[T] | None = None,
        priority: int = Priority.NORMAL,
        trigger: str | None = None,
    ) -> None:
        """Trigger reconciles whenever an object in `store` changes.

        `mapper` takes the changed object and returns the keys to reconcile. It is called for both the old and the new
        version of the object (trap 49). Changes for which `predicate` returns False are ignored.

        Objects that are already in the store are treated as just added. Until the store is synced, keys are queued
        with low priority. `trigger` is a short, fixed name for this store, which requests and spans report as the
        cause of the reconcile.
        """

        def keys(change: Change[T]) -> Iterator[str]:
            if predicate is None or predicate(change):
                for obj in (change.old, change.new):
                    if obj is not None:
                        yield from sorted(mapper(obj))  # sorted, so that the order of reconciles is deterministic

        self.watches_changes(store, keys, priority=priority, trigger=trigger)

    def watches_changes(
        self,
        store: Source[T],
        keys: Callable[[Change[T]], Iterable[str]],
        *,
        priority: int = Priority.NORMAL,
        trigger: str | None = None,
    ) -> None:
        """Trigger reconciles whenever an object in `store` changes, like `watches`.

        The function `keys` receives the whole `Change` instead of one object. It returns the keys to reconcile, which
        are queued in that order.
        """

        def on_change(seen: ChangeView[T]) -> None:
            change = seen if isinstance(seen, Change) else Change(seen.old, seen.new)
            level = priority if store.synced else min(priority, Priority.LOW)
            # Deduplicate: an idle worker takes a key immediately, so a second add would cause a second reconcile.
            for key in dict.fromkeys(keys(change)):
                self.queue.add(key, priority=level, trigger=trigger)

        store.subscribe(on_change)
        self._sources.append((trigger or type(store).__name__, lambda: store.synced))
        for obj in store.values():
            on_change(Change(None, obj))

    async def run(self) -> None:
        """Wait until every watched store has synced (trap 47), then run reconciles.

        Run until cancelled or until the queue is shut down. Raises RuntimeError if the controller is already running.
        """
        if self._running:
            raise RuntimeError(f"controller {self.name} is already running")
        self._running = True
        try:
            await self._wait_for_sources()
            async with asyncio.TaskGroup() as group:
                for number in range(self._concurrency):
                    group.create_task(self._work(), name=f"{self.name} worker {number}")
        finally:
            self._running = False

    async def _wait_for_sources(self) -> None:
        loop = asyncio.get_running_loop()
        log_at = loop.time() + _SYNC_LOG_SECONDS
        while missing := [name for name, synced in self._sources if not synced()]:
            if loop.time() >= log_at:
                log_at += _SYNC_LOG_SECONDS
                _logger.warning(
                    "controller %s is still waiting for the first list of: %s", self.name, ", ".join(missing)
                )
            await asyncio.sleep(_SYNC_POLL_SECONDS)

    async def _work(self) -> None:
        task = asyncio.current_task()
        assert task is not None
        while True:
            try:
                request = await self.queue.get()
            except QueueShutDown:
                return
            completed = False
            try:
                await self._process(request)
                completed = True
            finally:
                if not completed:
                    for trigger in (*request.triggers, "interrupted"):
                        self.queue.add(request.key, trigger=trigger)
                self.queue.done(request.key)
            if task.cancelling():  # the reconcile swallowed this worker's cancellation
                raise asyncio.CancelledError

    async def _process(self, request: Request) -> None:
        loop = asyncio.get_running_loop()
        self._metrics.started()
        try:
            # Cancelling this worker cancels the reconcile and waits for it to end.
            await loop.create_task(
                self._traced_pass(request), name=f"{self._span_name} {request.key}", context=contextvars.Context()
            )
        finally:
            self._metrics.stopped()

    async def _traced_pass(self, request: Request) -> None:
        """Run one reconcile in a root span. Log the outcome inside the span, to link the log line to the trace."""
        loop = asyncio.get_running_loop()
        started = loop.time()
        with self._tracer.start_as_current_span(
            self._span_name,
            attributes={
                "controller.name": self.name,
                "controller.request.name": request.key,
                "controller.trigger": request.triggers,
                "controller.queue_time_ms": round(request.queue_seconds * 1000),
                "controller.reconcile.attempt": self.queue.failures(request.key) + 1,
            },
            record_exception=False,
            set_status_on_exception=False,
        ) as span:
            outcome = await self._pass(request)
            span.set_attribute("controller.result", outcome.ending.name.lower())
            if outcome.error is not None:
                span.record_exception(outcome.error)
                if not isinstance(outcome.error, self._expected_errors):
                    span.set_status(trace.StatusCode.ERROR, str(outcome.error))
            self._settle(request, outcome, loop.time() - started)

    async def _pass(self, request: Request) -> _Outcome:
        limit = asyncio.timeout(self._timeout)
        try:
            async with limit:
                result = await self._reconcile(request)
        except TerminalError as error:
            return _Outcome(ending=_Ending.TERMINAL, error=error)
        except Exception as error:  # noqa: BLE001 - the boundary: it is logged and counted in _settle
            if limit.expired():
                return _Outcome(ending=_Ending.TIMED_OUT, error=error)
            return _Outcome(ending=_Ending.FAILED, error=error)
        return _outcome_of(result)

    def _settle(self, request: Request, outcome: _Outcome, seconds: float) -> None:
        """Record the outcome of a reconcile and decide whether and when to requeue the key."""
        key, error, where = request.key, outcome.error, {"controller": self.name, self._key_field: request.key}
        match outcome.ending:
            case _Ending.DONE:
                self.queue.forget(key)
                self._metrics.finished(result="success", seconds=seconds)
                _logger.debug("%s %s: done", self._span_name, key, extra=where)
            case _Ending.LATER:
                self.queue.forget(key)
                self.queue.add(key, after=outcome.requeue_after, trigger="deadline")
                self._metrics.finished(result="requeue_after", seconds=seconds)
                _logger.debug(
                    "%s %s: will run again in %.3f s", self._span_name, key, outcome.requeue_after, extra=where
                )
            case _Ending.TERMINAL:
                self.queue.forget(key)
                self._metrics.finished(result="error", seconds=seconds)
                self._metrics.failed(terminal=True, timed_out=False)
                _logger.error("%s %s: failed permanently: %s", self._span_name, key, error, extra=where)
            case _Ending.TIMED_OUT:
                self.queue.add_rate_limited(key, trigger="retry")
                self._metrics.finished(result="error", seconds=seconds)
                self._metrics.failed(terminal=False, timed_out=True)
                _logger.error("%s %s: timed out after %s s", self._span_name, key, self._timeout, extra=where)
            case _Ending.FAILED:
                self.queue.add_rate_limited(key, trigger="retry")
                self._metrics.finished(result="error", seconds=seconds)
                self._metrics.failed(terminal=False, timed_out=False)
                if isinstance(error, self._expected_errors):
                    _logger.info("%s %s: will retry: %s", self._span_name, key, error, extra=where)
                else:
                    _logger.error("%s %s: %s", self._span_name, key, error, exc_info=error, extra=where)
            case _:
                assert_never(outcome.ending)


def _outcome_of(result: Result) -> _Outcome:
    if result.error is not None:
        if result.requeue_after is not None:
            _logger.warning(
                "requeue_after %s is ignored because the result has an error: %s", result.requeue_after, result.error
            )
        ending = _Ending.TERMINAL if isinstance(result.error, TerminalError) else _Ending.FAILED
        return _Outcome(ending=ending, error=result.error)
    if result.requeue_after is not None:
        return _Outcome(ending=_Ending.LATER, requeue_after=result.requeue_after)
    return _Outcome(ending=_Ending.DONE)
