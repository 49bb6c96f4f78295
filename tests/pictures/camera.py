"""Takes the docs' pictures: a page in a real browser, sharp on any screen, cropped to what it shows, in few colours."""

import base64
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.browser.browser import Browser
from tests.browser.test_report import BROWSER, QUIET
from tests.unit.docs.pages import ROOT

PICTURES: Final = ROOT / "docs/pictures"
_SCALE: Final = 2
_TALLEST: Final = 3000


class Camera:
    """Made by `camera`."""

    def __init__(self, browser: Browser) -> None:
        self.browser = browser

    def take(self, page: str, name: str, *, width: int, until: str = "body", hidden: str = "") -> None:
        """`docs/pictures/NAME.png` of a page, from its top to the end of the element `until`, without what `hidden`
        selects.
        """
        with tempfile.NamedTemporaryFile("w", suffix=".html", encoding="utf-8") as file:
            file.write(f"{page}<style>{hidden} {{ display: none }}</style>" if hidden else page)
            file.flush()
            self.browser.ask("Emulation.setScrollbarsHidden", hidden=True)
            self.browser.open(f"file://{file.name}", width=width, height=_TALLEST, scale=_SCALE)
            self.browser.run("new Promise((done) => { dispatchEvent(new Event('resize')); setTimeout(done, 300); })")
            bottom = self.browser.run(f"document.querySelector('{until}').getBoundingClientRect().bottom")
        clip = {"x": 0, "y": 0, "width": width, "height": bottom + (until != "body") * 12, "scale": 1}
        taken = base64.b64decode(self.browser.ask("Page.captureScreenshot", clip=clip)["data"])
        PICTURES.mkdir(exist_ok=True)
        target = PICTURES / f"{name}.png"
        command = ["pngquant", "--force", "--speed=1", "--strip", f"--output={target}", "128", "-"]
        subprocess.run(command, input=taken, check=True)
        print(f"{target.relative_to(ROOT)}: {target.stat().st_size / 1024:.0f} KiB")


@contextmanager
def camera() -> Iterator[Camera]:
    """One for all pictures."""
    flags = [flag for flag in QUIET if not flag.startswith("--virtual-time")]
    with tempfile.TemporaryDirectory() as profile, Browser(str(BROWSER), flags, Path(profile)) as browser:
        yield Camera(browser)
