"""`nodewright host diff`, `apply` and `undo`: host packages without a cluster (HST-10)."""

from typing import Annotated

import typer

from nodewright.cli.flags import OwnCommand, group

Files = Annotated[
    list[str],
    typer.Option("--filename", "-f", metavar="FILE", help="A manifest file or directory, or - for standard input."),
]
Root = Annotated[
    str, typer.Option(metavar="DIR", help="The host's root. Unless it is /, only the files below it are handled.")
]


def diff(
    files: Files,
    root: Root = "/",
    run_checks: Annotated[bool, typer.Option("--run-checks", help="Also run the checks of scripts.")] = False,
) -> None:
    """Show what the host packages would change. Writes nothing.

    Exit codes: 0 if nothing differs, 1 if something differs, 2 for an error.

    Example: nodewright host diff -f demo.yaml
    """
    from nodewright.cli import host

    raise typer.Exit(host.run("diff", files, root, run_scripts=run_checks))


def apply(files: Files, root: Root) -> None:
    """Apply the host packages to a directory or to this machine. Performs no interrupt.

    Exit codes: 0 for success, 2 for an error.

    Example: nodewright host apply -f demo.yaml --root /mnt/image
    """
    from nodewright.cli import host

    raise typer.Exit(host.run("apply", files, root))


def undo(files: Files, root: Root) -> None:
    """Restore what the host packages have changed. Performs no interrupt.

    Exit codes: 0 for success, 2 for an error.

    Example: nodewright host undo -f demo.yaml --root /mnt/image
    """
    from nodewright.cli import host

    raise typer.Exit(host.run("undo", files, root))


def register(app: typer.Typer) -> None:
    """Add the group `host`."""
    host = group("Run host packages without a cluster.", "nodewright host diff -f demo.yaml")
    app.add_typer(host, name="host")
    for command in (diff, apply, undo):
        host.command(cls=OwnCommand)(command)
