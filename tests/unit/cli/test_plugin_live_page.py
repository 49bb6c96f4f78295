"""`watch NAME --web` (CLI-12): the report's page on the loopback, with the data of the moment,
until the command ends.
"""

import asyncio
import json
from typing import Any

import aiohttp
import pytest

from nodewright.cli.failure import CommandFailed
from nodewright.cli.progress import live_page

BLOB: dict[str, Any] = {"title": "Rollout of demo", "crs": []}


async def get(address: str) -> tuple[int, str]:
    async with aiohttp.ClientSession() as client, client.get(address) as answer:
        return answer.status, await answer.text()


async def test_the_page_is_live_and_its_data_beside_it() -> None:
    async def look() -> dict[str, Any]:
        return BLOB

    async with live_page.served(look) as (_, address):
        assert address.startswith("http://127.0.0.1:")
        status, text = await get(address)
        assert (status, 'data-live="2.0"' in text, "Rollout of demo" in text) == (200, True, True)
        assert await get(f"{address}data") == (200, json.dumps(BLOB))
        root = address.split("/", 3)
        assert (await get("/".join([*root[:3], "data"])))[0] == 404, "nobody finds it without the token"
    with pytest.raises(aiohttp.ClientConnectionError):
        await get(address)


async def test_what_cannot_be_read_is_said() -> None:
    async def look() -> dict[str, Any]:
        raise CommandFailed('NodeWright "demo" not found')

    async with live_page.served(look) as (_, address):
        assert await get(f"{address}data") == (404, 'NodeWright "demo" not found')


async def test_who_looks_sees_the_end_and_nobody_is_waited_for(monkeypatch: pytest.MonkeyPatch) -> None:
    looks: list[dict[str, Any]] = []

    async def look() -> dict[str, Any]:
        looks.append(BLOB | {"number": len(looks)})
        return looks[-1]

    monkeypatch.setattr(live_page, "LOOK_AGAIN_SECONDS", 0.2)
    async with live_page.served(look) as (page, address):
        await page.show_the_end()
        assert looks == []
        await get(address)
        async with aiohttp.ClientSession() as client:
            ending = asyncio.create_task(page.show_the_end())
            await asyncio.sleep(0.05)
            assert not ending.done()
            async with client.get(f"{address}data") as answer:
                assert (await answer.json())["number"] == 1
            await asyncio.wait_for(ending, 1.0)
