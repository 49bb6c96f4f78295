"""A real terminal of 80 columns: tmux holds it, rich makes a page of what is on it."""

import io
import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from types import TracebackType
from typing import Final, Self

from rich.console import Console
from rich.terminal_theme import TerminalTheme
from rich.text import Text

from tests.pictures.camera import Camera

COLUMNS: Final = 80
_THEME: Final = TerminalTheme(
    (30, 34, 40),
    (220, 223, 228),
    [(30, 34, 40), (240, 113, 120), (140, 200, 110), (236, 196, 100),
     (100, 160, 250), (200, 140, 230), (90, 200, 215), (220, 223, 228)],
)  # fmt: skip
_PAGE: Final = """<!doctype html><html lang="en" data-ready="true"><meta charset="utf-8">
<body style="margin: 0; background: {background}; color: {foreground}">
<pre style="margin: 0; padding: 14px 18px 4px; font: 14px/1.4 'DejaVu Sans Mono', monospace">{code}</pre>
</body></html>"""


def draw(camera: Camera, name: str, shown: str, columns: int = COLUMNS) -> None:
    """Take a picture of text with a terminal's colour codes."""
    console = Console(record=True, width=columns, file=io.StringIO(), force_terminal=True, color_system="truecolor")
    console.print(Text.from_ansi(shown), soft_wrap=True)
    page = console.export_html(theme=_THEME, code_format=_PAGE, inline_styles=True)
    camera.take(page, name, width=36 + round(8.5 * columns), until="pre")


class Terminal:
    """A shell into which one types. A context manager."""

    def __init__(self, name: str, environment: Mapping[str, str | Path], *, rows: int = 60) -> None:
        self._name = name
        path = f"{Path(sys.executable).parent}:{environment.get('PATH', '')}:{os.environ['PATH']}"
        given = [f"{key}={value}" for key, value in {**environment, "PATH": path, "PS1": "$ "}.items()]
        size = ["-x", str(COLUMNS), "-y", str(rows)]
        self._tmux("-f/dev/null", "new-session", "-d", "-s", name, *size, "env", *given, "bash", "--norc")

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._tmux("kill-session", "-t", self._name)

    def type(self, command: str) -> None:
        """And Enter."""
        self._tmux("send-keys", "-t", self._name, command, "Enter")

    def take(self, camera: Camera, name: str) -> None:
        """What is on it now, without the lines that nothing is on."""
        shown = self._tmux("capture-pane", "-t", self._name, "-p", "-e").rstrip().removesuffix("$").rstrip()
        draw(camera, name, shown)

    def _tmux(self, *arguments: str) -> str:
        return subprocess.run(["tmux", "-L", "pictures", *arguments], check=True, capture_output=True, text=True).stdout
