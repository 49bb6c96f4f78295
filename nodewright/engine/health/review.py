"""Decides whether the rollout is halted or needs an approval, and updates its health record (HLT-7 to HLT-9)."""

from collections import defaultdict
from collections.abc import Collection, Mapping

from msgspec.structs import replace

from nodewright.api import keys
from nodewright.api.health import Health
from nodewright.engine.health.phases import Checked
from nodewright.engine.node.facts import NodeFacts, Outcome
from nodewright.engine.rollout.cohorts import Cohorts
from nodewright.engine.rollout.compartments import Layout
from nodewright.engine.rollout.review import Review, is_present, waits_to_start
from nodewright.engine.writes.context import Context
from nodewright.model import health_record
from nodewright.model.health import Phase
from nodewright.model.health_record import Batches, FailedNode, HealthRecord, number_for, stored_record
from nodewright.model.node_plan import ConfigMapWrite
from nodewright.model.reason import Reason
from nodewright.workloads.claims import owner_reference


def review_rollout(
    context: Context, checked: Checked, cohorts: Cohorts, layout: Layout | Reason, new: Collection[str]
) -> Review | None:
    """Decide whether the rollout is halted or needs an approval. Return None if the spec has no `health`.

    `layout` is a Reason while the DeploymentPolicy is unusable.
    """
    health, cr, facts = context.scope.spec.health, context.cr, checked.facts
    if health is None:
        return None
    stored, empty = stored_record(cr, context.snapshot.objects), HealthRecord(context.revision)
    before = stored if stored is not None and stored.revision == context.revision else empty
    record = _forgiven(_with_failures(before, facts), facts, cr.meta.annotations)
    unapproved: dict[str, int] = {}
    if health.approve_after and isinstance(layout, Layout):
        record = replace(record, batches=_counted(record, facts))
        approved = number_for(record.revision, cr.meta.annotations.get(keys.APPROVED))
        unapproved = _unapproved(health, record, approved, cohorts, layout, new)
    record = replace(
        record, halted=len(record.failed) > health.max_failed, approval=min(unapproved.values(), default=0)
    )
    writes = () if record == (stored or empty) else (_write(context, record),)
    return Review(record, record.failed.keys() <= before.failed.keys(), unapproved, checked.unknown, writes)


def has_failed_at(revision: str, node: NodeFacts) -> bool:
    """Whether a stage or a check has failed on the node at this revision."""
    state = node.health
    if state is not None and state.revision != revision:
        return False
    return node.failed or (state is not None and state.phase is Phase.FAILED)


def _with_failures(record: HealthRecord, facts: Mapping[str, NodeFacts]) -> HealthRecord:
    """Add newly failed nodes to the record.

    A node counts as failed until it is complete or ignored, so a retry alone does not end a halt.
    """
    failed, failures = dict(record.failed), record.failures
    for uid, each in record.failed.items():
        node = facts.get(each.name)
        if node is not None and node.node.metadata.uid == uid and (node.complete or node.ignored):
            del failed[uid]
    news = (node for node in facts.values() if not node.complete and has_failed_at(record.revision, node))
    for node in sorted(news, key=lambda each: each.name):
        if not node.ignored and node.node.metadata.uid not in failed:
            failures += 1
            failed[node.node.metadata.uid] = FailedNode(node.name, failures)
    return replace(record, failed=failed, failures=failures)


def _forgiven(record: HealthRecord, facts: Mapping[str, NodeFacts], annotations: Mapping[str, str]) -> HealthRecord:
    """Stop counting the failed nodes that were deleted or deselected, if the user ran `kubectl nodewright resume`.

    Each run of the command takes effect once. A failed node that is removed after the command still counts as failed.
    """
    upto = number_for(record.revision, annotations.get(keys.RESUMED))
    order = f"{upto} {annotations.get(keys.RESUMED_AT, '')[:40]}".rstrip()
    if not upto or order == record.resumed:
        return record
    failed = {uid: each for uid, each in record.failed.items() if each.number > upto or is_present(uid, each, facts)}
    return replace(record, failed=failed, resumed=order)


def _counted(record: HealthRecord, facts: Mapping[str, NodeFacts]) -> dict[str, Batches]:
    """Count the batches in which a node has finished its packages or failed. New nodes (SAF-3a) are left out."""
    seen = defaultdict[str, set[tuple[int, int]]](set)
    for node in facts.values():
        pick, state = node.pick, node.health
        if pick is None or pick.new or state is None or state.revision != record.revision:
            continue
        if node.complete or node.awaits_health or node.failed:
            seen[pick.compartment].add((pick.rollout, pick.batch))
    batches = dict(record.batches)
    for compartment, found in seen.items():
        known = batches.get(compartment, Batches())
        if later := [each for each in found if each > known.last]:
            batches[compartment] = Batches(known.count + len(later), max(later))
    return batches


def _unapproved(
    health: Health, record: HealthRecord, approved: int, cohorts: Cohorts, layout: Layout, new: Collection[str]
) -> dict[str, int]:
    """Return the nodes that must wait because a finished batch in their compartment needs an approval.

    Each node's name maps to the number of that batch.
    """
    batch = min((each for each in health.approve_after if each > approved), default=None)
    if batch is None:
        return {}
    due = {
        name
        for name, compartment in layout.compartments.items()
        if not compartment.unlimited and record.batches.get(name, Batches()).count >= batch
    }
    for cohort in cohorts:
        traits, pick = cohort.traits, cohort.traits.pick
        is_open = pick is not None and not (pick.over or pick.outcome or pick.new or pick.returned)
        if pick is not None and is_open and traits.involved and traits.outcome is None and not traits.set_aside:
            due.discard(pick.compartment)  # its batch is still in progress, and accepts no more nodes
    return {
        name: batch
        for cohort in cohorts
        if layout.named(cohort) in due and cohort.traits.outcome is not Outcome.COMPLETE
        for name, node in cohort.nodes.items()
        if name not in new and waits_to_start(record, node)
    }


def _write(context: Context, record: HealthRecord) -> ConfigMapWrite:
    name = keys.health_configmap_name(context.cr.name)
    body = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "name": name,
            "namespace": context.scope.settings.namespace,
            "labels": {keys.LABEL_NAME: keys.label_value(context.cr.name)},
            "ownerReferences": [owner_reference(context.cr)],
        },
        "data": {health_record.FILE: health_record.dump(record)},
    }
    return ConfigMapWrite(name, body, context.snapshot.objects.configmap(name))
