"""Finds the NodeWright that a command applies to when `--nodewright` is omitted (CLI-17)."""

from collections.abc import Awaitable, Callable, Sequence

from nodewright.cli.cluster.found import OnNode, chosen, known, touched_by
from nodewright.cli.cluster.session import Session, run
from nodewright.cli.failure import CommandFailed, WrongUsage
from nodewright.cli.flags import Flags
from nodewright.words import shortened

_NAMES_SHOWN = 10


def run_on_nodewright(
    flags: Flags,
    action: Callable[[Session, str], Awaitable[int | None]],
    name: str | None,
    *,
    package: str | None = None,
    nodes: Sequence[str] = (),
) -> None:
    """Run a command on one NodeWright.

    If the user named no NodeWright, use the only one that matches the command's package and node arguments.
    """

    async def resolved(session: Session) -> int | None:
        return await action(session, await _only_match(session, package, nodes) if name is None else name)

    run(flags, resolved)


async def _only_match(session: Session, package: str | None, wanted: Sequence[str]) -> str:
    crs = [known(cr) for cr in await session.nodewrights()]
    if not crs:
        raise CommandFailed('the cluster has no NodeWright; run "nodewright init" to print an example')
    condition = ""
    nodes = await session.nodes() if wanted or package is not None else []
    if wanted:
        nodes = chosen(nodes, wanted)
        crs = [cr for cr in crs if any(cr.selects(node) or cr.name in touched_by(node) for node in nodes)]
        condition = f" for {shortened([node.name for node in nodes], 3)}"
    if package is not None:
        crs = [cr for cr in crs if package in cr.spec.packages] or [
            cr
            for cr in crs
            if any(entry.name == package for node in nodes for entry in OnNode(node, cr.name, None).entries)
        ]
        condition = f' with package "{package}"{condition}'
    if not crs:
        raise CommandFailed(f'there is no NodeWright{condition}; list them with "kubectl get nodewrights"')
    if len(crs) > 1:
        names = shortened([cr.name for cr in crs], _NAMES_SHOWN)
        raise WrongUsage(f"there are {len(crs)} NodeWrights{condition} ({names}); choose one with --nodewright")
    session.printer.note(f"Using NodeWright {crs[0].name}.")
    return crs[0].name
