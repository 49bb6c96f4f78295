"""The elector, which runs the election (`Campaign`) in its own thread and reports to the main event loop.

The thread has its own event loop and client, so it keeps renewing the lease even if the main loop is blocked. The main
loop starts and stops the election. The thread allows and blocks writes through the `Fence`, and notifies the main loop
when the lease is acquired or lost.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import threading
import uuid
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager

import anyio

from controller_runtime.clock import Clock, SystemClock
from controller_runtime.election.campaign import RELEASE_SECONDS, Campaign, LeaseClient
from controller_runtime.election.fence import Fence
from controller_runtime.election.lease import Timing
from controller_runtime.observability.protocols import ElectionMetrics
from controller_runtime.transport import Client, ClientConfig

_logger = logging.getLogger(__name__)
_STOP_SECONDS = RELEASE_SECONDS + 2.0

Connect = Callable[[], AbstractAsyncContextManager[LeaseClient]]


class LeaderElector:
    """Competes for a lease on behalf of this process, and keeps renewing the lease once it is acquired.

    - The attribute `fence` is a `Fence`, which allows writes only while this process certainly holds the lease. This
      works even if the main loop is blocked.
    - After losing the lease, the elector competes again only on the next `wait_leading`. Call that method only after
      all workers that ran under the lost lease have stopped (trap 28).
    - Losing the lease or the connection to the API server does not stop the elector.

    A random suffix is added to `identity`, so two processes with the same name are separate candidates. The elector
    builds its own API client from `config`, without a `Fence`. Pass `connect` to supply another client.
    """

    def __init__(
        self,
        config: ClientConfig | None,
        namespace: str,
        name: str,
        identity: str,
        *,
        lease_duration: float = 15.0,
        renew_deadline: float = 10.0,
        retry_period: float = 2.0,
        release: bool = True,
        user_agent: str = "controller-runtime/leader-election",
        clock: Clock | None = None,
        metrics: ElectionMetrics | None = None,
        connect: Connect | None = None,
    ) -> None:
        if config is None and connect is None:
            raise ValueError("an elector needs either `config` or `connect`")
        self.timing = Timing(lease_duration=lease_duration, renew_deadline=renew_deadline, retry_period=retry_period)
        self.identity = f"{identity}_{uuid.uuid4().hex[:8]}"
        self._clock = SystemClock() if clock is None else clock
        self.fence = Fence(self._clock)
        self._namespace = namespace
        self._name = name
        self._release = release
        self._metrics = metrics
        self._connect = connect or (lambda: Client(_given(config), user_agent=user_agent, clock=self._clock))
        # the main loop's side
        self._main: asyncio.AbstractEventLoop | None = None
        self._thread: threading.Thread | None = None
        self._campaigning = False
        self._leading = asyncio.Event()
        self._lost = asyncio.Event()
        self._ended = asyncio.Event()
        self._reason = ""
        # the thread's side
        self._loop: asyncio.AbstractEventLoop | None = None
        self._armed = asyncio.Event()
        self._seeks = False
        self._holds = False
        self._scope: anyio.CancelScope | None = None
        self._stopping = False
        self._release_at_end = False
        if metrics is not None:
            metrics.leading(name=name, is_leader=False)

    @property
    def is_leading(self) -> bool:
        """Whether this process holds the lease, as last reported by the election thread."""
        return self._leading.is_set()

    async def wait_leading(self) -> None:
        """Compete for the lease, and return once this process holds it.

        If this process has lost the lease before, stop all of its workers before you call this method again.
        """
        loop = self._start()
        if not self._campaigning:
            self._campaigning = True
            self._lost.clear()
            loop.call_soon_threadsafe(self._armed.set)
        await self._leading.wait()

    async def wait_lost(self) -> str:
        """Wait until this process loses the lease, then return the reason."""
        await self._lost.wait()
        return self._reason

    async def stop(self, *, release: bool | None = None) -> None:
        """Stop taking part in the election. This takes at most six seconds and is shielded from cancellation (trap 31).

        If `release` is true, the lease is released, so that another process can take over immediately. The default is
        the value given to the constructor. Pass False if a worker may still be running: other processes then wait until
        the lease expires (trap 29).
        """
        loop, thread = self._loop, self._thread
        if loop is None or thread is None or self._ended.is_set():
            return
        loop.call_soon_threadsafe(self._request_stop, self._release if release is None else release)
        with anyio.move_on_after(_STOP_SECONDS, shield=True):
            await self._ended.wait()
        if self._ended.is_set():
            thread.join(timeout=1.0)
        else:
            _logger.warning("leader election for %s/%s did not stop in time", self._namespace, self._name)

    # -------------------------------------------------------------------------------- in the main loop's thread

    def _start(self) -> asyncio.AbstractEventLoop:
        if self._loop is None:
            self._main = asyncio.get_running_loop()
            self._loop = asyncio.new_event_loop()
            self._thread = threading.Thread(
                target=self._run_thread, args=(self._loop,), name="leader-election", daemon=True
            )
            self._thread.start()
        return self._loop

    def _on_leading(self) -> None:
        self._leading.set()

    def _on_lost(self, reason: str) -> None:
        self._campaigning = False
        self._reason = reason
        self._leading.clear()
        self._lost.set()

    # ------------------------------------------------------------------------------------ in the election's thread

    def _run_thread(self, loop: asyncio.AbstractEventLoop) -> None:
        try:
            with asyncio.Runner(loop_factory=lambda: loop) as runner:
                runner.run(self._serve())
        finally:
            self.fence.close()
            self._post(self._on_lost, "the election has ended")
            self._post(self._ended.set)

    async def _serve(self) -> None:
        while not self._stopping:
            try:
                await self._take_part()
            except Exception:
                # An error here must not end the process: close the fence, report the loss and restart.
                _logger.exception("leader election for %s/%s failed; restarting it", self._namespace, self._name)
                self.fence.close()
                if self._holds:
                    self._holds = False
                    self._post(self._on_lost, "the election failed")
                elif self._seeks:
                    self._armed.set()  # the main loop still waits, and will not ask again
                await self._clock.sleep(self.timing.retry_period)

    async def _take_part(self) -> None:
        async with self._connect() as client:
            campaign = Campaign(
                client,
                namespace=self._namespace,
                name=self._name,
                identity=self.identity,
                timing=self.timing,
                clock=self._clock,
                fence=self.fence,
                metrics=self._metrics,
            )
            # The scope ends before the release and before the client closes: neither may be cut off (trap 31).
            with anyio.CancelScope() as self._scope:
                while not self._stopping:
                    await self._armed.wait()
                    self._armed.clear()
                    self._seeks = True
                    await campaign.acquire()
                    self._seeks, self._holds = False, True
                    self._post(self._on_leading)
                    reason = await campaign.renew()
                    self._holds = False
                    self._post(self._on_lost, reason)
            if self._release_at_end:
                await campaign.release()

    def _request_stop(self, release: bool) -> None:
        self._stopping = True
        self._release_at_end = release
        if self._scope is not None:
            self._scope.cancel()

    def _post(self, callback: Callable[..., object], *arguments: object) -> None:
        """Schedule a callback on the main loop, unless that loop is closed."""
        if self._main is not None:
            with contextlib.suppress(RuntimeError):
                self._main.call_soon_threadsafe(callback, *arguments)


def _given(config: ClientConfig | None) -> ClientConfig:
    assert config is not None
    return config
