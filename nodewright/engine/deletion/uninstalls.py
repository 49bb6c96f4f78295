"""Plans a deletion that has packages to uninstall, with batches and drains as in a rollout (CHG-11, CHG-12)."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

import msgspec

from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.status import Status
from nodewright.engine.cache.limit import portion
from nodewright.engine.cache.nodes import NodeCache
from nodewright.engine.cache.store import EngineCache
from nodewright.engine.constraints import apply_constraints
from nodewright.engine.constraints.budgets import with_shortages
from nodewright.engine.constraints.interface import Situation
from nodewright.engine.deletion.blockers import conditions, find_causes, pending_causes, tell_blocked
from nodewright.engine.node.progress import waits_for_old
from nodewright.engine.node.stage_warnings import StageWarning
from nodewright.engine.rollout.compartments import Compartment, Layout
from nodewright.engine.status.warnings import active_warnings, fresh, recall
from nodewright.engine.steps.batches import Batches, read_batches
from nodewright.engine.steps.evaluate import hold_packages, look_at_nodes, update_facts
from nodewright.engine.steps.publish import pass_result, status_draft
from nodewright.engine.steps.writes import plan_writes
from nodewright.engine.writes.context import Context, retry_after
from nodewright.engine.writes.leaving import carries
from nodewright.engine.writes.node_status import told
from nodewright.engine.writes.package_configmaps import ConfigMaps, write_or_reason
from nodewright.model.node_plan import ConfigMapWrite, JobDelete, NodePlan
from nodewright.model.objects import Node, owner_uid
from nodewright.model.outcome import NodeOutcome
from nodewright.model.pick import DEFAULT_COMPARTMENT
from nodewright.model.plan import Plan
from nodewright.model.reason import Reason
from nodewright.model.snapshot import Snapshot
from nodewright.model.write_key import configmap_key


@dataclass(frozen=True, slots=True)
class Cleaning:
    """A deletion's work besides uninstalls: nodes to clean up, Jobs of deleted nodes, and terminating Jobs."""

    nodes: tuple[NodePlan, ...]
    homeless: tuple[JobDelete, ...]
    terminating: tuple[StageWarning, ...]
    deadlines: tuple[float, ...] = ()


def plan_uninstalls(
    snapshot: Snapshot, spec: NodeWrightSpec, caches: EngineCache, clean: Cleaning, pending: list[Node], now: float
) -> Plan:
    """Plan the uninstalls that must run on the `pending` nodes before the NodeWright can be deleted.

    The planning steps are the same as for a rollout.
    """
    cr, cache = snapshot.cr, caches.nodes(snapshot, spec)
    configmaps = _configmaps(cache, snapshot, now) if update_facts(cache, snapshot) else None
    if configmaps is None or not hold_packages(cache, configmaps.held):
        return Plan(wake_at=now, is_partial=True)
    context = Context.of(cache.scope, snapshot, now, old_configs=cache.scope.uninstalls)
    nodes = look_at_nodes(context, cache)
    batches = _unstoppable(read_batches(context, cache, nodes, caches.ledger))

    holds = apply_constraints(
        Situation(cache.scope, snapshot, now, nodes.facts, nodes.gates, batches.candidates, rivals=context.rivals)
    )
    decided = batches.form(holds)
    holds = with_shortages(holds, decided.shortages, cr, now)

    finished = nodes.facts.keys() - {node.name for node in pending}
    cleanups, more = portion(clean.nodes, snapshot, cache.limit)
    writes = plan_writes(context, cache, nodes, decided, others=cleanups, skipped=finished)

    shown = writes.outcomes
    own = {name: outcome for name, outcome in shown.items() if name not in finished}
    for name, outcome in _through(cache, finished, shown, now).items():
        shown.put(name, outcome)
    result = pass_result(context, nodes, holds, decided, shown, configmaps)
    blocked, wakes = find_causes(snapshot, clean.terminating, (plan.node for plan in clean.nodes), now)
    blocked = pending_causes(cr, pending, nodes.facts, own, result.drains, context.mode, blocked)
    reported, active = caches.reported(cr), active_warnings(result)
    recall(reported, result, active)
    tell_blocked(cr, blocked, reported, active)
    deadlines = (
        *wakes,
        *clean.deadlines,
        *holds.deadlines,
        *writes.deadlines,
        configmaps.wake_at,
        now if more else None,
    )
    urgent = decided.urgent or decided.starting or nodes.rebooted
    return Plan(
        configmaps=configmaps.writes,
        nodes=writes.plans,
        job_deletes=clean.homeless,
        status=status_draft(replace(result, deletion=conditions(blocked)), urgent=urgent),
        events=fresh(reported, active),
        wake_at=min((moment for moment in deadlines if moment is not None), default=None),
        shares=nodes.shares,
        drains=writes.drains | holds.deferrals.watched,
        deferrals=holds.deferrals,
        outcomes=shown,
        demand=decided.demand,
    )


def _unstoppable(batches: Batches) -> Batches:
    """Adapt the batches so that they cannot block a deletion (CHG-12).

    A compartment that stopped after failures continues. If the DeploymentPolicy is missing or invalid, one node runs at
    a time.
    """
    states = {
        name: {**state, "shouldStop": False} if isinstance(state, Mapping) else state
        for name, state in batches.before.batch_states.items()
    }
    layout = batches.layout
    if isinstance(layout, Reason):
        layout = Layout({DEFAULT_COMPARTMENT: Compartment(DEFAULT_COMPARTMENT, 1)}, {})
    layout = replace(layout, compartments={name: _bounded(each) for name, each in layout.compartments.items()})
    return replace(batches, layout=layout, before=replace(batches.before, batch_states=states))


def _bounded(compartment: Compartment) -> Compartment:
    """Remove the `failureThreshold`, which stops no deletion, so that the budget limits failed uninstalls (SAF-2)."""
    if compartment.strategy is None:
        return compartment
    return replace(compartment, strategy=compartment.strategy.model_copy(update={"failure_threshold": None}))


def _through(
    cache: NodeCache, names: Iterable[str], of: Mapping[str, NodeOutcome], now: float
) -> dict[str, NodeOutcome]:
    """Return the outcomes of the nodes that have nothing to uninstall.

    Such a node counts as complete once the NodeWright's labels and annotations are removed from it (LIF-9). Until then,
    the node may be waiting for a Job to end.
    """
    found: dict[str, NodeOutcome] = {}
    for name in names:
        facts, outcome = cache.selected[name], of[name]
        if not carries(cache.scope.keys, facts.node):
            found[name] = msgspec.structs.replace(outcome, status=Status.COMPLETE, reason=None)
        elif outcome.reason is None and facts.unfinished:
            found[name] = msgspec.structs.replace(outcome, reason=told(facts, waits_for_old(f"node {name}"), now))
    return found


def _configmaps(cache: NodeCache, snapshot: Snapshot, now: float) -> ConfigMaps:
    """Recreate the missing ConfigMaps of the packages to uninstall (JOB-1).

    A package must wait if its ConfigMap is rejected, or if another owner has a ConfigMap of that name (CHG-12).
    """
    cr, scope = snapshot.cr, cache.scope
    writes, held, wakes = list[ConfigMapWrite](), dict[str, Reason](), list[float]()
    for name in sorted(scope.uninstalls):
        package = scope.spec.packages[name]
        configmap = keys.package_configmap_name(cr=cr.name, package=name, version=package.version)
        current = snapshot.objects.configmap(configmap)
        if not package.config_map or (current is not None and owner_uid(current.metadata) == cr.meta.uid):
            continue
        reason, write = write_or_reason(scope, cr, snapshot, name, package, configmap, current, cache.selected, now)
        writes += [write] if write is not None else []
        if reason is not None:
            held[name] = reason
        answer = snapshot.refused.get(configmap_key(configmap))
        if answer is not None and now < retry_after(answer):
            wakes.append(retry_after(answer))
    return ConfigMaps(tuple(writes), (), held, min(wakes, default=None))
