"""Declares the commands `approve`, `health retry` and `health accept` (HLT-8, HLT-9)."""

from typing import Annotated

import typer

from nodewright.cli.flags import NodeWrightName, PluginCommand, Yes, flags_of, group

Nodes = Annotated[
    list[str],
    typer.Argument(metavar="NODE|REGEX", help="Node names, or regular expressions that match whole names."),
]


def approve(context: typer.Context, name: NodeWrightName, yes: Yes = False) -> None:
    """Let a rollout that is waiting for approval continue. The approval applies only to the current revision.

    Example: kubectl nodewright approve gpu-driver
    """
    from nodewright.cli.actions import health
    from nodewright.cli.cluster.session import run

    run(flags_of(context), lambda session: health.approve(session, name, yes=yes))


def retry(context: typer.Context, name: NodeWrightName, nodes: Nodes, yes: Yes = False) -> None:
    """Rerun the health checks on failed nodes. Packages are not rerun.

    Example: kubectl nodewright health retry gpu-driver gpu-07
    """
    from nodewright.cli.actions import health
    from nodewright.cli.cluster.session import run

    run(flags_of(context), lambda session: health.retry(session, name, nodes, yes=yes))


def accept(context: typer.Context, name: NodeWrightName, nodes: Nodes, yes: Yes = False) -> None:
    """Mark nodes as healthy regardless of their health checks. They are uncordoned and skip the soak.

    Example: kubectl nodewright health accept gpu-driver gpu-07
    """
    from nodewright.cli.actions import health
    from nodewright.cli.cluster.session import run

    run(flags_of(context), lambda session: health.accept(session, name, nodes, yes=yes))


def register(app: typer.Typer) -> None:
    """Add `approve` and the `health` command group to the application."""
    app.command(cls=PluginCommand)(approve)
    health = group("Retry or override the health checks of nodes.", "kubectl nodewright health retry gpu-driver gpu-07")
    for command in (retry, accept):
        health.command(cls=PluginCommand)(command)
    app.add_typer(health, name="health")
