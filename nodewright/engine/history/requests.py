"""Builds the request for a rollback. The operator and the plugin both use it (RBK-3, RBK-7)."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec, Package
from nodewright.model import node_state
from nodewright.model.node_history import changes_of
from nodewright.model.node_state import Entry, Malformed, State
from nodewright.model.objects import Node
from nodewright.model.revisions import Revision, packages_of
from nodewright.model.rollback import Request, digests_after
from nodewright.model.rollback_target import what_runs
from nodewright.workloads.configmaps import config_digest


def with_what_ran(
    request: Request, cr: str, written: NodeWrightSpec, revisions: Sequence[Revision], nodes: Iterable[Node]
) -> Request:
    """Add the withdrawn packages that have begun on a node. "Not undone" names only those."""
    target = next((each for each in revisions if each.digest == request.digest), None)
    if target is None:
        return request
    packages, earlier = packages_of(written), target.packages()
    ran, left = set(request.ran or ()), request.packages.keys() & packages.keys()
    alike = {name for name in left if what_runs(packages[name]) == what_runs(earlier.get(name))}
    for entry in _begun(cr, nodes, digests_after(target, revisions, packages)):
        name = entry.name
        if name in left and name not in ran and _has_run(entry, written.packages[name], earlier.get(name), alike):
            ran.add(name)
    return replace(request, ran=tuple(sorted(ran)))


def _begun(cr: str, nodes: Iterable[Node], digests: Collection[str]) -> Iterator[Entry]:
    """Yield the entries of the nodes that have run one of these revisions."""
    for node in nodes:
        if any(change.ran and change.digest in digests for change in changes_of(cr, node)):
            state = node_state.parse(node.metadata.annotations.get(keys.node_state_key(cr)))
            entries = () if isinstance(state, Malformed) else state.values()
            yield from (each for each in entries if each.begun and each.state is not State.UNKNOWN)


def _has_run(entry: Entry, withdrawn: Package, target: Mapping[str, Any] | None, alike: Collection[str]) -> bool:
    if target is None or entry.version != target.get("version"):
        return True
    if entry.version != withdrawn.version:
        return False
    if entry.name not in alike:
        return entry.config == config_digest(withdrawn.config_map)
    return (entry.image, entry.container_sha) == (withdrawn.image, withdrawn.container_sha or "")
