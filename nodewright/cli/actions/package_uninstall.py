"""`package uninstall`: sets `uninstall.apply`, so that the operator removes the package from all nodes (CLI-18)."""

import msgspec

from nodewright.api.defaults import escaped
from nodewright.cli.actions.lifecycle import reject_if_mirrored
from nodewright.cli.cluster import changes
from nodewright.cli.cluster.found import Known, OnNode, known
from nodewright.cli.cluster.session import Session
from nodewright.cli.failure import CommandFailed
from nodewright.model.node_state import State
from nodewright.model.objects import NodeWrightObject
from nodewright.operator.caches import api_resources as resources
from nodewright.words import counted


async def uninstall(session: Session, package: str, name: str, *, yes: bool) -> int:
    """Show what the uninstall affects, ask for confirmation, and set `uninstall.apply`. Return the exit code."""
    cr = known(await session.nodewright(name))
    _check(cr, package)
    if cr.spec.packages[package].uninstall.apply:
        session.printer.note(f"Package {package} of NodeWright {name} already has uninstall.apply: true.")
        return await changes.carry_out(session, (), question=None, yes=yes)
    await reject_if_mirrored(session, cr.object)
    path = f"/spec/packages/{escaped(package)}"

    def patch(raw: bytes) -> changes.Patch:
        live = known(msgspec.json.decode(raw, type=NodeWrightObject))
        _check(live, package)
        if live.spec.packages[package].uninstall.apply:
            return []
        return [
            {"op": "test", "path": "/metadata/uid", "value": cr.object.metadata.uid},
            {"op": "test", "path": f"{path}/version", "value": cr.spec.packages[package].version},
            {"op": "test", "path": f"{path}/uninstall/enabled", "value": True},
            {"op": "add", "path": f"{path}/uninstall/apply", "value": True},
        ]

    change = changes.Change(
        resources.NODEWRIGHT,
        name,
        msgspec.json.encode(cr.object),
        patch,
        f"set to uninstall {package}",
        await _effects(session, cr, package),
        left="set uninstall.apply: true in your manifest too, or your next apply may reinstall the package",
    )
    return await changes.carry_out(session, [change], question=f"Uninstall {package} of NodeWright {name}?", yes=yes)


def _check(cr: Known, package: str) -> None:
    spec = cr.spec.packages.get(package)
    if spec is None:
        packages = ", ".join(sorted(cr.spec.packages)) or "none"
        raise CommandFailed(f'NodeWright "{cr.name}" has no package "{package}": it has {packages}')
    if not spec.uninstall.enabled:
        raise CommandFailed(
            f'package "{package}" of NodeWright "{cr.name}" cannot be uninstalled; if its image has uninstall steps, '
            f"set spec.packages[{package}].uninstall.enabled: true and try again"
        )


async def _effects(session: Session, cr: Known, package: str) -> tuple[str, ...]:
    spec = cr.spec.packages[package]
    selected = (OnNode(node, cr.name, cr.spec) for node in await session.nodes() if cr.selects(node))
    holders = sum(any(e.name == package and e.state is not State.UNKNOWN for e in on.entries) for on in selected)
    effects = [f"uninstalls {package} {spec.version} from {counted(holders, 'node')}"]
    if spec.interrupt is not None:
        effects.append(f"each of these nodes is drained and gets the package's {spec.interrupt.type.value} interrupt")
    dependents = [name for name, other in cr.spec.packages.items() if package in other.depends_on]
    if dependents:
        effects.append(f"packages that depend on {package} cannot run until it is reinstalled: {', '.join(dependents)}")
    return tuple(effects)
