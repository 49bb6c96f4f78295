"""The conditions `UninstallInProgress` and `UninstallFailed` of a NodeWright (ROL-23b)."""

from collections.abc import Iterable, Sequence

from nodewright.engine.node.progress import Progress
from nodewright.engine.status.conditions import Wanted, first_names
from nodewright.engine.status.pass_result import PassResult


def uninstall_conditions(result: PassResult) -> Iterable[Wanted]:
    """Yield `UninstallInProgress` and `UninstallFailed`, if they apply.

    `UninstallInProgress` covers nodes that wait for their batch and nodes where the uninstall failed. A script that
    waits for it to become False must not continue while a host still has the package.
    """
    requested = result.scope.uninstalls
    pending = [
        (entry.name, node)
        for node, outcome in result.outcomes.items()
        for entry in outcome.entries.values()
        if entry.name in requested or entry.stage.is_uninstall
    ]
    if not pending:
        return
    yield Wanted("UninstallInProgress", f"uninstalling {_described(pending)}")
    failed = [
        (package.name, node)
        for node, facts in result.facts.items()
        for package in facts.packages
        if package.progress is Progress.FAILED and package.stage is not None and package.stage.is_uninstall
    ]
    if failed:
        remedy = f"`kubectl nodewright explain {result.cr.name}` shows the cause and how to retry"
        yield Wanted("UninstallFailed", f"failed to uninstall {_described(failed)}; {remedy}")


def _described(pairs: Sequence[tuple[str, str]]) -> str:
    packages, nodes = (sorted(set(names)) for names in zip(*pairs, strict=True))
    return f"{first_names(packages, 'package')} from {first_names(nodes, 'node')}"
