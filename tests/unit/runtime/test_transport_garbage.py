"""A request that fails leaves no reference cycle: through its traceback that would keep all that the callers held."""

import asyncio
import gc
import weakref
from collections.abc import Iterator

import pytest
from aiohttp import web

from controller_runtime.transport import ApiError, Client, PatchType, TransportError
from tests.unit.runtime.test_transport_client import NODES, talking
from tests.unit.runtime.wire_server import Answer, refusing


class Plan:
    """What a caller holds while it waits for the answer."""


@pytest.fixture
def without_collector() -> Iterator[None]:
    gc.disable()
    yield
    gc.enable()


async def silent(_request: web.Request) -> web.Response:
    await asyncio.sleep(10)
    raise AssertionError


async def fail(client: Client, _held: Plan, timeout: float) -> bool:  # noqa: ASYNC109 - the request's own
    try:
        await client.patch(NODES, "n1", {}, PatchType.MERGE, timeout=timeout)
    except (ApiError, TransportError):
        return True
    return False


@pytest.mark.usefixtures("without_collector")
@pytest.mark.parametrize("how", ["refused", "refused after a retry", "unanswered"])
async def test_what_the_caller_held_is_freed_without_a_collection(how: str) -> None:
    answers: dict[str, list[Answer]] = {
        "refused": [refusing(422, "Invalid")],
        "refused after a retry": [refusing(429, headers={"Retry-After": "1"}), refusing(409, "Conflict")],
        "unanswered": [silent],
    }
    async with talking(*answers[how]) as (client, _):
        plan = Plan()
        held = weakref.ref(plan)
        assert await fail(client, plan, timeout=0.2 if how == "unanswered" else 30.0)
        del plan
        await asyncio.sleep(0)
        assert held() is None
