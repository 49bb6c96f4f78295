"""`reset`, `deployment-policy reset` (also `dp`) and `update-state` (CLI-7)."""

from typing import Annotated

import typer

from nodewright.cli.commands.packages import Force
from nodewright.cli.flags import NodeWrightName, PluginCommand, Yes, bare_name, flags_of, group


def reset(
    context: typer.Context,
    name: NodeWrightName,
    package: Annotated[
        str | None,
        typer.Option(metavar="PACKAGE[:VERSION]", help="Reset only this package, or only one version of it."),
    ] = None,
    skip_batch_reset: Annotated[
        bool, typer.Option("--skip-batch-reset", help="Keep the rollout's batch state.")
    ] = False,
    yes: Yes = False,
    force: Force = False,
) -> None:
    """Run a NodeWright again on all its nodes. This removes the node state and restarts the rollout at batch 1.

    Example: kubectl nodewright reset gpu-tuning --package drivers:2.0.0
    """
    from nodewright.cli.actions import reset as resets
    from nodewright.cli.cluster.session import run

    run(
        flags_of(context),
        lambda session: resets.reset(session, name, package, keeps_batch=skip_batch_reset, yes=yes, force=force),
    )


def reset_policy(
    context: typer.Context,
    name: Annotated[
        str,
        typer.Argument(
            metavar="NAME",
            help="A NodeWright or a DeploymentPolicy. A policy resets every NodeWright that uses it.",
            callback=bare_name,
        ),
    ],
    yes: Yes = False,
) -> None:
    """Restart a rollout at batch 1, even if it has stopped. Packages are not rerun.

    Example: kubectl nodewright deployment-policy reset gpu-tuning
    """
    from nodewright.cli.actions import reset as resets
    from nodewright.cli.cluster.session import run

    run(flags_of(context), lambda session: resets.reset_batches(session, name, yes=yes))


def update_state(
    context: typer.Context,
    name: NodeWrightName,
    package: Annotated[str, typer.Argument(metavar="PACKAGE", help="The package's name.")],
    version: Annotated[str, typer.Argument(metavar="VERSION", help="The package's version in the node state.")],
    stage: Annotated[
        str,
        typer.Argument(
            metavar="STAGE",
            help="apply, upgrade, config, interrupt, post-interrupt, uninstall or uninstall-interrupt.",
        ),
    ],
    state: Annotated[str, typer.Argument(metavar="STATE", help="complete, in_progress, skipped, erroring or unknown.")],
    node: Annotated[
        list[str] | None,
        typer.Option("--node", metavar="NODE|REGEX", help="The nodes to update. Default: all selected nodes."),
    ] = None,
    selector: Annotated[
        str | None,
        typer.Option("--selector", "-l", metavar="LABELS", help="Update only nodes that match this label selector."),
    ] = None,
    add: Annotated[bool, typer.Option("--add", help="Create the package's entry on nodes that have none.")] = False,
    yes: Yes = False,
) -> None:
    """Manually set a package's stage and state on nodes. Asks for confirmation only when run in a terminal.

    Example: kubectl nodewright update-state gpu-tuning drivers 2.0.0 config complete --node gpu-07 --add
    """
    from nodewright.cli.actions import reset as resets
    from nodewright.cli.cluster.session import Session, run
    from nodewright.model.node_state import Stage, State

    async def write(session: Session) -> int:
        return await resets.update_state(
            session,
            name,
            package,
            version,
            resets.word_of(Stage, stage),
            resets.word_of(State, state),
            wanted=node or (),
            selector=selector,
            add=add,
            yes=yes or not session.interactive,
        )

    run(flags_of(context), write)


def register(app: typer.Typer) -> None:
    """Add the commands."""
    app.command(cls=PluginCommand)(reset)
    app.command("update-state", cls=PluginCommand)(update_state)
    policy = group("Reset the batch state of a rollout.", "kubectl nodewright deployment-policy reset gpu-tuning")
    policy.command("reset", cls=PluginCommand)(reset_policy)
    app.add_typer(policy, name="deployment-policy")
    app.add_typer(policy, name="dp", hidden=True)
