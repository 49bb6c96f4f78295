"""Writes of the plugin to objects that change under its hands."""

from types import SimpleNamespace
from typing import Any, cast

import pytest

from controller_runtime.transport import ApiError, Conflict, Invalid
from nodewright.cli.cluster import changes
from nodewright.cli.cluster.changes import Change
from nodewright.cli.failure import CommandFailed
from nodewright.operator.caches import api_resources


class Busy:
    """An object that another writer changes before each of our first writes; it counts what is asked of it."""

    def __init__(self, refusals: int, error: type[ApiError]) -> None:
        self.version, self.left, self.written = 0, refusals, list[Any]()
        self._error = error
        self.client = SimpleNamespace(get=self._get)

    async def _get(self, *_: Any, **__: Any) -> bytes:
        return str(self.version).encode()

    async def patch(self, _resource: Any, _name: str, patch: Any, **_: Any) -> None:
        if self.left:
            self.left -= 1
            self.version += self._error is Conflict
            raise self._error(status=self._error.codes[0], message="it is refused")
        self.written.append(patch)


async def write(busy: Busy) -> None:
    def patch(raw: bytes) -> Any:
        return [{"op": "test", "path": "/metadata/resourceVersion", "value": raw.decode()}]

    change = Change(api_resources.NODE, "n1", b"0", patch, "reset")
    await changes._until_written(cast(Any, busy), change, patch(b"0"))


async def test_what_changed_meanwhile_is_read_again_and_written() -> None:
    busy = Busy(changes.TRIES - 1, Conflict)
    await write(busy)
    assert [patch[0]["value"] for patch in busy.written] == [str(changes.TRIES - 1)]


async def test_what_changes_each_time_is_given_up_in_words() -> None:
    with pytest.raises(CommandFailed, match="keeps being modified, so nothing was written"):
        await write(Busy(99, Conflict))


async def test_a_change_that_the_server_does_not_want_is_not_tried_for_long() -> None:
    busy = Busy(99, Invalid)
    with pytest.raises(CommandFailed, match="rejected the change: it is refused"):
        await write(busy)
    assert 99 - busy.left == 2
