"""Prints the result of `plan` (CLI-11)."""

from collections.abc import Sequence
from typing import Final

from nodewright.api.hooks import not_called
from nodewright.api.workloads import Pacing
from nodewright.cli.flags import Output
from nodewright.cli.output.printer import Column, Printer, Table
from nodewright.cli.preview.foreseen import Foreseen
from nodewright.words import counted, shortened

SHOWN: Final = 6
_BATCHES: Final = (Column("COMPARTMENT"), Column("BATCH"), Column("NODES"), Column("NAMES"))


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
    batches = "1 batch" if len(found.batches) == 1 else f"{len(found.batches)} batches"
    line(f"{found.name} ({found.change}): {counted(worked_on, 'node')} in {batches}, {found.already} already complete")
    for package in found.packages:
        after = "".join(f", after {name}" for name in package["dependsOn"])
        line(f"  {package['package']} {package['version']}: {' → '.join(package['stages']) or 'nothing to run'}{after}")
    for interrupt in found.interrupts:
        joined = "of" if interrupt["type"] == "service" else "and restart of"
        services = f" {joined} {', '.join(interrupt['services'])}" if interrupt["services"] else ""
        kind = "service restart" if interrupt["type"] == "service" else interrupt["type"]
        packages = ", ".join(interrupt["packages"])
        line(f"  one {kind}{services} per node for {packages}; the node is cordoned and drained first")
    for name, changed in found.config.items():
        files = ", ".join(changed)
        line(f"  configMap of {name}: the change to {files} is applied after every node has completed the package")
    if found.pacing is Pacing.ROLLING:
        line("  pacing is Rolling: without a strategy, the next node starts as soon as the budget has a free place")
    if found.pre_pulls:
        line("  images are pulled to each node before it starts; this plan assumes that the pulls succeed")
    if found.health:
        line(f"  {found.health}")
    for batch in found.approvals:
        line(f"  waits for approval after batch {batch}: kubectl nodewright approve {found.name}")
    if found.hooks:
        line(f"  {not_called(found.hooks)}")
    table, most = Table(_BATCHES), None if printer.flags.output is Output.WIDE else SHOWN
    for text in dict.fromkeys(reason.text for reason in found.waits.values()):
        line(f"  {shortened([name for name, why in found.waits.items() if why.text == text], most)}: {text}")
    for (compartment, batch), nodes in found.batches.items():
        table.add((compartment, batch, len(nodes), shortened(nodes, most)), {}, f"node/{nodes[0]}")
    if found.batches:
        printer.table(table, empty="")
    for reason in dict.fromkeys(found.held.values()):
        nodes = [name for name, why in found.held.items() if why == reason]
        line(f"  cannot start {shortened(nodes, most)}: {reason}")
    if not (worked_on or found.already or found.held):
        line("  no node matches its nodeSelectors; check the labels with: kubectl get nodes --show-labels")
    if found.later:
        line(f"  … and {counted(found.later, 'node')} in later batches, which were not planned")
