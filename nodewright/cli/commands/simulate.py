"""`simulate`: simulates the rollout of manifests without a cluster (CLI-13)."""

from enum import StrEnum
from itertools import pairwise
from pathlib import Path
from typing import Annotated, Any

import typer

from nodewright.cli.commands.manifest_files import FileArguments, FileOptions, manifest_files
from nodewright.cli.flags import OfflineCommand, flags_of, format_of


class OutputFormat(StrEnum):
    """The values of `--output`."""

    TEXT = "text"
    TABLE = "table"
    WIDE = "wide"
    JSON = "json"
    YAML = "yaml"


StageDurations = Annotated[
    list[str] | None,
    typer.Option(
        help="How long a simulated stage or image pull takes, such as apply=30s-90s or pull=2m. "
        "The time of interrupt includes the reboot. Repeatable.",
        show_default=False,
        metavar="STAGE=LOW[-HIGH]",
    ),
]


def simulate(
    context: typer.Context,
    files: FileArguments = None,
    nodes: Annotated[
        int | None,
        typer.Option(
            help="The number of nodes to generate. They get the labels that the manifests select. Default: 20.",
            show_default=False,
            metavar="N",
        ),
    ] = None,
    nodes_from: Annotated[
        Path | None,
        typer.Option(
            help="Read the nodes from the output of `kubectl get nodes -o json`. Use - for standard input.",
            show_default=False,
            metavar="FILE",
        ),
    ] = None,
    pods: Annotated[
        int | None,
        typer.Option(
            help="The number of workload pods on each node. Their PodDisruptionBudget allows 10% to be unavailable.",
            show_default=False,
            metavar="N",
        ),
    ] = None,
    pods_from: Annotated[
        Path | None,
        typer.Option(
            help="Read pods and PodDisruptionBudgets from the output of `kubectl get pods,pdb -A -o json`. "
            "Use - for standard input.",
            show_default=False,
            metavar="FILE",
        ),
    ] = None,
    then: Annotated[
        list[str] | None,
        typer.Option(
            help="Apply a manifest during the rollout, such as new.yaml@5m. Repeatable.",
            show_default=False,
            metavar="FILE@TIME",
        ),
    ] = None,
    fail: Annotated[
        list[str] | None,
        typer.Option(
            help="Inject a failure, such as stage=apply:fail=1, node=node-0003:reboot or version=2.0.0:lose_gpus=1. "
            "Hosts take :already_right, :cut_off, :down_after=SECONDS and :drift=SECONDS. Repeatable.",
            show_default=False,
            metavar="RULE",
        ),
    ] = None,
    seed: Annotated[
        int,
        typer.Option(
            help="The random seed for durations, names and failures. The same seed gives the same rollout.", metavar="S"
        ),
    ] = 0,
    duration: StageDurations = None,
    within_hours: Annotated[
        float | None,
        typer.Option(help="Stop after this many simulated hours.", show_default=False, metavar="H"),
    ] = None,
    start: Annotated[
        str | None,
        typer.Option(
            help="The start time for maintenance windows and freezes, such as 2027-03-01T09:00:00Z. Default: now.",
            show_default=False,
            metavar="TIME",
        ),
    ] = None,
    domains: Annotated[
        list[str] | None,
        typer.Option(
            help="Divide the nodes into racks or zones by a label, such as topology.kubernetes.io/zone=3. Repeatable.",
            show_default=False,
            metavar="KEY=COUNT",
        ),
    ] = None,
    busy: Annotated[
        list[str] | None,
        typer.Option(
            help="Add a protected pod that finishes after TIME, such as node-0003=24h. "
            "NAMESPACE/POD=2h sets when an existing pod finishes. Repeatable.",
            show_default=False,
            metavar="NODE=TIME",
        ),
    ] = None,
    report: Annotated[
        Path | None, typer.Option(help="Write an HTML report of the rollout.", show_default=False, metavar="OUT.html")
    ] = None,
    output: Annotated[OutputFormat | None, typer.Option("--output", "-o", help="Output format. Default: text.")] = None,
    verbose: Annotated[bool, typer.Option("--verbose", "-v", help="Also show the operator's log.")] = False,
    filenames: FileOptions = None,
) -> None:
    """Simulate a rollout without a cluster. The real operator runs against simulated nodes, on a virtual clock.

    Exit codes: 0 if every node completes, 1 for a failure or an invalid manifest, 2 for invalid usage, 130 for Ctrl-C.

    Example: nodewright simulate demo.yaml --nodes 50 --fail 'package=tuning,node=node-0007:fail=1'
    """
    from nodewright.cli import simulate as command

    options = command.Options(
        files=manifest_files(context, files, filenames),
        nodes=nodes,
        nodes_from=nodes_from,
        pods=pods,
        pods_from=pods_from,
        busy=busy or (),
        then=then or (),
        fail=fail or (),
        seed=seed,
        durations=duration or (),
        within_hours=within_hours,
        start=start,
        domains=domains or (),
        report=report,
        output=format_of(context, output),
        verbose=verbose or flags_of(context).verbose > 0,
    )
    raise typer.Exit(command.run(options))


class _SimulateCommand(OfflineCommand):
    """Suggests `--report` to a user who passes an HTML file to `-o`."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Reject `-o FILE.html`, then parse the arguments."""
        for before, word in pairwise(["", *args]):
            if word.endswith(".html") and (before in ("-o", "--output") or word.startswith(("-o", "--output="))):
                raise typer.BadParameter(
                    "expected a format, not a file; to write an HTML report, use --report OUT.html",
                    ctx=ctx,
                    param_hint="'--output' / '-o'",
                )
        return super().parse_args(ctx, args)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(cls=_SimulateCommand)(simulate)
