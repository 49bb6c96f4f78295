"""Decides which NodeWrights to reconcile when an object changes (LIF-3).

If a trigger is missed, the periodic reconcile sees the change within DEFAULT_INTERVAL. A needless trigger costs one
reconcile that plans nothing.
"""

from collections.abc import Callable, Collection, Hashable, Iterable
from typing import Any, Final

from controller_runtime.cache import Change
from controller_runtime.controller import Controller
from nodewright.api import keys
from nodewright.api.nodewright import Sequencing
from nodewright.api.status import Status
from nodewright.engine.disruption.gate import holds_others
from nodewright.engine.node.evidence import has_run
from nodewright.engine.rollout.predecessors import complete_by_state, is_deleting, seen_by_others, sort_key
from nodewright.model import node_state
from nodewright.model.health import health_of
from nodewright.model.objects import (
    ConfigMap,
    ContainerState,
    DeploymentPolicyObject,
    Job,
    MaintenancePolicyObject,
    Node,
    NodeWrightObject,
    Pod,
    owner_uid,
)
from nodewright.model.revisions import Revision
from nodewright.model.snapshot import CR
from nodewright.model.wait import wait_of
from nodewright.operator.caches.informers import BY_CR_AND_NODE, Stores, by_cr, by_cr_and_node, by_meta_label, by_node
from nodewright.operator.caches.snapshots import Catalog
from nodewright.operator.reconcile.bystanders import bystanders

UNHURRIED_SECONDS: Final = 3.0
"""The delay of a reconcile after a change that only shows progress."""
_READY: Final = "Ready"
_VERDICTS: Final = ("Complete", "Failed", "FailureTarget")
_STARTING: Final = ("", "PodInitializing", "ContainerCreating")


def register(
    controller: Controller, stores: Stores, catalog: Catalog, waiting_at: Callable[[str], Iterable[str]] = lambda _: ()
) -> None:
    """Subscribe the controller to every change that a reconcile may depend on.

    Call this only once, because the subscriptions are never removed.
    """
    controller.watches(stores.nodewrights, _own, predicate=is_status_only, trigger="Status")
    controller.watches_changes(stores.nodewrights, _concerned_by_cr(stores, catalog), trigger="NodeWright")
    controller.watches(stores.policies, lambda policy: users_of(policy, catalog.crs()), trigger="DeploymentPolicy")
    stores.revisions.subscribe(lambda change: _revision_changed(controller, stores, change))
    stores.maintenance.subscribe(lambda change: _maintenance_changed(controller, stores, change))
    controller.watches_changes(stores.nodes, lambda change: _now_or_soon(controller, change, catalog), trigger="Node")
    controller.watches_changes(stores.nodes, lambda change: checking(change, catalog.cr), trigger="Node")
    controller.watches(stores.jobs, by_cr, predicate=job_is_urgent, trigger="Job")
    controller.watches(
        stores.jobs,
        lambda job: [cr for node in by_node(job) for cr in waiting_at(node)],
        predicate=job_gives_way,
        trigger="Job",
    )
    controller.watches(
        stores.pods,
        lambda pod: [cr for node in by_node(pod) for cr in waiting_at(node)],
        predicate=vanished,
        trigger="Pod",
    )
    controller.watches(stores.jobs, _behind_a_deletion(stores, catalog), predicate=job_is_over, trigger="Job")
    controller.watches(stores.pods, by_cr, predicate=pod_is_urgent, trigger="Pod")
    controller.watches(stores.pods, by_cr, predicate=_ended_without_job(stores), trigger="Pod")
    controller.watches(stores.pods, by_cr, predicate=_retry_began(stores), trigger="Pod")
    stores.jobs.subscribe(lambda change: _soon(controller, change, "Job"))
    stores.pods.subscribe(lambda change: _soon(controller, change, "Pod"))
    controller.watches(stores.configmaps, by_cr, trigger="ConfigMap")
    controller.watches(stores.configmaps, _wanting_its_name(stores), predicate=vanished, trigger="ConfigMap")
    controller.watches(stores.metadata, by_meta_label, predicate=vanished, trigger="ConfigMap")


# --- NodeWrights and policies -----------------------------------------------------------------------------------------


def is_status_only(change: Change[NodeWrightObject]) -> bool:
    """Whether the change is limited to the NodeWright's status, or to metadata that belongs to other software.

    Such a change affects no other NodeWright.
    """
    return change.old is not None and change.new is not None and _intent(change.old) == _intent(change.new)


def _intent(source: NodeWrightObject) -> Hashable:
    meta = source.metadata
    return (
        meta.uid,
        meta.generation,
        meta.deletion_timestamp,
        meta.finalizers,
        tuple(sorted(keys.own(meta.annotations).items())),
    )


def _own(source: NodeWrightObject) -> Iterable[str]:
    return (source.metadata.name,)


def _concerned_by_cr(stores: Stores, catalog: Catalog) -> Callable[[Change[NodeWrightObject]], Iterable[str]]:
    """Return a function that maps a NodeWright's change to the NodeWrights to reconcile.

    The result is the changed NodeWright, plus all other NodeWrights if the change can affect their plans.
    """
    seen: dict[str, tuple[object, ...]] = {}

    def names(change: Change[NodeWrightObject]) -> Iterable[str]:
        source = change.new or change.old
        if source is None or is_status_only(change):
            return ()
        name = source.metadata.name
        cr, before = catalog.cr(name), seen.pop(name, None)
        if cr is not None:
            seen[name] = seen_by_others(cr)
        if before is not None and before == seen.get(name):
            return (name,)
        return sorted({name, *stores.nodewrights.keys()})  # a deleted one needs a last reconcile to be dropped

    return names


def _maintenance_changed(controller: Controller, stores: Stores, change: Change[MaintenancePolicyObject]) -> None:
    """Enqueue every NodeWright when a MaintenancePolicy is created or deleted, or its spec changes.

    The controller does not watch this store itself, because it would wait forever for a sync if the CRD is missing.
    """
    old, new = change.old, change.new
    if old is None or new is None or bytes(old.spec) != bytes(new.spec):
        for name in sorted(stores.nodewrights.keys()):
            controller.queue.add(name, trigger="MaintenancePolicy")


def _revision_changed(controller: Controller, stores: Stores, change: Change[Revision]) -> None:
    """Enqueue a revision's owner. A rollback's target decides the effective spec, which all NodeWrights read."""
    revision = change.new or change.old
    for owner in by_cr(revision) if revision is not None else ():
        source = stores.nodewrights.get(owner)
        if source is not None and keys.ROLLBACK in source.metadata.annotations:
            for name in sorted(stores.nodewrights.keys()):
                controller.queue.add(name, trigger="ControllerRevision")
        elif source is not None:
            controller.queue.add(owner, after=UNHURRIED_SECONDS, trigger="ControllerRevision")


def users_of(policy: DeploymentPolicyObject, crs: Iterable[CR]) -> list[str]:
    """Return the names of the NodeWrights that use this DeploymentPolicy."""
    name = policy.metadata.name
    return [cr.name for cr in crs if cr.spec is not None and cr.spec.deployment_policy == name]


# --- nodes ------------------------------------------------------------------------------------------------------------


def node_matters(change: Change[Node]) -> bool:
    """Whether a node's change can affect a plan.

    Changes to other software's annotations and conditions are ignored, except for the Ready condition.
    """
    old, new = change.old, change.new
    if old is None or new is None:
        return True
    return (
        old.metadata.labels != new.metadata.labels
        or old.spec != new.spec
        or old.metadata.deletion_timestamp != new.metadata.deletion_timestamp
        or old.status.node_info != new.status.node_info
        or keys.own(old.metadata.annotations) != keys.own(new.metadata.annotations)
        or _own_conditions(old) != _own_conditions(new)
    )


def _own_conditions(node: Node) -> set[tuple[str, str, str]]:
    return {
        (each.type, each.status, each.reason)
        for each in node.status.conditions
        if each.type == _READY or each.type.startswith(keys.PREFIX)
    }


def concerned_by_change(change: Change[Node], crs: Collection[CR]) -> list[str]:
    """Return the NodeWrights that a change of a node affects.

    Most changes are progress updates, which a NodeWright writes about ten times per node. Such an update usually
    affects only the NodeWright that wrote it.
    """
    if not node_matters(change):
        return []
    recorders = _recorders(change)
    known = {cr.name: cr for cr in crs if recorders is not None and cr.name in recorders}
    if recorders is None or len(known) < len(recorders):
        seen = (node for node in (change.old, change.new) if node is not None)
        concerned = {name for node in seen for name in concerned_by_node(node, crs)}
        has_barrier = any(cr.spec is not None and cr.spec.sequencing is Sequencing.ALL for cr in crs)
        if change.old is not None and change.new is not None and not has_barrier:
            concerned -= bystanders(change.old, change.new, crs)
        return sorted(concerned)
    return sorted({*known, *(name for cr in known.values() for name in _freed_or_held(cr, change, crs))})


def checking(change: Change[Node], cr_named: Callable[[str], CR | None]) -> list[str]:
    """Return the NodeWrights that are checking the node's health (HLT-3).

    The result is empty unless the node's status or the operator's annotations changed.
    """
    old, new = change.old, change.new
    if old is None or new is None:
        return []
    annotations = new.metadata.annotations
    names = [key.removeprefix(keys.HEALTH_PREFIX) for key in annotations if key.startswith(keys.HEALTH_PREFIX)]
    if not names or (old.status == new.status and keys.own(old.metadata.annotations) == keys.own(annotations)):
        return []
    return [name for name in names if cr_named(name) and (health := health_of(name, new)) and health.is_checked]


def stage_began(change: Change[Node]) -> bool:
    """Whether the only change to the node is that its node state now records the start of a stage.

    No immediate reconcile is needed, because the reconcile that recorded the start also creates the stage's Job
    (LIF-12).
    """
    old, new = change.old, change.new
    if old is None or new is None or not _differs_in_records_only(old, new):
        return False
    if old.metadata.labels != new.metadata.labels or _own_conditions(old) != _own_conditions(new):
        return False
    before, after = keys.own(old.metadata.annotations), keys.own(new.metadata.annotations)
    changed = {key for key, _ in before.items() ^ after.items() if not key.startswith(keys.HISTORY_PREFIX)}
    return bool(changed) and all(
        key.startswith(keys.NODE_STATE_PREFIX) and _only_begun(before.get(key), after.get(key)) for key in changed
    )


def _only_begun(before: str | None, after: str | None) -> bool:
    """Whether every changed node state entry now shows a started stage, and none of them was complete before."""
    old, new = node_state.parse(before), node_state.parse(after)
    if isinstance(old, node_state.Malformed) or isinstance(new, node_state.Malformed) or not old.keys() <= new.keys():
        return False
    for key, entry in new.items():
        was = old.get(key)
        if entry != was and not (
            entry.state is node_state.State.IN_PROGRESS
            and entry.run
            and (was is None or was.state is not node_state.State.COMPLETE)
        ):
            return False
    return True


def _recorders(change: Change[Node]) -> set[str] | None:
    """Return the NodeWrights whose own labels, annotations or conditions on the node changed.

    Return None if anything else changed. That includes a cordon, which affects every NodeWright (INT-3).
    """
    old, new = change.old, change.new
    if old is None or new is None or not _differs_in_records_only(old, new):
        return None
    changed = {key for key, _ in old.metadata.annotations.items() ^ new.metadata.annotations.items()}
    changed |= {key for key, _ in old.metadata.labels.items() ^ new.metadata.labels.items()}
    recorders = {
        each[0].removeprefix(keys.PREFIX).rpartition("/")[0] for each in _own_conditions(old) ^ _own_conditions(new)
    }
    for key in changed:
        if key.startswith(keys.PREFIX):
            prefix = next((each for each in keys.PER_CR_PREFIXES if key.startswith(each)), keys.CORDON_PREFIX)
            if prefix == keys.CORDON_PREFIX:
                return None
            recorders.add(key.removeprefix(prefix))
    return recorders


def _differs_in_records_only(old: Node, new: Node) -> bool:
    was, now = old.metadata, new.metadata
    if (was.uid, was.deletion_timestamp, old.spec) != (now.uid, now.deletion_timestamp, new.spec):
        return False
    return (was.labels, old.status) == (now.labels, new.status) or _apart_from_records(old) == _apart_from_records(new)


def _apart_from_records(node: Node) -> Hashable:
    """Return the node's labels, system information and readiness, without the labels that NodeWrights write."""
    meta = node.metadata
    labels = frozenset(item for item in meta.labels.items() if not item[0].startswith(keys.PER_CR_PREFIXES))
    ready = tuple(each.status for each in node.status.conditions if each.type == _READY)
    return (labels, node.status.node_info, ready)


def _freed_or_held(recorder: CR, change: Change[Node], crs: Collection[CR]) -> Iterable[str]:
    """Return the NodeWrights to reconcile after the NodeWright `recorder` has updated its progress on the node.

    Other NodeWrights are affected if `recorder` has just completed on the node, or is no longer complete there (ROL-17,
    RTR-1).

    NodeWrights with no work left on the node are omitted, unless `recorder` has `sequencing: all` or is
    runtime-required.
    """
    old, new, spec = change.old, change.new, recorder.spec
    if old is None or new is None or spec is None or is_deleting(recorder):
        return concerned_by_node(new, crs) if new is not None else ()
    if _stops_holding(recorder.name, old, new):
        return concerned_by_node(new, crs)
    if len(crs) == 1 or complete_by_state(recorder.name, spec, old) == complete_by_state(recorder.name, spec, new):
        return ()
    if spec.sequencing is Sequencing.ALL or spec.runtime_required:
        return concerned_by_node(new, crs)
    concerned = concerned_by_node(new, crs)
    return (
        cr.name
        for cr in crs
        if cr.name in concerned and (cr.spec is None or is_deleting(cr) or not complete_by_state(cr.name, cr.spec, new))
    )


def _stops_holding(cr: str, old: Node, new: Node) -> bool:
    """Whether the NodeWright lets later ones finish on the node (GUA-6), or has stopped working there (BUD-6)."""
    before, after = (node.metadata.annotations.get(keys.status_key(cr)) for node in (old, new))
    has_stopped = before == Status.IN_PROGRESS and after not in (Status.IN_PROGRESS, Status.COMPLETE)
    return has_stopped or wait_of(cr, old).yields != wait_of(cr, new).yields


def concerned_by_node(node: Node, crs: Collection[CR]) -> set[str]:
    """Return the NodeWrights that select the node or have an annotation on it.

    If one of these NodeWrights has `sequencing: all`, the result also includes all NodeWrights that run after it
    (ROL-17).
    """
    labels, bearers = node.metadata.labels, _bearers(node)
    concerned = [
        cr for cr in crs if cr.name in bearers or (cr.spec is not None and cr.spec.node_selectors.matches(labels))
    ]
    names = {cr.name for cr in concerned}
    first = min(
        (sort_key(cr) for cr in concerned if cr.spec is not None and cr.spec.sequencing is Sequencing.ALL), default=None
    )
    if first is not None:
        names |= {cr.name for cr in crs if sort_key(cr) > first}
    return names


def _bearers(node: Node) -> set[str]:
    """Return the names of the NodeWrights that have an annotation on the node."""
    return {
        key[len(prefix) :]
        for key in node.metadata.annotations
        for prefix in keys.PER_CR_PREFIXES
        if key.startswith(prefix)
    }


# --- what is in the operator's namespace ------------------------------------------------------------------------------


def _now_or_soon(controller: Controller, change: Change[Node], catalog: Catalog) -> Iterable[str]:
    """Return the NodeWrights to reconcile immediately after a node's change.

    If the change only records the start of a stage, return none and enqueue the affected NodeWrights with a delay.
    """
    concerned = concerned_by_change(change, catalog.crs())
    if not concerned or not stage_began(change):
        return concerned
    for name in concerned:
        controller.queue.add(name, after=UNHURRIED_SECONDS, trigger="Node")
    return ()


def _soon(controller: Controller, change: Change[Job] | Change[Pod], trigger: str) -> None:
    """Enqueue a delayed reconcile for a change of a Job or pod.

    Most such changes only show normal progress, and reconciling immediately for each would waste work. If a change is
    urgent, another trigger enqueues an immediate reconcile, which replaces the delayed one.
    """
    for name in {name: None for item in (change.old, change.new) if item is not None for name in by_cr(item)}:
        controller.queue.add(name, after=UNHURRIED_SECONDS, trigger=trigger)


def job_is_urgent(change: Change[Job]) -> bool:
    """Whether a Job disappeared, ended, failed an attempt, or had its labels or `suspend` changed."""
    old, new = change.old, change.new
    if new is None:
        return True
    if old is None:
        return new.finished
    return _outcome(old) != _outcome(new)


def _outcome(job: Job) -> Hashable:
    # The start of a deletion does not count: the name is not free until the Job is gone (JOB-8).
    verdicts = frozenset(
        each.type for each in job.status.conditions if each.status == "True" and each.type in _VERDICTS
    )
    return (job.metadata.uid, job.spec.suspend, job.status.failed, verdicts, tuple(sorted(job.metadata.labels.items())))


def pod_is_urgent(change: Change[Pod]) -> bool:
    """Whether a sign of failure in the pod's status appeared, changed or cleared. That needs an immediate reconcile."""
    return _trouble(change.old) != _trouble(change.new)


def _trouble(pod: Pod | None) -> Hashable:
    """Return the signs of failure in a pod, or None if it is healthy (JOB-5, JOB-14, JOB-15a)."""
    if pod is None:
        return None
    status = pod.status
    containers = tuple(
        (each.name, _wrong(each.state), _wrong(each.last_state), each.restart_count)
        for each in (*status.init_container_statuses, *status.container_statuses)
        if _wrong(each.state) or _wrong(each.last_state) or each.restart_count
    )
    disrupted = any(each.type == "DisruptionTarget" and each.status == "True" for each in status.conditions)
    if not (containers or disrupted or status.phase == "Failed" or status.reason):
        return None
    return (pod.metadata.uid, containers, disrupted, status.phase == "Failed", status.reason)


def _wrong(state: ContainerState) -> str:
    """Return a container's error. It is empty while the container starts or runs, and after it succeeds."""
    if state.terminated is not None and state.terminated.exit_code != 0:
        return f"{state.terminated.reason} {state.terminated.exit_code}"
    if state.waiting is not None and state.waiting.reason not in _STARTING:
        return state.waiting.reason
    return ""


def job_gives_way(change: Change[Job]) -> bool:
    """Whether a Job stopped blocking other NodeWrights on its node (INT-11).

    That happens when the Job is deleted, finished, suspended, or between attempts.
    """
    return change.new is None or (not holds_others(change.new) and (change.old is None or holds_others(change.old)))


def job_is_over(change: Change[Job]) -> bool:
    """Whether a Job has ended or is gone."""
    was_over = change.old is not None and change.old.finished
    return not was_over and (change.new is None or change.new.finished)


def _behind_a_deletion(stores: Stores, catalog: Catalog) -> Callable[[Job], Iterable[str]]:
    """Return a function that maps a Job to the NodeWrights that may be waiting for it during a deletion.

    If the Job's owner is being deleted, the function returns all NodeWrights on the Job's node. Otherwise it returns
    none. NodeWrights that run after the owner wait for its Jobs, even after the owner's annotations have been removed
    from the node (JOB-12).
    """

    def names(job: Job) -> Iterable[str]:
        owners = (stores.nodewrights.get(name) for name in by_cr(job))
        is_leaving = any(each is not None and each.metadata.deletion_timestamp is not None for each in owners)
        if not is_leaving:
            return ()
        nodes = [node for name in by_node(job) if (node := stores.nodes.get(name)) is not None]
        crs = catalog.crs()  # a long node name is not usable as a label, so the lookup may fail
        return {name for node in nodes for name in concerned_by_node(node, crs)} if nodes else [cr.name for cr in crs]

    return names


def _ended_without_job(stores: Stores) -> Callable[[Change[Pod]], bool]:
    """Return a predicate that is true when a pod ends after its Job was deleted.

    The next Job waits for that pod to end (B128).
    """

    def predicate(change: Change[Pod]) -> bool:
        old, new = change.old, change.new
        if old is None or _has_ended(old) or not (new is None or _has_ended(new)):
            return False
        jobs = (job for key in by_cr_and_node(old) for job in stores.jobs.by_index(BY_CR_AND_NODE, key))
        return all(job.metadata.uid != owner_uid(old.metadata) for job in jobs)

    return predicate


def _retry_began(stores: Stores) -> Callable[[Change[Pod]], bool]:
    """Return a predicate that is true when the pod of a retry starts its first container.

    Until that container starts, the node state shows the package as `erroring` (LIF-11).
    """

    def predicate(change: Change[Pod]) -> bool:
        new = change.new
        if new is None or not has_run(new) or (change.old is not None and has_run(change.old)):
            return False
        jobs = (job for key in by_cr_and_node(new) for job in stores.jobs.by_index(BY_CR_AND_NODE, key))
        return any(job.status.failed and job.metadata.uid == owner_uid(new.metadata) for job in jobs)

    return predicate


def _has_ended(pod: Pod) -> bool:
    return pod.status.phase in ("Succeeded", "Failed")


def _wanting_its_name(stores: Stores) -> Callable[[ConfigMap], Iterable[str]]:
    """Return a function that maps a ConfigMap to the NodeWrights that may need a ConfigMap of the same name.

    These are the NodeWrights whose name is a prefix of the ConfigMap's name (CON-16a).
    """

    def names(source: ConfigMap) -> Iterable[str]:
        return [name for name in list(stores.nodewrights.keys()) if source.metadata.name.startswith(f"{name.lower()}-")]

    return names


def vanished(change: Change[Any]) -> bool:
    """Whether an object was deleted.

    For example, a deleted node metadata ConfigMap needs a reconcile, while other changes to it can wait until the next
    Job is created (CON-16). A suspended Job stops blocking other NodeWrights when its pod is deleted (INT-11).
    """
    return change.new is None
