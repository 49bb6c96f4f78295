"""A host reverts all its unconfirmed changes together, so the fix of one package also reruns the others (RVT-6).

Each rerun needs an edit of the spec, and records the spec again. So it cannot repeat by itself.
"""

from nodewright.engine.node.cr_scope import Scope
from nodewright.model.node_state import Entry, NodeState
from nodewright.model.revisions import digest_of


def companions_at_start(scope: Scope, name: str) -> tuple[str, ...]:
    """Return the other protected packages, as the spec has them when a change of `name` starts."""
    others = (other for other, each in scope.spec.packages.items() if other != name and each.revert_after_seconds)
    return tuple(_declared(scope, other) for other in sorted(others))


def companions_at_revert(scope: Scope, entry: Entry, state: NodeState) -> tuple[str, ...]:
    """Keep those that the revert has covered. They may have been edited while the node was cut off."""
    known = {each.partition("=")[0]: each for each in entry.companions}
    names = {each.name for each in state.values() if each.name != entry.name and (each.unconfirmed or each.reverted)}
    return tuple(known.get(name) or _declared(scope, name) for name in sorted(names))


def has_edited_companion(scope: Scope, entry: Entry) -> bool:
    """Whether a package that was reverted together with the entry has been edited or removed."""
    return any(each != _declared(scope, each.partition("=")[0]) for each in entry.companions)


def _declared(scope: Scope, name: str) -> str:
    package = scope.spec.packages.get(name)
    parts = package and (package.version, dict(package.config_map), repr(package.env), package.uninstall.apply)
    return f"{name}={digest_of(parts)[:8]}"
