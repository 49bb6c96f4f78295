"""Prints the result of `plan` (CLI-11)."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final, NamedTuple

from nodewright.api.durations import SECOND, format_duration
from nodewright.api.hooks import not_called
from nodewright.api.workloads import Pacing
from nodewright.cli.flags import Output
from nodewright.cli.output.printer import Column, Printer, Table
from nodewright.cli.preview.foreseen import Foreseen
from nodewright.words import counted, shortened

SHOWN: Final = 6
_BATCHES: Final = (Column("COMPARTMENT"), Column("BATCH"), Column("NODES"), Column("NAMES"))


class _Row(NamedTuple):
    """One row of the table of batches. `batch` is None for nodes that start one by one, with `pacing: Rolling`."""

    compartment: str
    batch: int | None
    nodes: Sequence[str]


def print_foreseen(printer: Printer, found: Sequence[Foreseen]) -> None:
    """Print the planned rollouts in the requested output format."""
    if printer.flags.output in (Output.JSON, Output.YAML):
        printer.document([each.to_fields() for each in found])
        return
    for each in found:
        _show(printer, each)


def _show(printer: Printer, found: Foreseen) -> None:
    if printer.flags.output is Output.NAME:
        printer.names(node for nodes in found.batches.values() for node in nodes)
        return
    line = printer.line
    worked_on = sum(len(nodes) for nodes in found.batches.values())
    rows = list(_rows(found))
    line(f"{found.name} ({found.change}): {counted(worked_on, 'node')}{_pace(rows)}, {found.already} already complete")
    if found.rollback:
        line(f"  {found.rollback}")
    if items := sorted({item for each in found.due.values() for item in each}):
        line(f"  due on {counted(len(found.due), 'node')}, by their last inspections: {shortened(items, SHOWN)}")
    for package in found.packages:
        after = "".join(f", after {name}" for name in package["dependsOn"])
        line(f"  {package['package']} {package['version']}: {' → '.join(package['stages']) or 'nothing to run'}{after}")
    for interrupt in found.interrupts:
        joined = "of" if interrupt["type"] == "service" else "and restart of"
        services = f" {joined} {', '.join(interrupt['services'])}" if interrupt["services"] else ""
        kind = "service restart" if interrupt["type"] == "service" else interrupt["type"]
        packages = ", ".join(interrupt["packages"])
        line(f"  one {kind}{services} per node for {packages}; the node is cordoned and drained first")
    for text in found.drains:
        line(f"  {text}")
    for name, changed in found.config.items():
        files = ", ".join(changed)
        field = "declaration" if name in found.host_packages else "configMap"
        line(f"  {field} of {name}: the change to {files} is applied after every node has completed the package")
    if found.pacing is Pacing.ROLLING and found.started.keys() - found.together:
        line("  pacing is Rolling: without a strategy, the next node starts as soon as the budget allows")
    if found.pacing is Pacing.ROLLING and found.started.keys() & found.together:
        line("  pacing: Rolling does not apply under topology.together; status counts these batches as one")
    if found.pre_pulls:
        line("  images are pulled before work starts on each node; this plan assumes that the pulls succeed")
    for name in () if found.due and found.started.keys() <= found.due.keys() else found.if_needed:
        line(f"  {name} interrupts only the nodes that need it; this plan assumes that all do (see diff --hosts)")
    for each in (each for each in found.packages if "revertAfterSeconds" in each):
        time = format_duration(round(each["revertAfterSeconds"] * SECOND))
        line(f"  a host reverts {each['package']} by itself unless a pod confirms the change within {time}")
    if found.inspections_per_day:
        line(f"  drift detection runs {counted(found.inspections_per_day, 'Job')} per day")
    if found.health:
        line(f"  {found.health}")
    for batch in found.approvals:
        line(f"  waits for approval after batch {batch}: kubectl nodewright approve {found.name}")
    if found.approvals and found.if_needed:
        line("  a node that already runs as declared is no canary; if all do, no approval is asked for")
    if found.hooks:
        line(f"  {not_called(found.hooks)}")
    table, most = Table(_BATCHES), None if printer.flags.output is Output.WIDE else SHOWN
    for text in dict.fromkeys(reason.text for reason in found.waits.values()):
        line(f"  {shortened([name for name, why in found.waits.items() if why.text == text], most)}: {text}")
    for row in rows:
        label = "rolling" if row.batch is None else row.batch
        table.add((row.compartment, label, len(row.nodes), shortened(row.nodes, most)), {}, f"node/{row.nodes[0]}")
    if found.batches:
        printer.table(table, empty="")
    for reason in dict.fromkeys(found.held.values()):
        nodes = [name for name, why in found.held.items() if why == reason]
        line(f"  cannot start {shortened(nodes, most)}: {reason}")
    if not (worked_on or found.already or found.held):
        line("  no node matches its nodeSelectors; check the labels with: kubectl get nodes --show-labels")
    if found.later:
        line(f"  … and {counted(found.later, 'node')} in later batches, which were not planned")


def _rows(found: Foreseen) -> Iterator[_Row]:
    """Yield the rows of the table of batches.

    With `pacing: Rolling`, the status records all nodes of a compartment as one batch. If those nodes start in groups
    because of `topology.together`, each group gets its own row (WRK-1).
    """
    added: Counter[str] = Counter()
    for (compartment, batch), nodes in found.batches.items():
        first = batch + added[compartment]
        groups = [list(group) for _, group in groupby(nodes, key=found.started.get)]
        if found.pacing is not Pacing.ROLLING or len(groups) == 1:
            yield _Row(compartment, first, nodes)
        elif found.together.issuperset(nodes):
            yield from (_Row(compartment, number, group) for number, group in enumerate(groups, first))
            added[compartment] += len(groups) - 1
        else:
            yield _Row(compartment, None, nodes)


def _pace(rows: Sequence[_Row]) -> str:
    """Return ` in 3 batches`, `, rolling`, or both."""
    count = sum(row.batch is not None for row in rows)
    batches = " in 1 batch" if count == 1 else f" in {count} batches"
    return batches if count == len(rows) else f"{batches if count else ''}, rolling"
