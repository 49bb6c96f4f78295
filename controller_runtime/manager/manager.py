"""The manager, which starts the components of a process in four stages and shuts them down in order.

The stages (see `Stage`) start in the order HTTP, CACHES, WARM, LEADER. The LEADER stage runs only while this process
holds the leader lease. Losing the lease stops only that stage: the caches keep running, so the process is ready to
become the leader again.

At shutdown, the LEADER stage stops first, then the election, then WARM, CACHES and HTTP. The lease is released only
after the workers have stopped. The event recorder is flushed when the HTTP stage stops.
"""

from __future__ import annotations

import asyncio
import logging
import os
import signal
from collections.abc import Callable
from typing import Protocol

import anyio

from controller_runtime.clock import Clock, SystemClock
from controller_runtime.election import Fence, NotLeaderError
from controller_runtime.manager.stages import Part, Runnable, Stage, StageGroup, leaves

_logger = logging.getLogger(__name__)
_LEAST_STOP_SECONDS = 1.0
"""The minimum time that workers get to stop, even if another process already holds the lease.

The `Fence` blocks their writes during that time.
"""
_EXIT_BEFORE_EXPIRY_SECONDS = 0.25


class Elector(Protocol):
    """The leader elector interface that the manager uses."""

    fence: Fence

    async def wait_leading(self) -> None:
        """Wait until this process holds the leader lease."""

    async def wait_lost(self) -> str:
        """Wait until this process loses the leader lease, then return the reason."""

    async def stop(self, *, release: bool = True) -> None:
        """End the election; release the lease unless `release` is False."""


class Manager:
    """Runs the components of a process, such as servers and controllers, until a signal, a `stop` call or a failure.

    - The first SIGTERM or SIGINT starts a graceful shutdown, limited to `shutdown_timeout` seconds (default 30; keep it
      below the Pod's grace period). A second signal exits immediately.
    - `run` returns the exit code: 0 after a graceful shutdown, 1 if a component failed. Cancellation is not a failure.
    - A component that ignores cancellation is logged. The process exits immediately only if the component is still
      running when a lost lease is about to expire (trap 28), or when the shutdown timeout ends.
    - The HTTP stage and the caches keep running for `linger` seconds after a graceful shutdown begins, because Services
      still send requests to this Pod for a while (trap 45).
    - Without an elector, the LEADER stage starts without waiting for a lease.
    """

    def __init__(
        self,
        clock: Clock | None = None,
        *,
        shutdown_timeout: float = 30.0,
        linger: float = 0.0,
        elector: Elector | None = None,
        handle_signals: bool = True,
        exit_process: Callable[[int], object] = os._exit,
    ) -> None:
        self._clock: Clock = SystemClock() if clock is None else clock
        self._shutdown_timeout = shutdown_timeout
        self._linger = linger
        self._elector = elector
        self._handle_signals = handle_signals
        self._exit_process = exit_process
        self._parts: dict[Stage, list[Part]] = {stage: [] for stage in Stage}
        self._groups: dict[Stage, StageGroup] = {}
        self._stop_requested = asyncio.Event()
        self._starting: anyio.CancelScope | None = None
        self._failed = False

    def add(self, runnable: Runnable, stage: Stage, *, name: str | None = None) -> None:
        """Register a component to run in `stage`. Call this method before `run`.

        `name` defaults to the component's `name` attribute or its class name. A duplicate name raises ValueError.
        """
        wanted = name or getattr(runnable, "name", None) or type(runnable).__name__
        if any(part.name == wanted for parts in self._parts.values() for part in parts):
            raise ValueError(f"two components are named {wanted!r}")
        self._parts[stage].append(Part(wanted, runnable))

    @property
    def is_stopping(self) -> bool:
        """Whether shutdown has begun. The readiness probe fails once this is true (trap 45)."""
        return self._stop_requested.is_set()

    def stop(self) -> None:
        """Begin a graceful shutdown. Idempotent."""
        self._stop_requested.set()

    async def run(self) -> int:
        """Start all components, and stop them after a stop request or a failure. Return the process's exit code."""
        async with anyio.create_task_group() as root:
            try:
                if self._handle_signals:
                    root.start_soon(self._obey_signals, name="signals")
                root.start_soon(self._start, root, name="start")
                await self._stop_requested.wait()
            finally:
                self._stop_requested.set()
                with anyio.CancelScope(shield=True):
                    await self._shut_down()
            root.cancel_scope.cancel()
        return 1 if self._failed else 0

    # ------------------------------------------------------------------------------------------------- start

    async def _start(self, root: anyio.abc.TaskGroup) -> None:
        with anyio.CancelScope() as self._starting:
            for stage in (Stage.HTTP, Stage.CACHES, Stage.WARM):
                await self._open(stage, root).wait_ready()
            if self._elector is None:
                self._open(Stage.LEADER, root)
                return
            while True:
                await self._lead_once(self._elector, root)

    def _open(self, stage: Stage, root: anyio.abc.TaskGroup) -> StageGroup:
        group = self._groups[stage] = StageGroup(stage, self._parts[stage], on_failure=self._on_failure(stage))
        root.start_soon(group.run, name=f"stage {stage.name}")
        _logger.debug("starting stage %s", stage.name)
        return group

    async def _lead_once(self, elector: Elector, root: anyio.abc.TaskGroup) -> None:
        """Wait until this process becomes the leader, then run the LEADER stage until the lease is lost."""
        await elector.wait_leading()
        _logger.info("this process is now the leader")
        group = self._open(Stage.LEADER, root)
        reason = await elector.wait_lost()
        _logger.warning("this process is no longer the leader: %s", reason)
        now = self._clock.monotonic()
        seconds = max(_LEAST_STOP_SECONDS, elector.fence.expires_at - _EXIT_BEFORE_EXPIRY_SECONDS - now)
        if not await group.stop(seconds):
            self._exit_now(f"the lease was lost and these tasks did not stop in time: {', '.join(group.still_running)}")
            await group.wait_ended()

    # -------------------------------------------------------------------------------------------------- stop

    async def _shut_down(self) -> None:
        begun = self._clock.monotonic()
        deadline = begun + self._shutdown_timeout
        # Do not linger after a failure: the Pod stays in the endpoints, so its container should restart quickly.
        lingers_until = begun if self._failed else min(begun + self._linger, deadline)
        _logger.info("stopping")
        if self._starting is not None:
            self._starting.cancel()
        drained = await self._stop_stage(Stage.LEADER, deadline)
        if self._elector is not None:
            # If a worker may still write, let the lease expire instead of releasing it (trap 29).
            await self._elector.stop(release=drained)
        if Stage.HTTP in self._groups:
            # The caches keep running too, because webhooks read them.
            await self._clock.sleep(max(0.0, lingers_until - self._clock.monotonic()))
        for stage in (Stage.WARM, Stage.CACHES):
            drained &= await self._stop_stage(stage, deadline)
        drained &= await self._stop_stage(Stage.HTTP, deadline)
        if not drained:
            left = [name for group in self._groups.values() for name in group.still_running]
            self._exit_now(f"these tasks did not stop within {self._shutdown_timeout:g} s: {', '.join(left)}")
            for group in self._groups.values():
                await group.wait_ended()

    async def _stop_stage(self, stage: Stage, deadline: float) -> bool:
        group = self._groups.get(stage)
        if group is None:
            return True
        # Leave part of the remaining time for the later stages.
        share = (deadline - self._clock.monotonic()) * (1.0 if stage is Stage.HTTP else 0.75)
        ended = await group.stop(share)
        if not ended:
            _logger.error(
                "these tasks of stage %s did not stop in time: %s", stage.name, ", ".join(group.still_running)
            )
        return ended

    def _exit_now(self, reason: str) -> None:
        _logger.critical("exiting immediately: %s", reason)
        self._failed = True
        for handler in logging.getLogger().handlers:
            handler.flush()
        self._exit_process(1)

    # --------------------------------------------------------------------------------------- failures, signals

    def _on_failure(self, stage: Stage) -> Callable[[Part, Exception], None]:
        def failed(part: Part, error: Exception) -> None:
            errors = list(leaves(error))
            if stage is Stage.LEADER and all(isinstance(leaf, NotLeaderError) for leaf in errors):
                # The fence closed before the elector reported the lost lease. This is not a failure (CON-26).
                _logger.info("%s ended: %s", part.name, errors[0])
                return
            for leaf in errors:
                _logger.error("%s failed: %s", part.name, leaf, exc_info=leaf)
            self._failed = True
            self._stop_requested.set()

        return failed

    async def _obey_signals(self) -> None:
        with anyio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as signals:
            async for received in signals:
                if self.is_stopping:
                    self._exit_now(f"received a second signal: {received.name}")
                    return
                _logger.info("%s: stopping", received.name)
                self.stop()
