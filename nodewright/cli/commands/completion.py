"""`completion SHELL`: print the script that connects a shell to `kubectl_complete-nodewright` (CLI-14)."""

import sys
from typing import Annotated, Final

import typer

from nodewright.cli.flags import OfflineCommand

_BASH: Final = r"""_kubectl_nodewright() {
    local IFS=$'\n'
    COMPREPLY=($(kubectl_complete-nodewright "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null | sed -e '$d' -e 's/\t.*//'))
}
complete -o default -F _kubectl_nodewright kubectl-nodewright
"""
_ZSH: Final = (
    r"""#compdef kubectl-nodewright
_kubectl_nodewright() {
    local -a found
    found=(${(f)"$(kubectl_complete-nodewright "${words[@]:1:$((CURRENT - 1))}" 2>/dev/null | """
    r"""sed -e '$d' -e 's/:/\\:/g' -e 's/\t/:/')"})
    _describe 'kubectl nodewright' found
}
compdef _kubectl_nodewright kubectl-nodewright
"""
)
_FISH: Final = r"""complete -c kubectl-nodewright -f -a \
    '(kubectl_complete-nodewright (commandline -opc)[2..-1] (commandline -ct) 2>/dev/null | sed "\$d")'
"""
SCRIPTS: Final = {"bash": _BASH, "zsh": _ZSH, "fish": _FISH}


def print_script(shell: str) -> int:
    """Print the shell's completion script, which calls `kubectl_complete-nodewright`. Return the exit code."""
    if shell not in SCRIPTS:
        sys.stderr.write(f"error: no completion for {shell}; the supported shells are {', '.join(SCRIPTS)}\n")
        return 2
    sys.stdout.write(SCRIPTS[shell])
    return 0


def completion(
    shell: Annotated[str, typer.Argument(metavar="SHELL", help="bash, zsh or fish.")],
) -> None:
    """Print a shell completion script for kubectl-nodewright.

    To complete `kubectl nodewright`, set up kubectl's own completion instead.

    Example: source <(kubectl nodewright completion bash)
    """
    raise typer.Exit(print_script(shell))


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(cls=OfflineCommand)(completion)
