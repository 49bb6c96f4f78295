"""`diff -f FILE`: shows which stages would run on which nodes if the manifest were applied (CLI-11a).

The manifest is applied to a local copy of the cluster, and the engine plans one reconcile. The planned node state shows
which stages each package still has to run. Nothing is written. For batches and their order, see `plan`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import Any, Final

from nodewright.api import keys
from nodewright.api.status import Status
from nodewright.cli.cluster.session import Session
from nodewright.cli.cluster.view import Sight
from nodewright.cli.explain.explain import held_configurations
from nodewright.cli.flags import Output
from nodewright.cli.output.printer import Column, Table
from nodewright.cli.preview.documents import admitted, documents_to_apply
from nodewright.cli.preview.field_changes import FieldChange, field_changes
from nodewright.cli.preview.local_stores import imagine
from nodewright.cli.preview.package_steps import Step
from nodewright.cli.preview.rollback_steps import effect_on_rollback, steps_in_effect
from nodewright.manifests.reader import Document
from nodewright.model.outcome import NodeOutcome
from nodewright.model.reason import Code
from nodewright.words import shortened

_LEFT_ALONE: Final = (Code.IGNORED, Code.TAINT, Code.MALFORMED)
"""The reasons for which a node is skipped until a user changes the node (ROL-2, ROL-3, LIF-4)."""
SHOWN: Final = 4
_COLUMNS: Final = (Column("PACKAGE"), Column("FROM"), Column("TO"), Column("STAGES"), Column("NODES"), Column("NAMES"))


@dataclass(slots=True)
class Difference:
    """What applying a manifest would do for one NodeWright.

    `steps` maps each package change to the nodes that it affects. `held` has messages about work that is blocked.
    """

    name: str
    steps: dict[Step, list[str]] = field(default_factory=dict)
    held: list[str] = field(default_factory=list)
    changes: list[FieldChange] = field(default_factory=list)
    """The fields that change in the NodeWright and in its DeploymentPolicy."""
    rollback: str = ""
    released: list[str] = field(default_factory=list)
    """The failed, cordoned nodes that no longer count as failed, although no stage runs on them."""

    def to_fields(self) -> dict[str, Any]:
        """Return the fields for JSON and YAML output."""
        steps = [
            {"package": s.package, "from": s.before, "to": s.after, "stages": list(s.stages), "nodes": nodes}
            for s, nodes in self.steps.items()
        ]
        changes = [change.to_fields() for change in self.changes]
        rollback = {"rollback": self.rollback} if self.rollback else {}
        more = rollback | ({"released": self.released} if self.released else {})
        return {"nodewright": self.name, "steps": steps, "held": self.held, "changes": changes, **more}


async def show(session: Session, files: Sequence[str]) -> int:
    """Print the difference. Returns 1 if admission would reject a file."""
    documents = await documents_to_apply(session, files)
    met = None if documents is None else await admitted(session, documents)
    if documents is None or met is None:
        return 1
    found = [difference(sight, document) for document, sight in met]
    changes = [change for document in documents for change in await field_changes(session, document)]
    for each, (document, _) in zip(found, met, strict=True):
        policy = (document.fields.get("spec") or {}).get("deploymentPolicy")
        own = ((keys.NODEWRIGHT_KIND, each.name), (keys.DEPLOYMENT_POLICY_KIND, policy))
        each.changes = [change for change in changes if (change.kind, change.name) in own]
    if session.flags.output in (Output.JSON, Output.YAML):
        session.printer.document([each.to_fields() for each in found])
        return 0
    for each in found:
        _print(session, each)
    if session.flags.output.is_for_people:
        _print_changes(session, changes)
    return 0


def _print_changes(session: Session, changes: Sequence[FieldChange]) -> None:
    for (kind, name), group in groupby(changes, key=lambda change: (change.kind, change.name)):
        session.printer.line(f"Changed fields of {kind} {name}:")
        for change in group:
            session.printer.prose(f"  {change}", indent=4)


def difference(sight: Sight, document: Document) -> Difference:
    """Return the stages that the document's NodeWright would run on the cluster state in `sight`."""
    before = sight.cr(document.name)
    imagine(sight, document)
    cr = sight.cr(document.name)
    assert cr is not None
    assert cr.spec is not None, "admission accepts it"
    plan = sight.plan(cr)
    left_alone = {name: why for name, outcome in plan.outcomes.items() if (why := _left_alone(outcome)) is not None}
    worked_on = {name: outcome for name, outcome in plan.outcomes.items() if name not in left_alone}
    held = [*held_configurations(plan), *_told(left_alone)]
    steps = steps_in_effect(cr, worked_on)
    idle = worked_on.keys() - {name for nodes in steps.values() for name in nodes}
    released = sorted(name for name in idle if _is_released(cr.name, worked_on[name]))
    return Difference(document.name, steps, held, rollback=effect_on_rollback(before, cr), released=released)


def _is_released(cr: str, outcome: NodeOutcome) -> bool:
    shown = outcome.plan.node.metadata.annotations
    has_failed = shown.get(keys.status_key(cr)) == Status.ERRORING and keys.cordon_key(cr) in shown
    # The outcome keeps the stored status until a completion is written.
    written = outcome.plan.patch.annotations if outcome.plan.patch is not None else {}
    return has_failed and written.get(keys.status_key(cr), outcome.status) in (Status.COMPLETE, Status.IN_PROGRESS)


def _left_alone(outcome: NodeOutcome) -> str | None:
    """Return why the node is skipped regardless of the manifest, or None if it is not skipped."""
    reason = outcome.reason
    return reason.text if reason is not None and reason.code in _LEFT_ALONE else None


def _told(left_alone: Mapping[str, str]) -> list[str]:
    """Return one line for each group of nodes that are skipped for the same reason."""
    return [
        f"{shortened(sorted(node for node, its in left_alone.items() if its == why), SHOWN)}: {why}"
        for why in sorted(set(left_alone.values()))
    ]


def _print(session: Session, found: Difference) -> None:
    line = session.printer.line
    if session.flags.output is Output.NAME:
        session.printer.names(node for nodes in found.steps.values() for node in nodes)
        return
    line(f"{found.name}: {'what would run' if found.steps else 'nothing would run'}")
    if found.rollback:
        line(f"  {found.rollback}")
    table = Table(_COLUMNS)
    for step, nodes in found.steps.items():
        stages = " → ".join(step.stages)
        named = shortened(nodes, None if session.flags.output is Output.WIDE else SHOWN)
        table.add((step.package, step.before, step.after, stages, len(nodes), named), {}, "")
    if found.steps:
        session.printer.table(table, empty="")
    if found.released:
        line(f"failed, and can return to service without a repair: {shortened(found.released, SHOWN)}")
    for text in found.held:
        line(f"held: {text}")
