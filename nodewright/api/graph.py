"""Validates the dependency graph of a spec's packages (ADM-17a)."""

from collections.abc import Iterator, Mapping

from nodewright.api.nodewright import Package
from nodewright.api.shape import Fault, entry


def dependency_faults(packages: Mapping[str, Package]) -> Iterator[Fault]:
    """Yield an error for each `dependsOn` cycle, unknown package, and missing or wrong version.

    If a package's own `version` field is missing, the `validation` module reports that instead.
    """
    for name, package in packages.items():
        path = f"{entry('spec.packages', name)}.dependsOn"
        for wanted, version in package.depends_on.items():
            where = entry(path, wanted)
            if not version:
                yield Fault(where, version, "must be a version: write the dependency as name: version")
            if wanted not in packages:
                message = f"depends on {wanted}, which is not a package of this NodeWright"
                yield Fault(where, version, message, reads=(entry("spec.packages", wanted),))
            elif version and packages[wanted].version and version != packages[wanted].version:
                yield Fault(where, version, f"does not match the version of {wanted} ({packages[wanted].version})")
    for cycle in find_cycles(packages):
        path = f"{entry('spec.packages', cycle[0])}.dependsOn"
        yield Fault(path, None, f"is a cycle: {' -> '.join((*cycle, cycle[0]))}")


def find_cycles(packages: Mapping[str, Package]) -> list[tuple[str, ...]]:
    """Return dependency cycles: at least one for each group of packages that depend on each other.

    Each cycle starts with the package whose name sorts first.
    """
    done: set[str] = set()
    cycles: dict[frozenset[str], tuple[str, ...]] = {}
    for start in packages:
        # Use an explicit stack, so that a chain of thousands of packages cannot exceed the recursion limit.
        trail: list[str] = []
        stack: list[tuple[str, bool]] = [(start, False)]
        while stack:
            name, leaving = stack.pop()
            if leaving:
                done.add(trail.pop())
                continue
            if name in done or name not in packages:
                continue
            if name in trail:
                knot = trail[trail.index(name) :]
                first = knot.index(min(knot))
                cycles.setdefault(frozenset(knot), (*knot[first:], *knot[:first]))
                continue
            trail.append(name)
            stack.append((name, True))
            stack.extend((each, False) for each in reversed(packages[name].depends_on))
    return sorted(cycles.values())
