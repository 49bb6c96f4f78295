"""`diff -f FILE --hosts`: chooses nodes, inspects them and shows what host packages would change there (INS-3)."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain, zip_longest
from typing import Any, Final

import msgspec

from nodewright.agent.report import Options
from nodewright.cli.cluster.found import chosen, is_ignored
from nodewright.cli.cluster.session import Session
from nodewright.cli.cluster.view import Sight, operator_settings
from nodewright.cli.failure import WrongUsage
from nodewright.cli.flags import DryRun, Output
from nodewright.cli.output.printer import Printer
from nodewright.cli.preview.agent_image import agent_image_in_use
from nodewright.cli.preview.documents import admitted, documents_to_apply
from nodewright.cli.preview.host_jobs import Inspector
from nodewright.cli.preview.local_stores import imagine
from nodewright.engine.inspections.jobs import is_being_changed
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.unresponsive import is_ready
from nodewright.model.inspection import Report
from nodewright.model.objects import Node, ObjectMeta
from nodewright.model.snapshot import UNKNOWN_AGENT_IMAGE, Snapshot
from nodewright.operator.caches import api_resources as resources
from nodewright.words import counted, printable, shortened

SAMPLE: Final = 20
_SHOWN: Final = 6
_INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"


@dataclass(frozen=True, slots=True)
class Choice:
    """The flags of `diff --hosts`."""

    everywhere: bool = False
    nodes: tuple[str, ...] = ()
    show_content: bool = False
    run_checks: bool = False
    agent_image: str = ""


@dataclass(slots=True)
class _Preview:
    scope: Scope
    selected: int
    skipped: Mapping[str, str]
    groups: dict[tuple[str, Report], list[str]] = field(default_factory=dict)
    """The nodes for each package and result."""

    @property
    def image_packages(self) -> list[str]:
        return [name for name, package in self.scope.spec.packages.items() if package.host is None]

    def to_fields(self) -> dict[str, Any]:
        results = [
            {"package": package, "nodes": nodes, **msgspec.json.decode(msgspec.json.encode(report))}
            for (package, report), nodes in self.groups.items()
        ]
        return {
            "nodewright": self.scope.name,
            "selectedNodes": self.selected,
            "results": results,
            "skippedNodes": self.skipped,
            "notInspected": self.image_packages,
        }


class _System(msgspec.Struct, frozen=True, rename="camel"):
    os_image: str = ""
    kernel_version: str = ""


class _Status(msgspec.Struct, frozen=True, rename="camel"):
    node_info: _System = _System()


class _Machine(msgspec.Struct, frozen=True):
    metadata: ObjectMeta
    status: _Status = _Status()


async def show(session: Session, files: Sequence[str], choice: Choice) -> int:
    """Print the preview. Like `diff`, it returns 1 only if admission would reject a file."""
    if session.flags.dry_run is not DryRun.NONE:
        raise WrongUsage("--hosts changes no host, but has to create Jobs; remove --dry-run")
    documents = await documents_to_apply(session, files)
    met = None if documents is None else await admitted(session, documents)
    if met is None:
        return 1
    previews = []
    for document, sight in met:
        imagine(sight, document)
        previews.append(await _preview(session, sight, document.name, choice))
    if session.flags.output in (Output.JSON, Output.YAML):
        session.printer.document([each.to_fields() for each in previews])
    elif session.flags.output is Output.NAME:
        groups = (group for each in previews for group in each.groups.items())
        session.printer.names(node for (_, report), nodes in groups if report.changes for node in nodes)
    else:
        for each in previews:
            _print(session.printer, each, run_checks=choice.run_checks)
    return 0


def sample(kinds: Mapping[str, tuple[object, ...]]) -> list[str]:
    """Choose `SAMPLE` nodes. Each value of each trait comes first, then each combination, then more of each."""
    groups = defaultdict[tuple[object, ...], list[str]](list)
    for name in sorted(kinds):
        groups[kinds[name]].append(name)
    seen, ordered = set[tuple[int, object]](), list[list[str]]()
    while groups and len(ordered) < SAMPLE:
        kind = max(groups, key=lambda each: [trait not in seen for trait in enumerate(each)])
        seen.update(enumerate(kind))
        ordered.append(groups.pop(kind))
    return sorted([name for name in chain(*zip_longest(*ordered)) if name][:SAMPLE])


async def _preview(session: Session, sight: Sight, name: str, choice: Choice) -> _Preview:
    cr, settings = sight.cr(name), await operator_settings(session, sight.stores.namespace)
    assert cr is not None
    assert cr.spec is not None, "admission accepts it"
    scope, snapshot = Scope.of(cr, cr.spec, settings), sight.snapshot(cr)
    nodes = sorted(snapshot.nodes, key=lambda each: each.name)
    selected = [node for node in nodes if cr.spec.node_selector_matcher(node.metadata.labels)]
    nodes = chosen(nodes, choice.nodes) if choice.nodes else selected
    found = _Preview(scope, len(selected), {n.name: why for n in nodes if (why := _skipped(scope, snapshot, n))})
    nodes = [node for node in nodes if node.name not in found.skipped]
    packages = [package for package in cr.spec.packages.values() if package.host is not None]
    if not packages or not nodes:
        return found
    if len(nodes) > SAMPLE and not (choice.everywhere or choice.nodes):
        nodes = await _sampled(session, nodes)
    image = choice.agent_image or settings.agent_image
    if image == UNKNOWN_AGENT_IMAGE and not all(package.agent_image_override for package in packages):
        image = await agent_image_in_use(session)
    options = Options(run_checks=choice.run_checks, show_content=choice.show_content)
    inspector = Inspector(session, snapshot, replace(scope, settings=replace(settings, agent_image=image)), options)
    reports = await inspector.inspect(nodes)
    for package in (each for each in scope.order if each not in found.image_packages):
        for node in nodes:
            found.groups.setdefault((package, reports[node.name][package]), []).append(node.name)
    return found


def _skipped(scope: Scope, snapshot: Snapshot, node: Node) -> str:
    reasons = {
        "not selected": not scope.spec.node_selector_matcher(node.metadata.labels),
        "ignored": is_ignored(node),
        "not Ready": not is_ready(node),
        "a taint is not tolerated": any(scope.untolerated(node.spec.taints)),
        "being changed": is_being_changed(node, snapshot),
    }
    return next((why for why, applies in reasons.items() if applies), "")


async def _sampled(session: Session, nodes: Sequence[Node]) -> list[Node]:
    systems = {each.metadata.name: each.status.node_info for each in await session.list(resources.NODE, _Machine)}
    kinds = {
        node.name: (system.os_image, system.kernel_version, node.metadata.labels.get(_INSTANCE_TYPE))
        for node in nodes
        if (system := systems.get(node.name)) is not None
    }
    names = sample(kinds)
    return [node for node in nodes if node.name in names]


def _print(printer: Printer, found: _Preview, *, run_checks: bool) -> None:
    most = None if printer.flags.output is Output.WIDE else _SHOWN
    inspected = len(set(chain(*found.groups.values())))
    more = "; use --all for every node" if 0 < inspected < found.selected - len(found.skipped) else ""
    more = more if found.selected else "; no node matches spec.nodeSelectors"
    printer.line(f"{found.scope.name}: inspected {inspected} of {counted(found.selected, 'node')}{more}")
    for (package, report), nodes in found.groups.items():
        printer.line(f"  {package} on {counted(len(nodes), 'node')} ({shortened(nodes, most)}): {report.result}")
        interrupts = found.scope.spec.packages[package].interrupt is not None
        for change in report.changes:
            needs = " (needs the interrupt)" if change.interrupt and interrupts else ""
            printer.line(printable(f"    {change}{needs}", one_line=True))
            for line in change.diff.splitlines():
                printer.line(f"      {line}")
        if report.more:
            printer.line(f"    and {report.more} more")
        if report.message:
            host = found.scope.spec.packages[package].host
            has_checks = host is not None and any(script.check for script in host.scripts)
            hint = "; add --run-checks" if has_checks and not run_checks else ""
            printer.line(printable(f"    {report.message}{hint}", one_line=True))
        for warning in report.warnings:
            printer.line(printable(f"    warning: {warning}", one_line=True))
    for package in found.image_packages:
        printer.line(f"  {package}: not inspected, because it is an image package")
    for why in sorted(set(found.skipped.values())):
        printer.line(f"  skipped {shortened([name for name, its in found.skipped.items() if its == why], most)}: {why}")
