"""The annotations that ask for a rollback, and the rollback that is in effect (RBK-3)."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

import msgspec

from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec, Package
from nodewright.api.versions import VersionChange, compare_versions, is_version
from nodewright.model.node_state import Entry, State
from nodewright.model.objects import ObjectMeta
from nodewright.model.revisions import UNREADABLE, Packages, Revision, digest_of

OPERATOR: Final = "nodewright-operator"
"""The user of an automatic rollback."""


class Request(msgspec.Struct, frozen=True, omit_defaults=True, rename={"source": "from", "target": "to"}):
    """The content of the `rollback` annotation. `source` and `target` are the numbers of revisions."""

    source: int
    target: int
    digest: str
    """The target's digest, so that replacing the stored revision cannot change what runs."""
    packages: dict[str, str]
    """The digest that each withdrawn package has in the spec. The package is rolled back while it has this digest."""
    time: str = ""
    user: str = ""
    halt: str = ""
    """The failure that started an automatic rollback."""
    ended: bool = False
    """Set by the operator once every changed node has the target. Later work, such as a repair, is ordinary."""

    @staticmethod
    def of(source: int, written: Packages, target: Revision, *, time: str, user: str, halt: str = "") -> "Request":
        """Ask to roll back every package that differs from the target."""
        earlier = target.packages()
        names = sorted(name for name in written.keys() | earlier.keys() if written.get(name) != earlier.get(name))
        withdrawn = {name: digest_of(written.get(name)) for name in names}
        return Request(source, target.revision, target.digest, withdrawn, time, user, halt)

    @property
    def cause(self) -> str:
        """Why the rollback was started."""
        return f"the rollout halted: {self.halt}" if self.halt else f"requested by {self.user or 'a user'}"

    def without_edited(self, written: Packages) -> "Request":
        """Return the request for the packages that have not been edited since."""
        left = {name: digest for name, digest in self.packages.items() if digest_of(written.get(name)) == digest}
        return msgspec.structs.replace(self, packages=left)

    def dump(self) -> str:
        """Encode the request as the annotation's text."""
        return msgspec.json.encode(self).decode()


@dataclass(frozen=True, slots=True, eq=False)
class Rollback:
    """A rollback in effect. `written` is the spec as the user applied it."""

    request: Request
    written: NodeWrightSpec
    is_whole: bool = False
    """Every package is the target's. Otherwise a later edit is rolling out too, and RBK-5 waives nothing."""
    downgrades: Mapping[str, str] = field(default_factory=dict)
    """The target's version of each package whose higher versions are uninstalled first (RBK-4)."""
    limits: tuple[str, ...] = ()
    """What the rollback cannot undo."""

    def uninstalls(self, entry: Entry) -> bool:
        """Whether the entry is of a version that must be uninstalled before the target's is applied."""
        if entry.name not in self.downgrades or entry.state is State.UNKNOWN or not entry.begun:
            return False
        return is_lower(self.downgrades[entry.name], entry.version)

    def package_for(self, entry: Entry) -> Package | None:
        """Return the withdrawn package if the entry is of its version, so that its uninstall gets its own `env`."""
        package = self.written.packages[entry.name] if self.uninstalls(entry) else None
        return package if package is not None and package.version == entry.version else None


def request_of(meta: ObjectMeta) -> Request | None:
    """Return the NodeWright's request. Return None if the annotation is absent or unreadable."""
    try:
        return msgspec.json.decode(meta.annotations.get(keys.ROLLBACK, "null"), type=Request | None)
    except UNREADABLE:
        return None


def annotations_for(meta: ObjectMeta, request: Request) -> dict[str, str | None]:
    """Return the annotations that start the rollback."""
    return {keys.ROLLBACK: request.dump(), keys.ROLLBACK_COUNT: str(count_of(meta) + 1)}


def count_of(meta: ObjectMeta) -> int:
    """Return how many rollbacks have been requested."""
    text = meta.annotations.get(keys.ROLLBACK_COUNT, "")
    return int(text) if text.isascii() and text.isdigit() and len(text) < 9 else 0


def generation_of(meta: ObjectMeta) -> int:
    """Return the generation of the effective spec. The start and the end of a rollback each count as an edit.

    Node state orders versions by it, and hosts keep a directory and interrupt flags for each generation (CON-20).
    """
    return meta.generation + max(0, 2 * count_of(meta) - (keys.ROLLBACK in meta.annotations))


def is_lower(version: str, than: str) -> bool:
    """Whether both versions are valid and the first is the lower one."""
    are_valid = is_version(version) and is_version(than)
    return are_valid and compare_versions(have=than, want=version) is VersionChange.DECREASE
