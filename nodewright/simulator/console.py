"""A `rich` console that prints text literally, so text from files and clusters cannot control the terminal (CLI-16)."""

from collections.abc import Iterable

from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment

from nodewright.words import printable


class PlainConsole(Console):
    """A console that ignores markup and emoji codes, and escapes control characters in everything it prints."""

    def __init__(self, *, stderr: bool = False, soft_wrap: bool = False) -> None:
        super().__init__(stderr=stderr, soft_wrap=soft_wrap, highlight=False, markup=False, emoji=False)

    def render(self, renderable: RenderableType, options: ConsoleOptions | None = None) -> Iterable[Segment]:
        """Render as `Console` does, but escape control characters. The terminal codes that `rich` adds are kept."""
        for segment in super().render(renderable, options):
            yield segment if segment.control else segment._replace(text=printable(segment.text))
