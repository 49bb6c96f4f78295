"""Declares the command `reboot` (DAY-1)."""

import re
from functools import partial
from typing import Annotated

import typer

from nodewright.cli.commands.waiting import ExitOnStall, Timeout, timeout_seconds
from nodewright.cli.flags import PluginCommand, Yes, flags_of


def reboot(
    context: typer.Context,
    nodes: Annotated[list[str] | None, typer.Argument(metavar="NODE...", help="Node names or patterns.")] = None,
    selector: Annotated[
        str | None, typer.Option("--selector", "-l", metavar="SELECTOR", help="Reboot the nodes with these labels.")
    ] = None,
    budget: Annotated[
        str, typer.Option("--budget", metavar="N|N%", help="How many nodes may be out of service at a time.")
    ] = "1",
    priority: Annotated[
        int | None,
        typer.Option(metavar="N", min=1, max=1_000_000, help="1 goes ahead of other NodeWrights. Default: after all."),
    ] = None,
    yes: Yes = False,
    timeout: Timeout = "0",
    exit_on_stall: ExitOnStall = False,
    now: Annotated[
        bool, typer.Option("--now", help="Go ahead of other NodeWrights, windows and freezes. Budgets still apply.")
    ] = False,
    reason: Annotated[str, typer.Option(metavar="TEXT", help="Why, for history --node.")] = "",
) -> None:
    """Drain and reboot nodes once, with a budget and health checks. Follows the rollout until it is complete.

    Example: kubectl nodewright reboot -l pool=a --budget 2
    """
    from nodewright.cli.actions import reboot as action
    from nodewright.cli.cluster.session import run
    from nodewright.cli.progress import watch

    if bool(nodes) == bool(selector and selector.strip()):
        raise typer.BadParameter("give either node names or -l SELECTOR")
    if not re.fullmatch(r"[1-9][0-9]{0,5}|([1-9][0-9]?|100)%", budget):
        raise typer.BadParameter("must be a number above 0, or a share from 1% to 100%", param_hint="--budget")
    if now and priority not in (None, 1):
        raise typer.BadParameter("cannot be used with --now, which goes first", param_hint="--priority")
    limit = {"percent" if budget.endswith("%") else "count": int(budget.removesuffix("%"))}
    show = partial(watch.show, seconds=timeout_seconds(timeout), exit_on_stall=exit_on_stall)
    run(
        flags_of(context),
        lambda session: action.reboot(
            session, nodes or (), selector, limit, priority, yes=yes, show=show, now=now, reason=reason
        ),
    )


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(cls=PluginCommand)(reboot)
