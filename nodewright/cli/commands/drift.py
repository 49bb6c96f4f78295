"""Declares the command `drift` (INS-5)."""

from typing import Annotated

import typer

from nodewright.cli.flags import PluginCommand, bare_name, flags_of


def drift(
    context: typer.Context,
    name: Annotated[
        str | None, typer.Argument(metavar="NAME", help="The NodeWright. Default: all.", callback=bare_name)
    ] = None,
    now: Annotated[
        bool, typer.Option("--now", help="Inspect the nodes first. With mode Repair, this can start repairs.")
    ] = False,
) -> None:
    """Show which hosts differ from their packages, and how old each result is. Exits with 1 if any has drifted.

    Example: kubectl nodewright drift gpu-tuning --now
    """
    from nodewright.cli.actions import drift as action
    from nodewright.cli.cluster.session import run

    run(flags_of(context), lambda session: action.show(session, name, now=now))


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(cls=PluginCommand)(drift)
