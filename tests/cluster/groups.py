"""How pytest-xdist distributes the suite: in groups of whole files, each of which one worker runs in a row on its own
cluster.

Scenarios that share the operator mostly wait, so their files form one group and run concurrently. Any other file is a
group by itself. `--dist loadgroup` cannot do this: pytest-xdist 3.8 ignores its marks under pytest 9.2.
"""

from functools import cache
from pathlib import Path

from xdist.scheduler import LoadFileScheduling

ROOT = Path(__file__).resolve().parents[2]
SHARED = "shared"


@cache
def group_of(file: Path) -> str:
    """Reads the source, because the process that schedules the tests does not import them."""
    source = file.read_text("utf-8")
    return SHARED if "@scenario(" in source and "exclusive=True" not in source else str(file)


class GroupScheduling(LoadFileScheduling):
    def _split_scope(self, nodeid: str) -> str:
        return group_of(ROOT / super()._split_scope(nodeid))
