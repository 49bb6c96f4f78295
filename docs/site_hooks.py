"""What mkdocs needs: the pages of the checkout's root, and links that leave `docs/` as plain text, since the site has
only pages.
"""

import posixpath
import re
from pathlib import Path
from typing import Any

_LINK = re.compile(r"\[([^\]]+)\]\((?![a-z]+:|#)([^)\s]+)\)")
_ROOT = Path(__file__).resolve().parent.parent


def on_files(files: Any, *, config: Any) -> Any:
    """The README becomes `index.md`; both pages of the root lie beside those of `docs`."""
    from mkdocs.structure.files import File

    for name, page in (("README.md", "index.md"), ("CONTRIBUTING.md", "CONTRIBUTING.md")):
        files.append(File.generated(config, page, content=root_page(name)))
    return files


def root_page(name: str) -> str:
    """Return a page of the checkout's root with its links made relative to `docs/`."""

    def moved(found: re.Match[str]) -> str:
        on_site = found[2].startswith(("docs/", "CONTRIBUTING.md"))
        return f"[{found[1]}]({found[2].removeprefix('docs/')})" if on_site else found[1]

    return _LINK.sub(moved, (_ROOT / name).read_text("utf-8"))


def on_page_markdown(markdown: str, *, page: Any, config: Any, files: Any) -> str:
    """Links to what is no page and no picture lose their target; a broken link to either stays, and fails the build."""
    folder = posixpath.dirname(page.file.src_uri)

    def replaced(found: re.Match[str]) -> str:
        path = found[2].partition("#")[0]
        target = posixpath.normpath(posixpath.join("docs", folder, path))
        inside = target.startswith("docs/") and target.endswith((".md", ".png"))
        return found[0] if inside else found[1]

    return _LINK.sub(replaced, markdown)
