"""The manual is wrapped, its links find their headings, and a reader can find every page."""

import re
import runpy
from pathlib import Path

import pytest

from tests.unit.docs.pages import PAGES, ROOT, prose

WIDTH = 120
ALL_PAGES = (*PAGES, *sorted((ROOT / "docs").glob("*/*.md")))


def name_of(path: Path) -> str:
    return str(path.relative_to(ROOT))


def anchors(path: Path) -> set[str]:
    text = prose(path.read_text("utf-8"))
    headings = re.findall(r"^#+ (.*)", text, re.MULTILINE)
    slugs = {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}
    return slugs | set(re.findall(r'<a id="([^"]+)">', text))


@pytest.mark.parametrize("path", [path for path in ALL_PAGES if path.parent.name != "reference"], ids=name_of)
def test_prose_is_wrapped(path: Path) -> None:
    """Table rows, pictures, code blocks and single words cannot be wrapped, and `docs/reference` is generated."""
    lines = [line for line in prose(path.read_text("utf-8")).splitlines() if " " in line.strip()]
    assert [line for line in lines if len(line) > WIDTH and not line.startswith(("|", "!["))] == []


@pytest.mark.parametrize("path", [*ALL_PAGES, ROOT / "CHANGELOG.md"], ids=name_of)
def test_every_link_to_a_heading_finds_it(path: Path) -> None:
    links = re.findall(r"\]\(([\w./-]+\.md)?#([^)]+)\)", prose(path.read_text("utf-8")))
    assert [(file, anchor) for file, anchor in links if anchor not in anchors(path.parent / (file or path.name))] == []


def test_the_readme_links_every_guide() -> None:
    readme = PAGES[0].read_text("utf-8")
    assert [name_of(path) for path in PAGES[1:] if f"]({name_of(path)})" not in readme] == []


def test_the_navigation_of_the_site_has_every_page() -> None:
    navigation = (ROOT / "mkdocs.yml").read_text("utf-8").partition("\nnav:\n")[2]
    pages = {name_of(path).removeprefix("docs/") for path in ALL_PAGES[1:]}
    assert set(re.findall(r"[\w/-]+\.md", navigation)) == {"index.md", *pages}


@pytest.mark.parametrize("name", ["README.md", "CONTRIBUTING.md"])
def test_the_root_pages_link_only_to_what_the_site_has(name: str) -> None:
    """A link to another Markdown file, such as SECURITY.md, would fail the strict build of the site."""
    text = runpy.run_path(str(ROOT / "docs/site_hooks.py"))["root_page"](name)
    targets = set(re.findall(r"\]\(([\w./-]+)[#)]", text)) - {"CONTRIBUTING.md"}
    assert targets
    assert [target for target in targets if not (ROOT / "docs" / target).exists()] == []
