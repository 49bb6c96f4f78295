"""`plan -f FILE`: shows what applying a manifest would do, using the operator's engine and writing nothing (CLI-11).

The engine plans a reconcile with the manifest in place. The nodes that it selects are assumed to succeed, and it plans
again. This gives the same batches that the operator would form.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

import msgspec

from nodewright.api import keys
from nodewright.api.deployment_policy import DeploymentPolicy, parse_policy, parse_policy_spec
from nodewright.api.hooks import Hook, not_called
from nodewright.api.maintenance_validation import maintenance_warnings
from nodewright.api.nodewright import NodeWrightSpec, parse_nodewright
from nodewright.api.warnings import warn_batch_sizes, warn_policy
from nodewright.api.workloads import Pacing
from nodewright.cli.cluster.session import Session
from nodewright.cli.cluster.view import Sight, look
from nodewright.cli.failure import CommandFailed
from nodewright.cli.flags import Output
from nodewright.cli.output.printer import Column, Printer, Table
from nodewright.cli.preview import health
from nodewright.cli.preview.package_steps import Step, steps_of
from nodewright.cli.preview.verdict import is_admitted, tell_warning
from nodewright.engine.node.owed import merged
from nodewright.engine.node.package_order import package_order
from nodewright.manifests.reader import Document, ManifestError, documents_in, faults_of, files_of, read_text
from nodewright.model import node_state, pick
from nodewright.model.maintenance import read_maintenance
from nodewright.model.node_state import Entry, Stage, State
from nodewright.model.outcome import NodeOutcome
from nodewright.model.pick import Pick
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import CR
from nodewright.model.times import rfc3339
from nodewright.operator.caches.informers import BY_CR_AND_NODE
from nodewright.words import counted, shortened

MOST_PASSES: Final = 1000
"""The limit on reconciles. A rollout with more than about half as many batches is shown only in part."""
MOST_LOOKS: Final = 500_000
"""The limit on reconciles times nodes, which takes about half a minute."""
SHOWN: Final = 6
_LATER: Final = 10**15
"""The base of the resource versions of hypothetical objects, above any real one."""
_IN_TURN: Final = (Code.BATCH_FULL, Code.EVALUATION)
_STORES: Final = {
    keys.NODEWRIGHT_KIND: "nodewrights",
    keys.DEPLOYMENT_POLICY_KIND: "policies",
    keys.MAINTENANCE_POLICY_KIND: "maintenance",
}
_BATCHES: Final = (Column("COMPARTMENT"), Column("BATCH"), Column("NODES"), Column("NAMES"))


@dataclass(slots=True)
class Foreseen:
    """A planned rollout. `batches` maps compartment and batch to nodes, and `held` a node to its reason."""

    name: str
    change: str
    packages: list[dict[str, Any]]
    interrupts: list[dict[str, Any]]
    config: dict[str, list[str]]
    already: int = 0
    batches: dict[tuple[str, int], list[str]] = field(default_factory=dict)
    held: dict[str, str] = field(default_factory=dict)
    later: int = 0
    """Nodes in batches that were not planned."""
    waits: dict[str, Reason] = field(default_factory=dict)
    """The nodes that wait for a window or the end of a freeze before their batch, with the first reason."""
    health: str = ""
    approvals: list[int] = field(default_factory=list)
    """The batches after which the rollout would wait for an approval."""
    hooks: Sequence[Hook] = ()
    pacing: Pacing = Pacing.BATCHES
    pre_pulls: bool = False

    def to_fields(self) -> dict[str, Any]:
        """Return the fields for JSON and YAML output."""
        batches = [{"compartment": c, "batch": b, "nodes": nodes} for (c, b), nodes in self.batches.items()]
        worked_on = sum(len(nodes) for nodes in self.batches.values())
        openings = [reason.until for reason in self.waits.values() if reason.until is not None]
        return {
            "nodewright": self.name,
            "change": self.change,
            "packages": self.packages,
            "interrupts": self.interrupts,
            "configChanges": self.config,
            "completeAlready": self.already,
            "nodes": worked_on,
            "cordonedNodes": worked_on if self.interrupts else 0,
            "batches": batches,
            "held": self.held,
            "approvals": self.approvals,
            "hooks": [{"name": each.name, "when": each.when, "endpoint": each.endpoint} for each in self.hooks],
            "pacing": self.pacing.value,
            "prePullImages": self.pre_pulls,
            "nextOpening": rfc3339(min(openings)) if openings else None,
            "whole": not self.later,
        }


async def show(session: Session, files: Sequence[str]) -> int:
    """Print what applying the files would do. Returns 1 if admission would reject one."""
    documents = accepted_documents(session.printer, files)
    found = None if documents is None else await foresee_all(session, documents)
    if found is None:
        return 1
    print_foreseen(session.printer, found)
    return 0


def accepted_documents(printer: Printer, files: Sequence[str]) -> list[Document] | None:
    """Read the files' documents. If admission would reject any of them, print why and return None.

    Raises:
        CommandFailed: a file cannot be read, an object occurs twice, or there is no NodeWright.
    """
    try:
        documents = [document for file in files_of(files) for document in documents_in(*read_text(file))]
    except ManifestError as error:
        raise CommandFailed(str(error)) from None
    refused = False
    seen: set[tuple[str, str]] = set()
    for document in documents:
        faults = faults_of(document)
        for fault in faults or ():
            printer.error(document.told(fault.path, f"admission would reject it: {fault}"))
            refused = True
        if faults is not None and (document.kind, document.name) in seen:
            raise CommandFailed(document.told("metadata.name", "the object is defined twice; remove one definition"))
        seen.add((document.kind, document.name))
    if refused:
        return None
    if not any(document.kind == keys.NODEWRIGHT_KIND for document in documents):
        raise CommandFailed(f"there is no NodeWright in {', '.join(files)}")
    return documents


async def admitted(session: Session, documents: Sequence[Document]) -> list[tuple[Document, Sight]] | None:
    """Pair each NodeWright in the documents with the current cluster, to which the other documents are applied.

    If admission would reject one of them on this cluster, print why and return None.
    """
    found: list[tuple[Document, Sight]] = []
    refused = False
    ours = [document for document in documents if document.kind in _STORES]
    for document in ours:
        if document.kind == keys.MAINTENANCE_POLICY_KIND:
            continue
        if document.kind == keys.DEPLOYMENT_POLICY_KIND:
            policy = parse_policy(document.fields)
            for warning in warn_policy(policy.spec) if isinstance(policy, DeploymentPolicy) else ():
                tell_warning(session, document, str(warning))
            continue
        parsed = parse_nodewright(document.fields)
        sight = await look(session, document.name, None if isinstance(parsed, list) else parsed.spec)
        there = sight.cr(document.name)
        if there is not None and there.meta.deletion_timestamp is not None:
            session.printer.note(
                f"NodeWright {document.name} is being deleted, so the manifest would have no effect; "
                "this preview ignores the deletion"
            )
        for other in ours:
            if other is not document:
                imagine(sight, other)
        refused |= not await is_admitted(session, sight, document)
        _warn_of_stored_policy(session, sight, document, ours)
        if not found:
            _warn_of_maintenance(session, sight, ours)
        found.append((document, sight))
    return None if refused else found


def _warn_of_maintenance(session: Session, sight: Sight, given: Sequence[Document]) -> None:
    """Report what admission would warn about in the given MaintenancePolicies (BUD-15)."""
    for document in (each for each in given if each.kind == keys.MAINTENANCE_POLICY_KIND):
        spec = read_maintenance(document.name, document.fields.get("spec")).spec
        labels = (node.metadata.labels for node in sight.stores.nodes.values())
        for warning in () if spec is None else maintenance_warnings(spec, labels):
            tell_warning(session, document, str(warning))


def _warn_of_stored_policy(session: Session, sight: Sight, document: Document, given: Sequence[Document]) -> None:
    """Warn when the NodeWright names a policy of the cluster whose batches can be larger than its budget (SAF-4)."""
    parsed = parse_nodewright(document.fields)
    name = None if isinstance(parsed, list) else parsed.spec.deployment_policy
    if not name or any(each.kind == keys.DEPLOYMENT_POLICY_KIND and each.name == name for each in given):
        return
    stored = sight.stores.policies.get(name)
    spec = parse_policy_spec(stored.spec) if stored is not None else []
    for warning in () if isinstance(spec, list) else warn_batch_sizes(spec):
        session.printer.note(document.told("spec.deploymentPolicy", f"warning: DeploymentPolicy {name}: {warning}"))


async def foresee_all(session: Session, documents: Sequence[Document]) -> list[Foreseen] | None:
    """Plan the rollout of each NodeWright on the current cluster; None if admission would reject one."""
    met = await admitted(session, documents)
    return None if met is None else [foresee(sight, document) for document, sight in met]


def print_foreseen(printer: Printer, found: Sequence[Foreseen]) -> None:
    """Print the planned rollouts in the requested output format."""
    if printer.flags.output in (Output.JSON, Output.YAML):
        printer.document([each.to_fields() for each in found])
        return
    for each in found:
        _show(printer, each)


def foresee(sight: Sight, document: Document) -> Foreseen:
    """Plan the whole rollout of the document's NodeWright. This modifies the stores in `sight`."""
    before = sight.cr(document.name)
    sight.hooks_allow = True
    imagine(sight, document)
    cr = sight.cr(document.name)
    assert cr is not None
    if cr.spec is None:
        raise CommandFailed(f"{document.name}: " + "; ".join(str(fault) for fault in cr.faults))
    change = "new" if before is None else "unchanged" if before.spec == cr.spec else "changed"
    steps = steps_of(cr.name, cr.spec, sight.plan(cr).outcomes)
    found = Foreseen(
        document.name, change, _packages(cr.spec, steps), _interrupts(cr.spec, steps), _config(before, cr.spec)
    )
    found.health = health.described(cr.spec.health)
    found.hooks = cr.spec.hooks
    found.pacing, found.pre_pulls = cr.spec.pacing, cr.spec.pre_pull_images
    if found.pre_pulls:  # assume that every pull succeeds; the batches are then those without pulls
        spec = {**document.fields["spec"], "prePullImages": False}
        imagine(sight, replace(document, fields={**document.fields, "spec": spec}))
    outcomes: Mapping[str, NodeOutcome] = {}
    unplanned: tuple[Code, ...] = ()
    for number in range(min(MOST_PASSES, MOST_LOOKS // max(1, len(sight.stores.nodes.values())) + 2)):
        cr = sight.cr(document.name)
        assert cr is not None
        plan = sight.plan(cr)
        outcomes = plan.outcomes
        status = plan.status.build() if plan.status is not None else {}
        before_it = cr.published.get("rollout")
        if before_it is not None and status.get("rollout", before_it) != before_it:
            # ROL-15: nodes in progress join the new rollout only once status shows it.
            _publish(sight, cr, status, number)
            continue
        picked = {n: p for n, o in outcomes.items() if (p := o.plan.pick) is not None and not p.over and not _waits(o)}
        for name, its in sorted(picked.items()):
            found.batches.setdefault((its.compartment, its.batch), []).append(name)
            _complete(sight, cr, name, its, number, health.passed(cr, plan))
        moves = _publish(sight, cr, status, number) or bool(picked)
        moves = moves or health.approve(sight, cr, plan, found.approvals)
        if not (moves or _land(sight, cr, outcomes, found, number) or _reach_opening(sight, outcomes, found)):
            break
    else:
        unplanned = _IN_TURN
    planned = {name for nodes in found.batches.values() for name in nodes}
    for name, outcome in sorted(outcomes.items()):
        if name in planned:
            continue
        if outcome.status.value == "complete":
            found.already += 1
        elif (reason := outcome.reason) is not None and reason.code in unplanned:
            found.later += 1
        else:
            found.held[name] = f"{reason.code.value}: {reason.text}" if reason is not None else outcome.status.value
    return found


def _reach_opening(sight: Sight, outcomes: Mapping[str, NodeOutcome], found: Foreseen) -> bool:
    """Move the clock to the next opening that a node waits for (WIN-11); return False if there is none."""
    waits = {name: why for name, each in sorted(outcomes.items()) if (why := each.reason) and why.until is not None}
    if all(name in found.waits and found.waits[name].until != why.until for name, why in waits.items()):
        return False  # also if these nodes have had an opening and did not start in it
    found.waits = waits | found.waits
    sight.now = min(why.until or sight.now for why in waits.values())
    return True


def _waits(outcome: NodeOutcome) -> bool:
    """Whether a node in the batch is blocked by something that the operator cannot resolve."""
    if outcome.reason is not None and outcome.reason.code in (Code.NODES_BUSY, Code.OUTSIDE_WINDOW, Code.FROZEN):
        return True
    return outcome.status.value in ("blocked", "erroring", "paused", "disabled")


def imagine(sight: Sight, document: Document) -> None:
    """Apply the document to the local stores."""
    store: Any = getattr(sight.stores, _STORES[document.kind])
    held = store.get(document.name)
    metadata = dict(document.fields.get("metadata") or {})
    if held is None:
        metadata |= {"uid": f"planned-{document.name}", "generation": 1}
        status: Any = {}
    else:
        old = held.metadata
        annotations = {**old.annotations, **(metadata.get("annotations") or {})}
        metadata |= {"uid": old.uid, "generation": old.generation + 1, "annotations": annotations}
        status = msgspec.json.decode(held.status) if hasattr(held, "status") else {}
    metadata |= {"resourceVersion": str(_LATER), "finalizers": [keys.FINALIZER]}
    body = {"metadata": metadata, "spec": document.fields.get("spec") or {}, "status": status}
    store.observe(msgspec.json.encode(body))


def _complete(sight: Sight, cr: CR, name: str, its: Pick, number: int, more: Mapping[str, str]) -> None:
    """Mark the node complete in the local stores: finish its packages and its pick, and remove its Jobs and cordon.

    The entries have no `run`, like those of older versions, so their configuration is not compared with what is mounted
    (CON-10).
    """
    _forget_jobs(sight, cr, name)
    node: Any = sight.stores.nodes.get(name)
    assert cr.spec is not None
    entries = {
        f"{package}|{spec.version}": Entry(
            name=package,
            version=spec.version,
            image=spec.image,
            stage=Stage.POST_INTERRUPT if spec.interrupt is not None else Stage.CONFIG,
            state=State.COMPLETE,
            generation=cr.meta.generation,
        )
        for package, spec in cr.spec.packages.items()
        if not (spec.uninstall.enabled and spec.uninstall.apply)
    }
    annotations = {**node.metadata.annotations, **more}
    if annotations.pop(keys.cordon_key(cr.name), None):
        node = msgspec.structs.replace(node, spec=msgspec.structs.replace(node.spec, unschedulable=False))
    annotations[keys.node_state_key(cr.name)] = node_state.dump(entries)
    annotations[keys.pick_key(cr.name)] = pick.dump(pick.completed(its))
    annotations[keys.status_key(cr.name)] = "complete"
    metadata = msgspec.structs.replace(
        node.metadata, annotations=annotations, resource_version=str(_LATER + number + 1)
    )
    sight.stores.nodes.observe(msgspec.json.encode(msgspec.structs.replace(node, metadata=metadata)))


def _land(sight: Sight, cr: CR, outcomes: Mapping[str, NodeOutcome], found: Foreseen, number: int) -> bool:
    """Apply changed configuration locally: update ConfigMaps, drop old Jobs, send nodes back to `config` (CHG-2).

    Nodes that are already planned are skipped, so that each is listed once. Returns whether a ConfigMap changed.
    """
    assert cr.spec is not None
    version = str(_LATER + number + 1)
    changed = False
    for package in found.config:
        name = keys.package_configmap_name(cr=cr.name, package=package, version=cr.spec.packages[package].version)
        held: Any = sight.stores.configmaps.get(f"{sight.stores.namespace}/{name}")
        wanted = cr.spec.packages[package].config_map
        if held is not None and dict(held.data) != wanted:
            metadata = msgspec.structs.replace(held.metadata, resource_version=version)
            sight.stores.configmaps.observe(
                msgspec.json.encode(msgspec.structs.replace(held, metadata=metadata, data=wanted))
            )
            changed = True
    if not changed:
        return False
    planned = {name for nodes in found.batches.values() for name in nodes}
    for name in outcomes.keys() - planned:
        if not any(entry.config_keys for entry in outcomes[name].entries.values()):
            continue
        _forget_jobs(sight, cr, name)
        node: Any = sight.stores.nodes.get(name)
        state = {keys.node_state_key(cr.name): node_state.dump(outcomes[name].entries)}
        metadata = msgspec.structs.replace(
            node.metadata, annotations=node.metadata.annotations | state, resource_version=version
        )
        sight.stores.nodes.observe(msgspec.json.encode(msgspec.structs.replace(node, metadata=metadata)))
    return True


def _forget_jobs(sight: Sight, cr: CR, node: str) -> None:
    for job in sight.stores.jobs.by_index(BY_CR_AND_NODE, f"{cr.name}/{keys.label_value(node)}"):
        sight.stores.jobs.observe_deleted(f"{job.metadata.namespace}/{job.metadata.name}", job.metadata.uid)


def _publish(sight: Sight, cr: CR, status: Mapping[str, Any], number: int) -> bool:
    """Write the status to the local stores. Returns whether a field changed that the engine reads back (LIF-1)."""
    store: Any = sight.stores.nodewrights
    held = store.get(cr.name)
    old = msgspec.json.decode(held.status)
    read = ("rollout", "nodeOrderOffset", "packageList", "compartmentStatuses")
    metadata = msgspec.structs.replace(held.metadata, resource_version=str(_LATER + number + 1))
    raw = msgspec.Raw(msgspec.json.encode(status))
    store.observe(msgspec.json.encode(msgspec.structs.replace(held, metadata=metadata, status=raw)))
    return any(old.get(key) != status.get(key) for key in read)


def _packages(spec: NodeWrightSpec, steps: Mapping[Step, Sequence[str]]) -> list[dict[str, Any]]:
    """Return the packages in dependency order, each with the stages that most nodes would run."""
    found = []
    for name in package_order(spec.packages):
        package = spec.packages[name]
        most = max((step for step in steps if step.package == name), key=lambda step: len(steps[step]), default=None)
        found.append(
            {
                "package": name,
                "version": package.version,
                "stages": list(most.stages) if most is not None else [],
                "interrupt": package.interrupt.type.value if package.interrupt is not None else None,
                "dependsOn": dict(package.depends_on),
            }
        )
    return found


def _interrupts(spec: NodeWrightSpec, steps: Iterable[Step]) -> list[dict[str, Any]]:
    """Return the interrupts that each node would run. Packages that can run together share one (INT-10)."""
    interrupted = {step.package for step in steps if any(stage.endswith("interrupt") for stage in step.stages)}
    levels: dict[str, int] = {}
    groups: dict[int, list[str]] = {}
    for name in package_order(spec.packages):
        package = spec.packages[name]
        before = [
            levels[dependency] + (spec.packages[dependency].interrupt is not None)
            for dependency in package.depends_on
            if dependency in levels
        ]
        levels[name] = max(before, default=0)
        if name in interrupted:
            groups.setdefault(levels[name], []).append(name)
    found = []
    for _, names in sorted(groups.items()):
        _, interrupt = merged((name, own) for name in names if (own := spec.packages[name].interrupt) is not None)
        found.append({"type": interrupt.type.value, "services": list(interrupt.services), "packages": sorted(names)})
    return found


def _config(before: CR | None, spec: NodeWrightSpec) -> dict[str, list[str]]:
    """Return the changed keys of packages that keep their version. They wait until every node is complete (CHG-1)."""
    changed: dict[str, list[str]] = {}
    for name, package in spec.packages.items():
        old = before.spec.packages.get(name) if before is not None and before.spec is not None else None
        if old is not None and old.version == package.version and old.config_map != package.config_map:
            every = {*old.config_map, *package.config_map}
            changed[name] = sorted(k for k in every if old.config_map.get(k) != package.config_map.get(k))
    return changed


def _show(printer: Printer, found: Foreseen) -> None:
    if printer.flags.output is Output.NAME:
        printer.names(node for nodes in found.batches.values() for node in nodes)
        return
    line = printer.line
    worked_on = sum(len(nodes) for nodes in found.batches.values())
    batches = "1 batch" if len(found.batches) == 1 else f"{len(found.batches)} batches"
    line(f"{found.name} ({found.change}): {counted(worked_on, 'node')} in {batches}, {found.already} already complete")
    for package in found.packages:
        after = "".join(f", after {name}" for name in package["dependsOn"])
        line(f"  {package['package']} {package['version']}: {' → '.join(package['stages']) or 'nothing to run'}{after}")
    for interrupt in found.interrupts:
        joined = "of" if interrupt["type"] == "service" else "and restart of"
        services = f" {joined} {', '.join(interrupt['services'])}" if interrupt["services"] else ""
        kind = "service restart" if interrupt["type"] == "service" else interrupt["type"]
        packages = ", ".join(interrupt["packages"])
        line(f"  one {kind}{services} per node for {packages}; the node is cordoned and drained first")
    for name, changed in found.config.items():
        files = ", ".join(changed)
        line(f"  configMap of {name}: the change to {files} is applied after every node has completed the package")
    if found.pacing is Pacing.ROLLING:
        line("  pacing is Rolling: without a strategy, the next node starts as soon as the budget has a free place")
    if found.pre_pulls:
        line("  images are pulled to each node before it starts; this plan assumes that the pulls succeed")
    if found.health:
        line(f"  {found.health}")
    for batch in found.approvals:
        line(f"  waits for approval after batch {batch}: kubectl nodewright approve {found.name}")
    if found.hooks:
        line(f"  {not_called(found.hooks)}")
    table, most = Table(_BATCHES), None if printer.flags.output is Output.WIDE else SHOWN
    for text in dict.fromkeys(reason.text for reason in found.waits.values()):
        line(f"  {shortened([name for name, why in found.waits.items() if why.text == text], most)}: {text}")
    for (compartment, batch), nodes in found.batches.items():
        table.add((compartment, batch, len(nodes), shortened(nodes, most)), {}, f"node/{nodes[0]}")
    if found.batches:
        printer.table(table, empty="")
    for reason in dict.fromkeys(found.held.values()):
        nodes = [name for name, why in found.held.items() if why == reason]
        line(f"  cannot start {shortened(nodes, most)}: {reason}")
    if not (worked_on or found.already or found.held):
        line("  no node matches its nodeSelectors; check the labels with: kubectl get nodes --show-labels")
    if found.later:
        line(f"  … and {counted(found.later, 'node')} in later batches, which were not planned")
