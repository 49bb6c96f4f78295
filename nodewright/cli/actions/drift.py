"""`drift [NAME]`: lists the results that the operator has stored on the Nodes, and can ask for new ones (INS-5)."""

import asyncio
import secrets
import time
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

import msgspec

from nodewright.api import keys
from nodewright.api.status import Status
from nodewright.cli.cluster.found import Known, OnNode, is_ignored, known
from nodewright.cli.cluster.in_force import Gap
from nodewright.cli.cluster.revisions import in_effect, shown_in_effect
from nodewright.cli.cluster.session import Session
from nodewright.cli.cluster.view import look, operator_settings
from nodewright.cli.explain.policies import read_policies
from nodewright.cli.failure import CommandFailed
from nodewright.cli.flags import DryRun
from nodewright.cli.output.printer import Column, Table, age
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.install_lane import is_complete
from nodewright.engine.node.unresponsive import is_ready
from nodewright.engine.rollout.predecessors import is_deleting, is_held
from nodewright.model.inspection import DEADLINE_SECONDS, Change, Finding, Result, parse
from nodewright.model.neighbours import Neighbours
from nodewright.model.objects import Node
from nodewright.model.snapshot import CR
from nodewright.model.times import rfc3339
from nodewright.operator.caches import api_resources as resources
from nodewright.operator.writes.node_patch import map_operations
from nodewright.words import counted, shortened

_COLUMNS: Final = tuple(map(Column, ("NAME", "NODE", "PACKAGE", "RESULT", "AGE", "ITEMS")))
_PATIENCE: Final = DEADLINE_SECONDS + 30
"""`--now` gives up after this many seconds without a new result."""
_DOWNLOAD_SECONDS: Final = 900
_NODES_PER_SECOND: Final = 500
_FAILED: Final = "failed"
_REPAIRING: Final = "repairing"


class _Row(NamedTuple):
    cr: str
    node: str
    package: str
    finding: Finding
    result: str


async def show(session: Session, name: str | None, *, now: bool) -> int:
    """Print the results. Return 1 if a node has drifted."""
    stored = await session.nodewrights() if name is None else [await session.nodewright(name)]
    crs = list(filter(_watched, [await shown_in_effect(session, known(each)) for each in stored]))
    if now and name is not None and not crs:
        raise CommandFailed(f'NodeWright "{name}" has no package with driftDetection; add it, or use diff --hosts')
    for cr in crs if now else ():
        await _inspect(session, cr, is_named=name is not None)
    nodes = await session.nodes() if crs else []
    rows = [row for cr in crs for node in nodes if cr.selects(node) for row in _rows(cr, node)]
    waits = {cr: await _waits(session, cr) for cr in sorted({row.cr for row in rows if row.result == Result.DIFFERS})}
    table = Table(_COLUMNS)
    for row in rows:
        _add(table, row, waits.get(row.cr, {}).get(row.node, "") if row.finding.repairable else "")
    session.printer.table(table, empty="No node has a package with driftDetection.")
    is_unrepaired = any(row.result == _FAILED and row.finding.verify and row.finding.repairs for row in rows)
    return int(is_unrepaired or any(row.result in (Result.DIFFERS, _REPAIRING) for row in rows))


def _watched(cr: Known) -> list[str]:
    return [name for name, each in cr.spec.packages.items() if each.drift_detection and not each.uninstall.apply]


def _rows(cr: Known, node: Node) -> Iterator[_Row]:
    on = OnNode(node, cr.name, cr.spec)
    entries = {entry.key: entry for entry in on.entries}
    for name in _watched(cr):
        package, finding = cr.spec.packages[name], on.findings.get(name, Finding(""))
        entry = entries.get(f"{name}|{package.version}")
        if is_ignored(node):
            result = "ignored"
        elif finding.report is not None and entry is not None and is_complete(entry, package):
            result = finding.report.result.value
        elif on.gaps[name] in (Gap.FAILED, Gap.REVERTED):
            result = _FAILED
        else:
            result = _REPAIRING if finding.verify and finding.repairs else "pending"
        yield _Row(cr.name, node.name, name, Finding("") if result in ("ignored", "pending") else finding, result)


def _add(table: Table, row: _Row, wait: str) -> None:
    finding, report = row.finding, row.finding.report
    texts = [_described(each, finding) for each in finding.changes] if report else list(finding.verify)
    texts += [f"and {report.more} more"] if report and report.more else []
    texts += filter(None, [report.message if report else "", wait and f"repair: {wait}"])
    warnings = list(report.warnings) if report else []
    texts += [f"warning: {each}" for each in warnings]
    item: dict[str, Any] = {
        "nodewright": row.cr,
        "node": row.node,
        "package": row.package,
        "result": row.result,
        "time": rfc3339(finding.time) if finding.time else None,
        "items": msgspec.to_builtins(list(finding.changes)),
        "moreItems": report.more if report else 0,
        "repairFailed": list(finding.failed),
        "message": wait or (report.message if report else ""),
        **({"warnings": warnings} if warnings else {}),
    }
    since = age(time.time() - finding.time) if finding.time else ""
    table.add((row.cr, row.node, row.package, row.result, since, "; ".join(texts)), item, f"node/{row.node}")


def _described(change: Change, finding: Finding) -> str:
    if change.source:
        return f"{change} (its source has changed; rerun the package to apply that)"
    return f"{change} (RepairFailed)" if change.item in finding.failed else str(change)


async def _waits(session: Session, name: str) -> Mapping[str, str]:
    """Return why the repair of each node has not begun."""
    sight = await look(session, name)
    outcomes = {} if (cr := sight.cr(name)) is None else dict(sight.plan(cr).outcomes)
    return {node: each.reason.text for node, each in outcomes.items() if each.reason and each.status is Status.COMPLETE}


async def _inspect(session: Session, found: Known, *, is_named: bool) -> None:
    """Ask the operator to inspect the NodeWright's complete nodes, and wait for the results."""
    cr, request = CR(found.object.metadata, found.spec), secrets.token_hex(4)
    if is_held(cr) or is_deleting(cr):
        problem = f'NodeWright "{cr.name}" is paused, disabled or being deleted, so it inspects no node'
        if is_named:
            raise CommandFailed(f"{problem}; resume or enable it, or omit --now to see the last results")
        session.printer.note(problem)
    elif session.flags.dry_run is not DryRun.NONE:
        session.printer.note(f"{cr.name}: its nodes would be inspected (dry run)")
    else:
        operations = map_operations("/metadata/annotations", cr.meta.annotations, {keys.INSPECT_NOW: request})
        await session.patch(resources.NODEWRIGHT, cr.name, list(operations))
        settings = await operator_settings(session, await session.namespace())
        neighbours = Neighbours.of(each.policy for each in await read_policies(session))
        await _await_results(session, Scope.of(cr, found.spec, settings, neighbours))


async def _await_results(session: Session, scope: Scope) -> None:
    left: set[str] | None = None
    downloads = any(each.recurs("osUpdates") for each in scope.spec.packages.values())
    patience = _PATIENCE + _DOWNLOAD_SECONDS * downloads
    deadline = time.monotonic() + patience
    while True:
        cr, nodes = (
            await in_effect(session, known(await session.nodewright(scope.name))),
            await session.nodes(),
        )  # another user may ask again
        waiting = {node.name for node in nodes if (left is None or node.name in left) and _is_awaited(cr, scope, node)}
        if not waiting:
            return
        if waiting != left:
            session.printer.note(f"{cr.name}: inspecting, {counted(len(waiting), 'node')} left")
            left, deadline = waiting, time.monotonic() + patience
        if time.monotonic() > deadline:
            names = shortened(sorted(waiting), 5)
            raise CommandFailed(f'{cr.name}: no result from {names}; run "kubectl nodewright check"')
        await asyncio.sleep(1 + len(nodes) / _NODES_PER_SECOND)


def _is_awaited(cr: Known, scope: Scope, node: Node) -> bool:
    if not cr.selects(node) or OnNode(node, cr.name, cr.spec).status != Status.COMPLETE:
        return False
    if is_ignored(node) or not is_ready(node) or any(scope.untolerated(node.spec.taints)):
        return False
    if scope.neighbours.has_notice(node) or scope.neighbours.holds(node):
        return False
    findings = parse(node.metadata.annotations.get(scope.keys.inspect))
    request = cr.object.metadata.annotations.get(keys.INSPECT_NOW)
    return any(name not in findings or findings[name].request != request for name in _watched(cr))
