"""The manifests of `lint`, `simulate`, `plan` and `diff`, which are given as arguments or with `-f` (CLI-9b)."""

from typing import Annotated

import typer

FileArguments = Annotated[
    list[str] | None,
    typer.Argument(help="Manifest files or directories, or - for standard input.", metavar="FILE", show_default=False),
]
FileOptions = Annotated[
    list[str] | None,
    typer.Option("--filename", "-f", metavar="FILE", help="The same as the argument FILE. Repeatable."),
]


def manifest_files(context: typer.Context, arguments: list[str] | None, options: list[str] | None) -> list[str]:
    """Return the files of both forms. Without any, the command ends with a usage error."""
    files = [*(arguments or ()), *(options or ())]
    if not files:
        context.fail("Missing argument 'FILE'. Pass a manifest as FILE or with -f FILE, or - for standard input.")
    return files
