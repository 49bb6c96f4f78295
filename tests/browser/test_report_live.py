"""`watch --web`'s page in a real browser: it follows the rollout, keeps what is looked at, and says when the command
ended (CLI-12).
"""

import asyncio
import json
import re
from pathlib import Path
from typing import Any

import pytest

from nodewright.cli.progress import live_page
from tests.browser.browser import Browser
from tests.browser.test_report import page
from tests.browser.test_report_operated import TEXT, browser, pytestmark

__all__ = ["browser", "pytestmark"]


def data(nodes: int, **changed: Any) -> dict[str, Any]:
    """What a page of that many nodes draws."""
    found = re.search(r'id="blob"[^>]*>(.*?)</script>', page(nodes), re.DOTALL)
    assert found is not None
    return {**json.loads(found[1]), **changed}


async def test_the_page_follows_the_rollout_until_the_command_ends(
    browser: Browser, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("nodewright.simulator.report.LOOK_AGAIN_SECONDS", 0.3)
    monkeypatch.setattr(live_page, "LOOK_AGAIN_SECONDS", 0.3)
    now = data(20, title="Rollout at 20")

    async def look() -> dict[str, Any]:
        return now

    async with live_page.served(look) as (_, address):
        await asyncio.to_thread(browser.open, address)
        await asyncio.to_thread(browser.run, "document.getElementById('gantt').focus()")
        await asyncio.to_thread(browser.key, "ArrowDown", "Enter")
        told = await asyncio.to_thread(browser.run, TEXT.format("story"))
        assert "node-0001" in told or "node-0000" in told
        now = data(200, title="Rollout at 200")
        await asyncio.to_thread(browser.wait, "document.getElementById('title').innerText === 'Rollout at 200'")
        assert await asyncio.to_thread(browser.run, TEXT.format("story")) == told, "the story stays open"
        await asyncio.to_thread(browser.run, "document.getElementById('gantt').focus()")
        await asyncio.to_thread(browser.key, "End")
        assert (await asyncio.to_thread(browser.run, TEXT.format("said"))).startswith("node-0199")
    ended = "document.getElementById('verdict').innerText.includes('the command has ended')"
    await asyncio.to_thread(browser.wait, ended)
    picture = tmp_path / "live.png"
    await asyncio.to_thread(browser.picture, picture)
    assert picture.stat().st_size > 10_000
