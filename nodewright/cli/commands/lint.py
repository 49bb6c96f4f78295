"""`lint`: checks manifests without a cluster (CLI-9)."""

from enum import StrEnum
from typing import Annotated

import typer

from nodewright.cli.commands.manifest_files import FileArguments, FileOptions, manifest_files
from nodewright.cli.flags import OfflineCommand, flags_of, format_of


class LintFormat(StrEnum):
    """The values of `--output`."""

    TEXT = "text"
    TABLE = "table"
    WIDE = "wide"
    JSON = "json"
    YAML = "yaml"
    GITHUB = "github"


def lint(
    context: typer.Context,
    files: FileArguments = None,
    output: Annotated[
        LintFormat | None,
        typer.Option("--output", "-o", help="Output format; github prints GitHub Actions annotations. Default: text."),
    ] = None,
    verbose: Annotated[bool, typer.Option("--verbose", "-v", help="Also show notes, such as skipped objects.")] = False,
    filenames: FileOptions = None,
) -> None:
    """Check manifests without a cluster. Reports admission errors and warnings, with line and column.

    Exit codes: 0 if there are no errors (warnings are allowed), 1 if there are errors, 2 for invalid usage.

    Example: kubectl kustomize deploy | kubectl nodewright lint -
    """
    from nodewright.cli import lint as checks

    files = manifest_files(context, files, filenames)
    raise typer.Exit(
        checks.run(files, output=format_of(context, output), verbose=verbose or flags_of(context).verbose > 0)
    )


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(cls=OfflineCommand)(lint)
