"""The startup stages of a process, the interfaces of its components, and the task group that runs one stage."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import Protocol, runtime_checkable

import anyio

_logger = logging.getLogger(__name__)
_STILL_WAITING_SECONDS = 30.0
_FLUSH_SECONDS = 5.0
_FLUSH_GRACE_SECONDS = 0.5


class Stage(IntEnum):
    """The startup phases of a process, in order. They stop in reverse order (trap 45)."""

    HTTP = 0
    """Probes, metrics, webhooks and the event recorder. Conversion webhooks must serve before caches can list.

    The manager waits only for the servers of this stage, not for its informers, so that a missing permission for an
    informer does not block startup.
    """
    CACHES = 1
    """Informers. The next stage starts when all have synced."""
    WARM = 2
    """Components that run on every replica, whether or not it is the leader."""
    LEADER = 3
    """Components that run only on the leader. They start each time the lease is acquired and stop when it is lost."""


class Runnable(Protocol):
    """A component that the manager runs, such as a server, an informer or a controller."""

    async def run(self) -> None:
        """Run until cancelled. A component that has only a one-time job may return early.

        If this method raises, the manager shuts the process down gracefully. In the LEADER stage, this method may be
        called again after it was cancelled.
        """


@runtime_checkable
class Synced(Protocol):
    """A component, such as an informer, that must sync before the next startup stage begins.

    In the HTTP stage, the manager does not wait for components to sync.
    """

    async def wait_synced(self) -> None:
        """Wait until the component has received its first complete list from the API server."""


@runtime_checkable
class Started(Protocol):
    """A component, such as a server, that must be serving before the next startup stage begins."""

    async def wait_started(self) -> None:
        """Wait until the component is serving."""


@runtime_checkable
class Flushable(Protocol):
    """A component, such as the event recorder, that sends pending data before it is stopped (trap 46)."""

    async def flush(self, timeout: float) -> None:  # noqa: ASYNC109 - a bound the part keeps by itself
        """Send all pending data, taking at most `timeout` seconds."""


@dataclass(frozen=True, slots=True)
class Part:
    """A component that the manager runs, and its name."""

    name: str
    runnable: Runnable


class StageGroup:
    """Runs the components of one startup stage, each in a task that has the component's name.

    To stop, each task is cancelled once through asyncio and then awaited. An anyio cancel scope is not used, because it
    would cancel the tasks again in every loop iteration and keep a CPU core busy until they stop.
    """

    def __init__(self, stage: Stage, parts: Sequence[Part], *, on_failure: Callable[[Part, Exception], None]) -> None:
        self._stage = stage
        self._parts = parts
        self._on_failure = on_failure
        self._tasks: list[asyncio.Task[None]] = []
        self._stopping = False
        self._begun = asyncio.Event()
        self._ended = asyncio.Event()

    @property
    def still_running(self) -> list[str]:
        """The names of this stage's components whose tasks have not finished."""
        return [task.get_name() for task in self._tasks if not task.done()]

    async def run(self) -> None:
        """Run all components of the stage, and return when all have finished."""
        try:
            if not self._stopping:
                async with asyncio.TaskGroup() as group:
                    self._tasks = [group.create_task(self._supervise(part), name=part.name) for part in self._parts]
                    self._begun.set()
        finally:
            self._ended.set()

    async def wait_ready(self) -> None:
        """Wait until every `Synced` or `Started` component is ready.

        Every 30 s, log which component is not ready yet (trap 48).
        """
        await self._begun.wait()
        await asyncio.sleep(0)  # let each part start before the next stage does
        for part in self._parts:
            while not await self._is_ready(part):
                _logger.warning("startup stage %s is still waiting for %s to become ready", self._stage.name, part.name)

    async def _is_ready(self, part: Part) -> bool:
        with anyio.move_on_after(_STILL_WAITING_SECONDS):
            if isinstance(part.runnable, Synced) and self._stage is not Stage.HTTP:
                await part.runnable.wait_synced()
            if isinstance(part.runnable, Started):
                await part.runnable.wait_started()
            return True
        return False

    async def stop(self, seconds: float) -> bool:
        """Flush and cancel all components, then wait up to `seconds` for them to stop.

        Return True if all of them stopped in time (trap 28).
        """
        for part in self._parts:
            if isinstance(part.runnable, Flushable) and part.name in self.still_running:
                await self._flush(part, part.runnable, min(_FLUSH_SECONDS, seconds / 2))
        if not self._stopping:
            self._stopping = True
            for task in self._tasks:
                task.cancel()
        with anyio.move_on_after(max(seconds, 0.05)):
            await self._ended.wait()
        return self._ended.is_set()

    @staticmethod
    async def _flush(part: Part, flushable: Flushable, seconds: float) -> None:
        try:
            # A safeguard for a part that ignores its timeout.
            with anyio.move_on_after(max(seconds, 0.0) + _FLUSH_GRACE_SECONDS):
                await flushable.flush(seconds)
        except Exception:
            _logger.exception("%s could not be flushed", part.name)

    async def wait_ended(self) -> None:
        """Wait until all components of the stage have stopped."""
        await self._ended.wait()

    async def _supervise(self, part: Part) -> None:
        try:
            await part.runnable.run()
        except Exception as error:  # noqa: BLE001 - the boundary: the manager logs it and stops
            self._on_failure(part, error)


def leaves(error: BaseException) -> Iterator[BaseException]:
    """Yield the errors in nested exception groups, or the error itself if it is not a group."""
    if isinstance(error, BaseExceptionGroup):
        for inner in error.exceptions:
            yield from leaves(inner)
    else:
        yield error
