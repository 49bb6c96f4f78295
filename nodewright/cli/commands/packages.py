"""Declares the `package` commands that need a cluster: `status`, `rerun`, `logs` and `uninstall` (CLI-6, CLI-18)."""

from typing import Annotated

import typer

from nodewright.cli.flags import OfNodeWright, PluginCommand, Yes, flags_of, group

PackageName = Annotated[str, typer.Argument(metavar="PACKAGE", help="The package's name in the spec.")]
OnNodes = Annotated[
    list[str] | None,
    typer.Option("--node", metavar="NODE|REGEX", help="Show only these nodes. Repeatable or comma-separated."),
]
Force = Annotated[bool, typer.Option("--force", help="Also run the steps that already succeeded on the host.")]


def status(context: typer.Context, package: PackageName, nodewright: OfNodeWright, node: OnNodes = None) -> None:
    """Show a package's stage, state and restarts on each node. With -o wide, also show its image, SHA and Job.

    Example: kubectl nodewright package status drivers --nodewright gpu-tuning -o wide
    """
    from nodewright.cli.actions import package as packages
    from nodewright.cli.cluster.choice import run_on_nodewright

    run_on_nodewright(
        flags_of(context),
        lambda session, name: packages.show_status(session, package, name, node or ()),
        nodewright,
        package=package,
        nodes=node or (),
    )


def rerun(
    context: typer.Context,
    package: PackageName,
    nodewright: OfNodeWright,
    node: Annotated[
        list[str],
        typer.Option("--node", metavar="NODE|REGEX", help="The nodes to rerun on. Repeatable or comma-separated."),
    ],
    stage: Annotated[
        str | None,
        typer.Option(metavar="STAGE", help="The stage to start from: apply, config, interrupt or post-interrupt."),
    ] = None,
    yes: Yes = False,
    force: Force = False,
) -> None:
    """Run a package again on the given nodes, from the beginning or from a stage.

    Example: kubectl nodewright package rerun drivers --nodewright gpu-tuning --node gpu-07 --stage config
    """
    from nodewright.cli.actions import package as packages
    from nodewright.cli.cluster.choice import run_on_nodewright

    run_on_nodewright(
        flags_of(context),
        lambda session, name: packages.rerun(session, package, name, node, stage, yes=yes, force=force),
        nodewright,
        package=package,
        nodes=node,
    )


def logs(
    context: typer.Context,
    package: PackageName,
    nodewright: OfNodeWright,
    node: Annotated[
        str | None, typer.Option(metavar="NODE", help="The node. Default: the node where a step ran most recently.")
    ] = None,
    stage: Annotated[str | None, typer.Option(metavar="STAGE", help="The stage. Default: the latest one.")] = None,
    follow: Annotated[
        bool, typer.Option("--follow", "-f", help="Stream the log, including later attempts and stages.")
    ] = False,
    tail: Annotated[int | None, typer.Option(metavar="LINES", min=0, help="Print only the last LINES lines.")] = None,
) -> None:
    """Print the log of a package's current or most recent step. This also works after the stage has ended.

    Example: kubectl nodewright package logs drivers --nodewright gpu-tuning --node gpu-07 -f
    """
    from nodewright.cli.actions import package_logs as action
    from nodewright.cli.cluster.choice import run_on_nodewright

    def wanted(name: str) -> action.Wanted:
        return action.Wanted(package=package, nodewright=name, node=node, stage=stage, follow=follow, tail=tail)

    run_on_nodewright(
        flags_of(context),
        lambda session, name: action.show(session, wanted(name)),
        nodewright,
        package=package,
        nodes=() if node is None else [node],
    )


def uninstall(context: typer.Context, package: PackageName, nodewright: OfNodeWright, yes: Yes = False) -> None:
    """Uninstall a package from every node. This sets uninstall.apply, and the operator then uninstalls in batches.

    Example: kubectl nodewright package uninstall drivers --nodewright gpu-tuning
    """
    from nodewright.cli.actions import package_uninstall as action
    from nodewright.cli.cluster.choice import run_on_nodewright

    run_on_nodewright(
        flags_of(context),
        lambda session, name: action.uninstall(session, package, name, yes=yes),
        nodewright,
        package=package,
    )


def register(app: typer.Typer) -> None:
    """Add the `package` command group to the application."""
    package = group(
        "Manage packages (status, logs, rerun, uninstall) and write your own (new, lint, run).",
        "kubectl nodewright package status drivers --nodewright gpu-tuning",
    )
    for command in (status, rerun, logs, uninstall):
        package.command(cls=PluginCommand)(command)
    app.add_typer(package, name="package")
