"""Counts the nodes that have each version of each package, for `status`."""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final

from nodewright.api.status import State
from nodewright.cli.cluster.found import Known, OnNode
from nodewright.cli.output.printer import Column, Printer, Table
from nodewright.model.objects import Node

_COLUMNS: Final = tuple(map(Column, ("PACKAGE", "VERSION", "NODES", "NODEWRIGHT")))

Versions = dict[str, dict[str, int]]


def versions_of(cr: Known, nodes: Iterable[Node]) -> Versions:
    """Count the selected nodes by package and version. A node counts for the version that began on it last."""
    counts = Counter[tuple[str, str]]()
    for node in filter(cr.selects, nodes):
        entries = sorted(OnNode(node, cr.name, None).entries, key=lambda each: each.generation)
        counts.update({e.name: e.version for e in entries if e.begun and e.state is not State.UNKNOWN}.items())
    found: Versions = {}
    for (package, version), count in sorted(counts.items()):
        found.setdefault(package, {})[version] = count
    return found


def print_versions(printer: Printer, versions: Mapping[str, Versions]) -> None:
    """Print one table for all NodeWrights, unless no node has a package."""
    table = Table(_COLUMNS)
    for name, packages in versions.items():
        for package, counts in packages.items():
            for version, count in counts.items():
                table.add((package, version, count, name), {}, "")
    if table.rows:
        printer.line("")
        printer.table(table, empty="")
