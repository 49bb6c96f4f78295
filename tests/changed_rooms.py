"""The unit tests of the rooms that changed since the main branch, for `nox -s quick`: `python -m tests.changed_rooms`
prints them.

Rooms only: what else rests on a changed module is found by the whole `nox -s unit`. Relies on git.
"""

import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parents[1]
EVERYTHING: Final = "tests/unit"
_ROOMS: Final = (
    ("controller_runtime/testing/", ("tests/unit/runtime_testing", "tests/unit/simulator")),
    ("controller_runtime/", ("tests/unit/runtime",)),
    ("tests/unit/", ()),
    ("tests/benchmarks/", ("tests/unit/benchmarks",)),
    ("tests/faults/", ("tests/unit/faults",)),
    ("pyproject.toml", (EVERYTHING,)),
    ("requirements/", (EVERYTHING,)),
    ("tests/conftest.py", (EVERYTHING,)),
)
"""Where the tests of a path are; the first that begins it counts."""


def unit_tests(changed: Iterable[str], there: Iterable[str]) -> list[str]:
    """The folders of `there` that test the changed paths; those of the docs always, since they hold the docs to the
    code.
    """
    chosen = {"tests/unit/docs"}
    for path in changed:
        match Path(path).parts:
            case ("nodewright", room, _, *_):
                chosen.add(f"tests/unit/{room}")
            case ("tests", "unit", room, _, *_):
                chosen.add(f"tests/unit/{room}")
            case _:
                chosen.update(next((tests for start, tests in _ROOMS if path.startswith(start)), ()))
    return [EVERYTHING] if EVERYTHING in chosen else sorted(chosen & set(there))


def changed_paths() -> list[str] | None:
    """What differs from where this branch left the main one, what is not committed too; None outside a checkout."""
    base = next(
        (found for name in ("origin/main", "main", "HEAD") if (found := _git("merge-base", "HEAD", name))), None
    )
    if base is None:
        return None
    return [*_git("diff", "--name-only", base[0]), *_git("ls-files", "--others", "--exclude-standard")]


def _git(*arguments: str) -> list[str]:
    ended = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False)
    return ended.stdout.splitlines() if ended.returncode == 0 else []


def main() -> None:
    """Print the folders, one a line."""
    changed = changed_paths()
    there = [f"tests/unit/{path.name}" for path in sorted((ROOT / EVERYTHING).iterdir()) if path.is_dir()]
    print("\n".join([EVERYTHING] if changed is None else unit_tests(changed, there)))


if __name__ == "__main__":
    main()
