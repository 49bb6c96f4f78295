"""Finds host packages that want different values for one item, by the agent's own rules (HST-6)."""

from collections.abc import Iterator, Mapping

from nodewright.agent.declared.item import Item
from nodewright.agent.declared.kinds import conflicts, items_of
from nodewright.api.host import Host
from nodewright.api.host_validation import host_faults
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.selectors import LabelSelector
from nodewright.api.shape import Fault, child, entry


def conflict_faults(spec: NodeWrightSpec) -> Iterator[Fault]:
    """Yield the conflicts within one NodeWright, which would fail on every node."""
    earlier: dict[str, list[Item]] = {}
    for name, items in _wanted(spec).items():
        earlier[name] = items
        for other, theirs in earlier.items():
            yield from _faults(name, items, theirs, f"package {other}")


def conflict_warnings(spec: NodeWrightSpec, others: Mapping[str, NodeWrightSpec]) -> Iterator[Fault]:
    """Yield the conflicts with other NodeWrights that can select the same node."""
    ours = _wanted(spec)
    for cr, other in others.items() if ours else ():
        if _can_overlap(spec.node_selectors, other.node_selectors):
            for package, theirs in _wanted(other).items():
                for name, items in ours.items():
                    yield from _faults(
                        name, items, theirs, f"package {package} of NodeWright {cr} on nodes that both select"
                    )


def valid_items(host: Host) -> list[Item] | None:
    """Return a declaration's items for `conflicts`, or None if it is invalid."""
    return None if any(host_faults(host, "")) else items_of(host.declaration)


def _wanted(spec: NodeWrightSpec) -> dict[str, list[Item]]:
    return {
        name: valid_items(package.host) or []
        for name, package in sorted(spec.packages.items())
        if package.host is not None and not package.uninstall.apply
    }


def _faults(name: str, ours: list[Item], theirs: list[Item], whose: str) -> Iterator[Fault]:
    pairs = {frozenset((item.label, other.label)): (item.label, other.label) for item, other in conflicts(ours, theirs)}
    for label, other in pairs.values():
        message = f"conflicts with {other} of {whose}; declare the same in both, or remove one"
        yield Fault(child(entry("spec.packages", name), "host", label), None, message)


def _can_overlap(first: LabelSelector, second: LabelSelector) -> bool:
    """Whether some set of labels matches both selectors. Each key can be decided on its own."""
    terms = first.canonical() | second.canonical()
    for key in {term[0] for term in terms}:
        own = [{"key": key, "operator": op, "values": sorted(values)} for name, op, values in terms if name == key]
        selector = LabelSelector.parse({"matchExpressions": own})
        values = {"any other value", *(value for term in terms for value in term[2])}
        if not selector.matches({}) and not any(selector.matches({key: value}) for value in values):
            return False
    return True
