"""Decides which edits of a package end its rollback (RBK-3).

The request stores only digests of the fields in which the two revisions differ. An edit is therefore recognized without
any stored revision, and the annotation reveals no value.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec

from nodewright.model.revisions import digest_of

_Package = Mapping[str, Any] | None
_Path = tuple[object, ...]

_MOST_FIELDS: Final = 64
"""Above this, whole fields of the package are watched instead of their items, so that the annotation stays small."""
_REGISTRY: Final = ("registry",)
_UNINSTALL: Final = ("uninstall", "apply")
_CONTENT: Final = (("containerSHA",), ("configMap",), ("host",), ("env",))


class Difference(msgspec.Struct, frozen=True, array_like=True):
    """The fields in which a withdrawn package differs from the target's, and what the withdrawn one has there."""

    fields: tuple[str, ...]
    values: str

    @staticmethod
    def of(withdrawn: _Package, target: _Package) -> "Difference":
        """Compare the packages. The registry counts only if nothing else differs."""
        one, other = _parts(withdrawn), _parts(target)
        paths = {path for path in one.keys() | other.keys() if one.get(path) != other.get(path)}
        paths = paths - {_REGISTRY} or paths
        items = paths - {path[:depth] for path in paths for depth in range(len(path))}
        paths = items if len(items) <= _MOST_FIELDS else {path[:1] for path in items}
        # A request to uninstall cannot bring the withdrawn package back, and must not be ignored.
        fields = tuple(sorted(map(_name, {*paths, _UNINSTALL, *(_CONTENT if target is None else ())})))
        return Difference(fields, _values(withdrawn, fields))

    def remains_in(self, package: _Package) -> bool:
        """Whether the package still has everything that was withdrawn."""
        return _values(package, self.fields) == self.values


def _values(package: _Package, fields: tuple[str, ...]) -> str:
    named = {_name(path): value for path, value in _parts(package).items()}
    return digest_of([package is None, *map(named.get, fields)])


def _name(path: _Path) -> str:
    return digest_of(path)[:8]


def _parts(package: _Package) -> dict[_Path, list[Any]]:
    """Return each field of the package at every depth. The image is split into its registry and its name."""
    fields = dict(package or {})
    if "image" in fields:
        fields["registry"], _, fields["image"] = str(fields["image"]).rpartition("/")
    parts: dict[_Path, list[Any]] = {}
    for key, field in fields.items():
        for path, value in _walk((key,), field):
            parts.setdefault(path, []).append(value)
    return parts


def _walk(path: _Path, value: Any) -> Iterator[tuple[_Path, Any]]:
    """The items of a list are known by their path, their name or their value, so that adding one moves no other."""
    yield path, value
    for key, each in value.items() if isinstance(value, dict) else ():
        yield from _walk((*path, key), each)
    for each in value if isinstance(value, list) else ():
        yield (*path, str(each.get("path") or each.get("name") or each if isinstance(each, dict) else each)), each
