"""`nodewright package lint`, `new` and `run`: commands for package authors, which need no cluster."""

from enum import StrEnum
from pathlib import Path
from typing import Annotated, Final, NoReturn

import typer

from nodewright.cli.flags import OwnCommand, group
from nodewright.words import counted, printable

_GROUP: Final = "package"
_USAGE: Final = 2


def _named(text: str) -> Path:
    """Parse a path. Reject an empty path, which often comes from an unset shell variable."""
    if not text:
        raise typer.BadParameter("the path is empty; use . for the current directory")
    return Path(text)


class Stage(StrEnum):
    """A stage for which a package can define steps."""

    APPLY = "apply"
    CONFIG = "config"
    UPGRADE = "upgrade"
    UNINSTALL = "uninstall"
    POST_INTERRUPT = "post-interrupt"


def lint(
    directory: Annotated[
        Path,
        typer.Argument(metavar="DIR", help="A package directory, or its image's unpacked file system.", parser=_named),
    ],
) -> None:
    """Check a package for errors. This covers config.json, the programs that it names, and their file modes.

    Exit codes: 0 if there are no errors (warnings are allowed), 1 if there are errors, 2 if DIR is not a package.

    Example: nodewright package lint ./tuning
    """
    from nodewright.cli.authoring import lint as action

    try:
        findings = action.lint(directory)
    except action.NoPackageError as error:
        _refuse(error)
    for finding in findings:
        typer.echo(printable(str(finding), one_line=True))
    errors = sum(finding.severity is action.Severity.ERROR for finding in findings)
    typer.echo(printable(f"{directory}: {counted(errors, 'error')}, {counted(len(findings) - errors, 'warning')}"))
    raise typer.Exit(1 if errors else 0)


def new(
    name: Annotated[str, typer.Argument(metavar="NAME", help="The name of the package and of its new directory.")],
    into: Annotated[Path, typer.Option(metavar="DIR", help="The parent directory of the new package.")] = Path(),
) -> None:
    """Create a working example package, with a test, to start from.

    Example: nodewright package new tuning
    """
    from nodewright.cli.authoring import new as action

    try:
        made = action.make(name, into)
    except (action.CannotMakeError, OSError) as error:
        _refuse(error)
    typer.echo(f"Created {made}. Test it: {made.resolve()}/test.sh")


def run(
    directory: Annotated[
        Path,
        typer.Argument(metavar="DIR", help="A package directory, or its image's unpacked file system.", parser=_named),
    ],
    root: Annotated[
        Path,
        typer.Option(
            metavar="DIR",
            help="The directory to use as the host's root. If it has no /bin/sh, this machine's programs are used.",
            parser=_named,
        ),
    ],
    stage: Annotated[Stage, typer.Option(help="The stage to run, followed by its check.")] = Stage.APPLY,
    env: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME=VALUE", help="Set a variable of the package's env. Repeatable.", show_default=False),
    ] = None,
    config: Annotated[
        list[str] | None,
        typer.Option(metavar="KEY=FILE", help="Add a file to the package's configMap. Repeatable.", show_default=False),
    ] = None,
) -> None:
    """Run a package's stage and its check locally. They run as on a node, with a directory as the host's root.

    Exit codes: 0 if both succeed, 1 if a step fails, 2 for invalid usage.

    Example: nodewright package run ./tuning --root /tmp/host --stage config --config tuning.conf=./tuning.conf
    """
    from nodewright.agent.errors import AgentError
    from nodewright.cli.authoring import run as action
    from nodewright.cli.authoring.lint import NoPackageError

    trial = action.Trial(
        directory=directory,
        root=root,
        stage=stage.value,
        env=_pairs("--env", env),
        config_files={key: Path(file) for key, file in _pairs("--config", config).items()},
    )
    try:
        code = action.run(trial)
    except (NoPackageError, action.CannotRunError, OSError) as error:
        _refuse(error)
    except AgentError as error:
        typer.echo(printable(f"error: {error}"), err=True)
        code = 1
    raise typer.Exit(code)


def register(app: typer.Typer) -> None:
    """Add the commands to the group `package`, creating it if necessary."""
    package = next((each.typer_instance for each in app.registered_groups if each.name == _GROUP), None)
    if package is None:
        package = group("Create and test packages.", "nodewright package new tuning")
        app.add_typer(package, name=_GROUP)
    for command in (lint, new, run):
        package.command(cls=OwnCommand)(command)


def _pairs(option: str, given: list[str] | None) -> dict[str, str]:
    pairs = {}
    for each in given or ():
        name, equals, value = each.partition("=")
        if not name or not equals:
            _refuse(f"{option} {each}: expected NAME=VALUE")
        pairs[name] = value
    return pairs


def _refuse(why: object) -> NoReturn:
    typer.echo(printable(f"error: {why}"), err=True)
    raise typer.Exit(_USAGE)
