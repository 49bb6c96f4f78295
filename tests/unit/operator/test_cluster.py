"""Live reads whose answers come late (traps 35, 36)."""

from collections.abc import Callable
from typing import Any, cast

import msgspec
import pytest

from controller_runtime.cache import ObjectMeta, Store
from controller_runtime.transport import Client, NotFound, NotServed, PatchType
from controller_runtime.transport.errors import Status, api_error
from nodewright.operator.caches import api_resources
from nodewright.operator.writes.observed_writes import Cluster, Target, is_refusal
from tests.unit.operator.recording_client import refusal

pytestmark = pytest.mark.looptime


class Node(msgspec.Struct, frozen=True):
    metadata: ObjectMeta


def node(uid: str, version: str) -> Node:
    return Node(ObjectMeta(name="n1", uid=uid, resource_version=version))


class NoticeBoard:
    """A proxy before the API server, whose way to it is lost."""

    def __getattr__(self, _verb: str) -> Any:
        async def answer(*_arguments: Any, **_options: Any) -> bytes:
            raise api_error(Status(message="default backend - 404"), code=404)

        return answer


@pytest.mark.parametrize("write", ["patch", "delete", "refresh"])
async def test_a_404_that_is_no_word_of_the_api_server_takes_no_node_for_gone(write: str) -> None:
    """ROL-19: its slot would be free and a barrier open, and the store believes nothing of a dead
    node for ten minutes.
    """
    store = Store(Node)
    store.apply(node("old", "5"))
    cluster, target = Cluster(cast(Client, NoticeBoard())), Target(api_resources.NODE, store, "n1", uid="old")
    more: tuple[Any, ...] = ([], PatchType.JSON) if write == "patch" else ()
    with pytest.raises(NotServed) as caught:
        await getattr(cluster, write)(target, *more)
    assert not is_refusal(caught.value), "and it is tried again soon"
    store.apply(node("old", "6"))
    assert store.resource_version("n1") == "6"


class LateClient:
    """A read finds nothing; before its answer is there, something happens."""

    def __init__(self, meanwhile: Callable[[], None]) -> None:
        self._meanwhile = meanwhile

    async def get(self, *_arguments: Any, **_options: Any) -> bytes:
        self._meanwhile()
        raise refusal(NotFound, 404)


async def refreshed(held: Node | None, meanwhile: Callable[[Store[Node]], None]) -> Store[Node]:
    store = Store(Node)
    if held is not None:
        store.apply(held)
    client = cast(Client, LateClient(lambda: meanwhile(store)))
    target = Target(api_resources.NODE, store, "n1", uid="old")
    assert await Cluster(client).refresh(target) is None
    return store


async def test_a_late_answer_that_a_node_is_gone_is_not_about_the_one_that_came_after_it() -> None:
    """ROL-19, seed 1781 of the simulation: the new node was taken for dead and not seen any more."""

    def replaced(store: Store[Node]) -> None:
        store.remove("n1", "old", "6")
        store.apply(node("new", "7"))

    store = await refreshed(node("old", "5"), replaced)
    assert store.get("n1") == node("new", "7")
    store.apply(node("new", "8"))
    assert store.resource_version("n1") == "8"


async def test_the_node_that_was_there_before_the_question_is_gone() -> None:
    """Trap 36: also when it is not the one that was planned for; and late news of it revives nothing."""
    store = await refreshed(node("newer", "5"), lambda _: None)
    store.apply(node("newer", "5"))
    assert "n1" not in store
