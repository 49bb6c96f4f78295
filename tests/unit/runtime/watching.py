"""An informer at work on the embedded server, and what its store tells, in words."""

import asyncio
import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from controller_runtime.cache import Change, Informer
from tests.unit.runtime.widget_server import (
    WIDGETS,
    LoopClock,
    Widget,
    WidgetServer,
)


class Seen:
    """The changes a store told, as words: `+a` came, `~a` changed, `-a` left."""

    def __init__(self, informer: Informer[Widget]) -> None:
        self.words: list[str] = []
        self.changes: list[Change[Widget]] = []
        informer.store.subscribe(self._note)

    def _note(self, change: Change[Widget]) -> None:
        self.changes.append(change)
        item = change.new or change.old
        assert item is not None
        sign = "+" if change.old is None else "-" if change.new is None else "~"
        self.words.append(f"{sign}{item.metadata.name}")


@asynccontextmanager
async def watching(
    server: WidgetServer, *, streaming: bool = True, synced: bool = True
) -> AsyncIterator[Informer[Widget]]:
    # How long a watch lasts is drawn: with the same numbers each time, a test that passes once passes always.
    informer = Informer(server, WIDGETS, Widget, clock=LoopClock(), streaming=streaming, rng=random.Random(1))
    task = asyncio.create_task(informer.run())
    try:
        if synced:
            async with asyncio.timeout(600):
                await informer.wait_synced()
        yield informer
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


def same(informer: Informer[Widget], server: WidgetServer) -> bool:
    return {key: item.color for key, item in zip(informer.store.keys(), informer.store.values(), strict=True)} == {
        key: item.get("color", "") for key, item in server.objects.items()
    }


async def settle() -> None:
    await asyncio.sleep(0.01)
