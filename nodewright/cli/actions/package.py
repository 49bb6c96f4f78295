"""Implements `package status` and `package rerun` (CLI-6)."""

from collections.abc import Mapping, Sequence
from typing import Any

from controller_runtime.transport import Forbidden
from nodewright.api import keys
from nodewright.api.nodewright import Package
from nodewright.cli.actions import node_edits, rerun_entries
from nodewright.cli.actions.node import warn_of_skipped_steps
from nodewright.cli.cluster import changes
from nodewright.cli.cluster.found import DRIFTED, Known, OnNode, chosen, editable, known, touched_by
from nodewright.cli.cluster.in_force import installed_version
from nodewright.cli.cluster.revisions import in_effect
from nodewright.cli.cluster.session import Session
from nodewright.cli.failure import CommandFailed, WrongUsage
from nodewright.cli.flags import Output
from nodewright.cli.output.printer import Column, Table
from nodewright.model.node_state import Entry, Malformed, Stage, State, to_fields
from nodewright.model.objects import Job, Node
from nodewright.operator.caches import api_resources as resources
from nodewright.words import counted
from nodewright.workloads.claims import claim_of, node_label, package_label

_COLUMNS = (
    Column("NODE"),
    Column("PACKAGE"),
    Column("VERSION"),
    Column("STAGE"),
    Column("STATE"),
    Column("RESTARTS"),
    Column("IMAGE", wide=True),
    Column("SHA", wide=True),
    Column("JOB", wide=True),
)
_VERSIONS = (Column("INSTALLED"), Column("WANTED"))


async def show_status(session: Session, package: str, name: str, wanted: Sequence[str]) -> int:
    """Show the package's state on each node.

    The table has one row for each node. While any node records another version than the spec, it also shows the
    installed and the wanted version. JSON and YAML have one item for each version in the node state.
    """
    cr = await in_effect(session, known(await session.nodewright(name)))
    nodes = await session.nodes()
    nodes = chosen(nodes, wanted) if wanted else [n for n in nodes if cr.selects(n) or name in touched_by(n)]
    _check_package(cr, package, nodes)
    jobs = await _jobs(session, name) if session.flags.output is not Output.TABLE else []
    spec = cr.spec.packages.get(package)
    is_leaving = spec is not None and spec.uninstall.enabled and spec.uninstall.apply
    version = None if spec is None else spec.version
    states = [OnNode(node, name, cr.spec) for node in nodes]
    differs = any(entry.name == package and entry.version != version for on in states for entry in on.entries)
    table = Table((*_COLUMNS, *_VERSIONS) if differs else _COLUMNS)
    for on in states:
        node, entries = on.node, [entry for entry in on.entries if entry.name == package]
        versions = (installed_version(on.entries_of(package), spec), None if is_leaving else version) if differs else ()
        if session.flags.output in (Output.TABLE, Output.WIDE):
            entries = sorted(entries, key=lambda entry: _relevance(entry, version))[-1:]
        for entry in entries:
            _add(table, on, entry, _job_of(entry, node, jobs), versions)
        if not entries and spec is not None:
            malformed = f"malformed: {on.state.message}" if isinstance(on.state, Malformed) else None
            item = {"node": node.name, "package": package, "version": None, "stage": None, "state": malformed}
            shown = malformed or ("uninstalled" if is_leaving else None)
            row = (node.name, package, None, None, shown, None, None, None, None, *versions)
            table.add(row, item | {"restarts": 0}, f"node/{node.name}")
    session.printer.table(table, empty=f"NodeWright {name} selects no node")
    return 0


def _relevance(entry: Entry, wanted: str | None) -> tuple[bool, bool, bool, int]:
    """Return a sort key that puts the entry with the node's current work last."""
    return entry.state is not State.UNKNOWN, entry.stage.is_uninstall, entry.version == wanted, entry.generation


def _check_package(cr: Known, package: str, nodes: Sequence[Node]) -> None:
    """Fail if the package is neither in the spec nor on any node."""
    if package in cr.spec.packages:
        return
    if any(entry.name == package for node in nodes for entry in OnNode(node, cr.name, cr.spec).entries):
        return
    packages = ", ".join(sorted(cr.spec.packages)) or "none"
    raise CommandFailed(f'NodeWright "{cr.name}" has no package "{package}": it has {packages}')


async def _jobs(session: Session, name: str) -> list[Job]:
    """Return the NodeWright's Jobs. If the user cannot list Jobs, print a note and return an empty list."""
    try:
        return await session.list(
            resources.JOB, Job, namespace=await session.namespace(), label_selector=f"{keys.LABEL_NAME}={name}"
        )
    except Forbidden as error:
        session.printer.note(f"Jobs are not shown: {error.message}")
        return []


def _job_of(entry: Entry, node: Node, jobs: Sequence[Job]) -> str | None:
    """Return the name of the Job that runs the entry's current stage (LIF-12a).

    Jobs are matched by run ID, because packages that share an interrupt also share its Job. An entry without a run ID
    is matched by package name and version.
    """
    here = [
        (job, claim) for job in jobs if (claim := claim_of(job)) is not None and claim.node == node_label(node.name)
    ]
    at_stage = [(job, claim) for job, claim in here if claim.stage is entry.stage and not claim.confirms]
    if entry.run:
        return next((job.metadata.name for job, claim in at_stage if claim.run == entry.run), None)
    label = package_label(entry.name, entry.version)
    return next((job.metadata.name for job, claim in at_stage if claim.package == label), None)


def _add(table: Table, on: OnNode, entry: Entry, job: str | None, versions: Sequence[str | None]) -> None:
    node, is_drifted = on.node, entry.name in on.drifted and entry.state is State.COMPLETE
    state = DRIFTED if is_drifted else entry.state.value if entry.begun else "waiting"
    row = (node.name, entry.name, entry.version, entry.stage.value, state, entry.restarts)
    item: dict[str, Any] = {"node": node.name, "package": entry.name, **_plain(entry), "restarts": entry.restarts}
    if is_drifted:
        item["drifted"] = [entry.name]
    if job is not None:
        item["job"] = job
    table.add((*row, entry.image, entry.container_sha, job, *versions), item, f"node/{node.name}")


def _plain(entry: Entry) -> Mapping[str, Any]:
    fields = to_fields(entry)
    shown = (
        "version",
        "stage",
        "state",
        "image",
        "containerSHA",
        "interruptPending",
        "run",
        "generation",
        "configKeys",
        "upgradePending",
        "rerunId",
        "forceSteps",
    )
    return {key: fields[key] for key in shown if key in fields}


async def rerun(
    session: Session,
    package: str,
    name: str,
    wanted: Sequence[str],
    stage: str | None,
    *,
    yes: bool,
    force: bool = False,
) -> int:
    """Run a package again on nodes, from the beginning or from a stage (CHG-14, INT-15)."""
    chosen_stage = _stage(stage)
    cr = await in_effect(session, editable(await session.nodewright(name)))
    spec = cr.spec.packages.get(package)
    if spec is None:
        packages = ", ".join(sorted(cr.spec.packages)) or "none"
        raise CommandFailed(f'NodeWright "{name}" has no package "{package}": it has {packages}')
    nodes = chosen(await session.nodes(), wanted)
    key = f"{package}|{spec.version}"
    planned, refused = [], 0
    edit = node_edits.rerun(cr, package, chosen_stage, force=force)
    for node in nodes:
        why = _refusal(cr, node, key, chosen_stage)
        if why is not None:
            session.printer.error(f"node/{node.name}: {why}")
            refused += 1
            continue
        entry = node_edits.readable(node, name).get(key)
        if entry is None:
            session.printer.note(f"node/{node.name} has no entry {key}: {_why_absent(cr, spec)}")
            if edit(node) is not None:
                planned.append(changes.of_node(node, edit, "rerun", f"{key} runs all its steps"))
            continue
        start = chosen_stage and rerun_entries.starting_stage(entry, chosen_stage)
        if start is not chosen_stage:
            session.printer.note(
                f"node/{node.name}: {start} of {key} has not succeeded, so the rerun begins at {start}"
            )
        if start is Stage.INTERRUPT and not node_edits.owes_something(spec, entry):
            session.printer.note(
                f"node/{node.name}: {key} has no interrupt to run, so it continues with post-interrupt"
            )
        planned.append(changes.of_node(node, edit, "rerun", _effect(cr, entry, start)))
    if refused:
        return 1
    question = f"Run {key} of NodeWright {name} again on {len(planned)} of {counted(len(nodes), 'node')}?"
    if planned and not force and not rerun_entries.is_to_go(cr, package):
        question = warn_of_skipped_steps(session, cr, nodes, question, yes=yes)
    return await changes.carry_out(session, planned, question=question, yes=yes)


def _why_absent(cr: Known, package: Package) -> str:
    """Say whether and when the package will run on a node that has no entry for it (LIF-9, CHG-12)."""
    if cr.object.metadata.deletion_timestamp is not None:
        return "the NodeWright is being deleted, so nothing will run there"
    if package.uninstall.enabled and package.uninstall.apply:
        return "the package stays uninstalled while uninstall.apply is true"
    return "the package will run when the rollout reaches this node"


def _effect(cr: Known, entry: Entry, stage: Stage | None) -> str:
    if stage is not None:
        if rerun_entries.is_to_go(cr, entry.name):
            return f"{entry.key} is marked for uninstall, so the uninstall restarts and {stage.value} does not run"
        return f"{entry.key} runs again from {stage.value}"
    if entry.stage is Stage.UNINSTALL or (entry.is_reverted and entry.stage.is_uninstall):
        return f"the uninstall of {entry.key} runs again"
    start = "upgrade" if rerun_entries.unfinished_stage(entry) is Stage.UPGRADE else "the beginning"
    return node_edits.uninstall_given_up(cr, entry) or f"{entry.key} runs again from {start}"


def _stage(word: str | None) -> Stage | None:
    if word is None:
        return None
    choices = ", ".join(each.value for each in node_edits.RERUN_STAGES)
    try:
        stage = Stage(word)
    except ValueError:
        raise WrongUsage(f"--stage {word}: must be one of {choices}") from None
    if stage not in node_edits.RERUN_STAGES:
        raise WrongUsage(f"--stage {word} cannot be rerun; use one of {choices}")
    return stage


def _refusal(cr: Known, node: Node, key: str, stage: Stage | None) -> str | None:
    """Return why the package cannot be rerun on the node, or None if it can."""
    if not cr.selects(node):
        return f"NodeWright {cr.name} does not select this node, so nothing would run there"
    if stage is not None and key not in node_edits.readable(node, cr.name):
        return f"the node has no entry {key} to rerun from {stage.value}; omit --stage"
    return None
