"""Creates a working package from a skeleton.

The skeleton is a directory of plain files next to this module, in which PACKAGE stands for the name.
"""

from pathlib import Path
from typing import Final

from nodewright.api.validation import PACKAGE_NAME, package_name_problem

_SKELETON: Final = Path(__file__).with_name("skeleton")
_PLACEHOLDER: Final = "PACKAGE"


class CannotMakeError(Exception):
    """The package cannot be created; the message says why."""


def make(name: str, where: Path) -> Path:
    """Create the package `name` in a new subdirectory of `where`, and return that directory."""
    if not PACKAGE_NAME.fullmatch(name):
        raise CannotMakeError(f"{name!r} is not a valid package name: {package_name_problem(name)}")
    target = where / name
    if target.exists():
        raise CannotMakeError(f"{target} already exists")
    for source in sorted(path for path in _SKELETON.rglob("*") if path.is_file()):
        relative = str(source.relative_to(_SKELETON)).replace(_PLACEHOLDER, name)
        file = target / relative
        file.parent.mkdir(parents=True, exist_ok=True)
        text = source.read_text("utf-8").replace(_PLACEHOLDER, name)
        file.write_text(text, "utf-8")
        # Set the mode explicitly: installing from a wheel may drop the executable bit.
        file.chmod(0o755 if text.startswith("#!") else 0o644)
    return target
