"""Declares the `version` command (CLI-3)."""

from typing import Annotated

import typer

from nodewright.cli.flags import PluginCommand, flags_of


def version(
    context: typer.Context,
    client_only: Annotated[
        bool, typer.Option("--client-only", help="Show only the client version; do not contact the cluster.")
    ] = False,
    timeout: Annotated[
        str, typer.Option("--timeout", metavar="DURATION", help="How long to wait for the cluster to respond.")
    ] = "10s",
) -> None:
    """Show the client, operator and Kubernetes versions.

    Example: kubectl nodewright version --timeout 5s
    """
    from nodewright.cli.actions import version as action

    action.show(flags_of(context), client_only=client_only, timeout=timeout)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(cls=PluginCommand)(version)
