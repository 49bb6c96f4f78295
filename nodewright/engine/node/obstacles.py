"""Finds the packages that cannot start because the spec has errors that admission did not reject (LIF-4).

The NodeWright's `Stalled` condition, with reason `InvalidSpec`, names the invalid field.
"""

from dataclasses import dataclass

from nodewright.api.graph import find_cycles
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.shape import Fault
from nodewright.model.reason import Code, Reason


@dataclass(frozen=True, slots=True, eq=False)
class Obstacles:
    """The errors in the spec that keep packages from starting.

    `invalid` has every validation error. `packages` maps the name of each blocked package to the reason.
    """

    invalid: tuple[str, ...]
    packages: dict[str, Reason]
    cycles: tuple[tuple[str, ...], ...] = ()
    """The dependency cycles."""

    def of(self, package: str) -> Reason | None:
        """Why this package may not start, or None."""
        return self.packages.get(package)

    def in_one_cycle(self, one: str, other: str) -> bool:
        """Whether both packages are in the same dependency cycle."""
        return any(one in cycle and other in cycle for cycle in self.cycles)


def obstacles(spec: NodeWrightSpec, faults: tuple[Fault, ...]) -> Obstacles:
    """Return everything in the spec that blocks packages. An error outside `packages` blocks all of them."""
    held: dict[str, Reason] = {}
    cycles = tuple(find_cycles(spec.packages)) if faults else ()
    for name, message in _invalid_packages(spec, faults, cycles):
        held.setdefault(name, Reason(Code.INVALID_SPEC, message, "you fix the field"))
    return Obstacles(tuple(str(fault) for fault in faults), held, cycles)


def _invalid_packages(
    spec: NodeWrightSpec, faults: tuple[Fault, ...], cycles: tuple[tuple[str, ...], ...]
) -> list[tuple[str, str]]:
    found: list[tuple[str, str]] = []
    for fault in faults:
        names = [name for name in spec.packages if fault.path.startswith(f"spec.packages[{name}]")]
        found += [(name, str(fault)) for name in (names or spec.packages)]
    # Validation reports a cycle only at its first package, but it blocks all of them, even complete ones.
    for cycle in cycles:
        found += [(name, f"depends on itself: {' -> '.join((*cycle, cycle[0]))}") for name in cycle]
    return found
