"""Runs a changing set of informers, for example one per node to watch the pods of that node.

Each informer is identified by a string key, such as the node's name. At most `limit` informers run concurrently. The
others wait until a running informer stops or is suspended. When the caller no longer requests a key, the watch for that
key ends and its store is discarded immediately. The caller supplies the task group.
"""

import itertools
import logging
import math
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import Final, Generic, TypeVar

import anyio
from anyio.abc import TaskGroup

from controller_runtime.cache.informer import Informer
from controller_runtime.cache.objects import KubeObject
from controller_runtime.cache.store import Store

_logger = logging.getLogger(__name__)
T = TypeVar("T", bound=KubeObject)
TURN_SECONDS = 30.0
"""How often running informers are swapped for waiting ones, and the minimum time that a synced informer runs."""
_SHARE_OF_A_TURN: Final = 5
"""At most `limit // _SHARE_OF_A_TURN` informers are swapped at a time, because each start costs a list and a watch."""


@dataclass(slots=True, eq=False)
class _Running(Generic[T]):
    informer: Informer[T]
    scope: anyio.CancelScope = field(default_factory=anyio.CancelScope)
    known_at: float = math.inf


class InformerSet(Generic[T]):
    """Runs one informer for each key (such as a node name) that is passed to `want`, between `start` and `stop`.

    The constructor takes three callbacks, which each receive a key:

    - `make` builds the key's informer and subscribes handlers to it.
    - `synced` is called when the informer's initial list is complete.
    - `rests` returns whether the informer may be suspended, so that a waiting informer can run. It is called only while
      more than `limit` informers are needed. If it returns True, the informer's store is discarded immediately.
    """

    def __init__(
        self,
        make: Callable[[str], Informer[T]],
        *,
        synced: Callable[[str], None],
        rests: Callable[[str], bool] = lambda _key: False,
        limit: int = 500,
    ) -> None:
        self._make = make
        self._synced = synced
        self._rests = rests
        self._limit = limit
        self._resting: dict[str, None] = {}
        self._takes_turns = False
        self._group: TaskGroup | None = None
        self._wanted: dict[str, None] = {}
        self._running: dict[str, _Running[T]] = {}

    def start(self, group: TaskGroup) -> None:
        """Start the informers as tasks of `group`. Informers that `want` requests afterwards also run in `group`."""
        self._group = group
        self._fill()

    def stop(self) -> None:
        """Cancel all informers and forget which ones were requested."""
        self._group = None
        self._takes_turns = False
        self._wanted.clear()
        self._resting.clear()
        for key in list(self._running):
            self._end(key)

    def want(self, keys: Collection[str]) -> None:
        """Run one informer for each of `keys`, and stop all other informers.

        If more than `limit` informers are needed, the excess ones wait. They start in the order in which
        they were requested.
        """
        gone = [key for key in self._wanted if key not in keys]
        for key in gone:
            del self._wanted[key]
            self._resting.pop(key, None)
            self._end(key)
        for key in sorted(keys):
            self._wanted.setdefault(key, None)
        self._fill()

    def store(self, key: str) -> Store[T] | None:
        """Return the store of the informer for `key`, or None if that informer is not running or has not synced."""
        running = self._running.get(key)
        return running.informer.store if running is not None and running.informer.store.synced else None

    def _fill(self) -> None:
        if self._group is None:
            return
        # Keys that have never run come before suspended keys.
        unseen = [key for key in self._wanted if key not in self._running and key not in self._resting]
        for key in (*unseen, *self._resting):
            if len(self._running) >= self._limit:
                if not self._takes_turns:
                    self._takes_turns = True
                    self._group.start_soon(self._take_turns, name="watch rotation")
                return
            self._resting.pop(key, None)
            running = self._running[key] = _Running(self._make(key))
            self._group.start_soon(self._watch, key, running, name=f"watch {key}")

    async def _take_turns(self) -> None:
        """Periodically suspend some running informers so that waiting informers can start, until none waits."""
        _logger.info(
            "%d watches are needed, but only %d can run at a time; the watches will take turns",
            len(self._wanted),
            self._limit,
        )
        try:
            while len(self._wanted) > len(self._running):
                await anyio.sleep(TURN_SECONDS)
                since = anyio.current_time() - TURN_SECONDS
                waiting = len(self._wanted) - len(self._running)
                places = min(waiting, max(1, self._limit // _SHARE_OF_A_TURN))
                known = (key for key, running in list(self._running.items()) if running.known_at <= since)
                for key in itertools.islice(filter(self._rests, known), places):
                    self._end(key)
                    self._resting[key] = None
                self._fill()
        finally:
            self._takes_turns = False

    def _end(self, key: str) -> None:
        running = self._running.pop(key, None)
        if running is not None:
            running.scope.cancel()

    async def _watch(self, key: str, running: _Running[T]) -> None:
        with running.scope:
            async with anyio.create_task_group() as group:
                group.start_soon(running.informer.run)
                await running.informer.wait_synced()
                running.known_at = anyio.current_time()
                if self._running.get(key) is running:
                    self._synced(key)
