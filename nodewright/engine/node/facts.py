"""Computes `NodeFacts`: the Job results, package versions and progress of one node.

The facts depend neither on other nodes nor on the time. `evaluate` combines the other modules of this package. It is
pure, so the engine caches its result until an input object changes. The engine uses the result to decide on drains,
form batches and plan writes.
"""

import sys
from collections.abc import Iterable, Mapping
from enum import Enum, auto

import msgspec

from nodewright.api import keys
from nodewright.api.nodewright import InterruptType
from nodewright.engine.node.config_changes import ConfigTarget, follow_config, is_of_unknown_config, with_fixed_config
from nodewright.engine.node.cordon_needs import (
    behind_drain,
    comes_to_interrupt,
    has_rebooted,
    keeps_cordoned,
    runs_under_cordon,
)
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.evidence import Verdict
from nodewright.engine.node.findings import Inspected, read_findings
from nodewright.engine.node.health import follow_packages, holds_cordon
from nodewright.engine.node.if_needed import record_results, with_decision
from nodewright.engine.node.interrupt_group import Group, form_groups
from nodewright.engine.node.job_views import NodeJobs
from nodewright.engine.node.never_served import may_be_new
from nodewright.engine.node.owed import follow_interrupts, next_stage, owed_interrupts
from nodewright.engine.node.progress import PackageFacts, Progress
from nodewright.engine.node.reboot_requests import is_orphaned
from nodewright.engine.node.reboots import follow_reboots
from nodewright.engine.node.recording import Ended, Recorded
from nodewright.engine.node.reruns import follow_reruns
from nodewright.engine.node.stage_warnings import StageWarning, find_stage_warnings
from nodewright.engine.node.startable import packages_of, startable_of
from nodewright.engine.node.uninstall_lane import follow_cancels, follow_uninstalls
from nodewright.engine.node.unproven import barred, half_done, is_being_removed, is_unproven
from nodewright.engine.node.unresponsive import find_unresponsive, is_ready, is_silent
from nodewright.engine.node.version_changes import follow_versions, forget_unbegun
from nodewright.model import node_state, pick
from nodewright.model.health import NodeHealth, Phase, health_of
from nodewright.model.node_plan import JobCreate
from nodewright.model.node_state import Entry, Malformed, NodeState, State
from nodewright.model.objects import Node, Taint
from nodewright.model.pick import Pick
from nodewright.model.reason import Reason
from nodewright.model.wait import wait_of
from nodewright.workloads.claims import package_label

NO_CONFIGS: Mapping[str, ConfigTarget] = {}
_THROUGH = (Progress.COMPLETE, Progress.AWAY)


class Outcome(Enum):
    """The terminal outcome of a node in a batch (ROL-10)."""

    COMPLETE = auto()
    ERRORING = auto()
    BLOCKED = auto()


class NodeFacts(msgspec.Struct, frozen=True, eq=False, gc=False):
    """The state of one selected node with respect to one NodeWright.

    - `before`: the node state that is stored on the Node.
    - `entries`: that state after Job results and version changes are applied.
    - `packages`: the progress of each package, in dependency order.
    - `startable`: the packages that start as soon as the node is allowed to proceed.
    - `unfinished`: the node has an unfinished Job, so it counts against the budget (JOB-12).
    - `outcome`: set once the node cannot progress without an external change.
    """

    name: str
    label: str
    """The node's name as a label value on its Jobs."""
    node: Node
    before: NodeState
    entries: NodeState
    unsent: NodeState
    """`entries` without the effect of configuration changes. Used to decide whether a change may be applied."""
    malformed: str | None
    jobs: NodeJobs
    packages: tuple[PackageFacts, ...]
    ended: tuple[Ended, ...]
    pick: Pick | None
    ignored: bool
    untolerated: tuple[Taint, ...]
    complete: bool
    unfinished: bool
    own_cordon: bool
    startable: tuple[PackageFacts, ...]
    moving: bool
    failed: bool
    outcome: Outcome | None
    last_status: str
    preference: tuple[tuple[bool, int, int], bool, str]
    """The sort key for selecting nodes for a batch (ROL-13a)."""
    begun: bool
    """The NodeWright has an entry, a Job or a cordon on the node, or the node state cannot be read."""
    configured: bool = False
    """Whether any stored entry has a package configuration, a pending change to one, or an unknown configuration.

    This is computed from `before` alone, because `entries` depends on this value.
    """
    with_config: tuple[str, ...] = ()
    """The packages that started with a `configMap`, or whose configuration is unknown, according to `unsent`."""
    stage_warnings: tuple[StageWarning, ...] = ()
    group: Group | None = None
    """The shared interrupt that is due (INT-10). It is set even while something keeps the interrupt from starting."""
    cordon_needed: bool = False
    """The node must stay cordoned for an unfinished Job or for a package that has begun (INT-16)."""
    cordon_begun: bool = False
    """A started package has a remaining stage that needs the cordon.

    If the cordon is removed, it is restored (INT-3).
    """
    cordon_ahead: bool = False
    """A package that has not begun will need the cordon."""
    cordon_ahead_of_interrupt: bool = False
    """An interrupt is still to come, and the drain is checked again before it (INT-2a)."""
    rebooted: bool = False
    """The node has rebooted, and its packages have not been reset yet (RTR-5).

    No stage starts, and the node still counts against the budget.
    """
    own_reboot: bool = False
    """An interrupt of this NodeWright caused the reboot (RTR-6)."""
    set_aside: bool = False
    """The node is in a batch, has no running work, and the API server keeps rejecting writes to it.

    The batch does not wait for such a node (ROL-20a).
    """
    unavailable: bool = False
    """The node cannot serve, so it counts against the budget if it is unproven or has failed (GUA-1)."""
    unverified_reboot: bool = False
    """The NodeWright has rebooted the node, and `post-interrupt` has not succeeded yet (SAF-1)."""
    may_be_new: bool = False
    health: NodeHealth | None = None
    awaits_health: bool = False
    """Every package is complete, but the node is not: it is verifying, soaking or has failed a check (HLT-3)."""
    unproven: bool = False
    """A stage has begun, and the node has not completed since (GUA-1)."""
    barred: Reason | None = None
    """Why no stage may start: the node is being removed, or has lost a selected label."""
    asks_to_cordon: bool = False
    """The node is schedulable and its next step is a cordon, which needs an admission in the same reconcile (GUA-2)."""
    awaits_reboot: bool = False
    """The host may still reboot for a Job that is gone (SAF-5)."""
    inspected: Inspected | None = None
    at_rest: "NodeFacts | None" = None
    """Set if these facts only propose a repair: the node as it is, and stays until it is admitted (INS-6)."""
    aside_as: str = ""
    """How `Pick.overtook` names the node, while it is set aside and its own pick does not show that."""

    @property
    def is_blocked(self) -> bool:
        """Whether a taint, a lost label or the node's removal keeps stages from starting."""
        return bool(self.untolerated) or self.barred is not None

    @property
    def involved(self) -> bool:
        """Whether the NodeWright has begun work on the node, or must begin again after a reboot.

        The node's batch membership (`pick`) is valid only while this is true (ROL-13).
        """
        return self.begun or self.rebooted

    @property
    def is_member(self) -> bool:
        """Whether the node is in a batch: it was selected for one, has begun, and is not complete (ROL-10, ROL-13)."""
        return self.pick is not None and not self.pick.over and self.involved

    def is_tried_again(self, create: JobCreate) -> bool:
        """Whether a previous attempt to create this Job failed.

        In that case, the stored node state already has the Job's run token, the ID of this run of the stage.
        """
        return any(entry.run == create.run for entry in self.before.values())


_RANK: Mapping[str, int] = {"waiting": 0, "blocked": 2, "erroring": 3}


def _preference(scope: Scope, node: Node, last_status: str) -> tuple[tuple[bool, int, int], bool, str]:
    """Return the sort key that decides which nodes are selected first for a batch (ROL-13a).

    Nodes that cannot soak come last (GUA-4). Nodes that have waited longest for a window come first (GUA-6), then nodes
    that were deferred (WRK-4) or are soaking an earlier revision. The others are ordered by their last status: first
    `waiting`, then any status not named here, then `blocked`, then `erroring`. Ready nodes come first in each group.
    """
    rank, health = _RANK.get(last_status, 1), scope.spec.health
    if rank <= 1 and (scope.keys.hold_start in node.metadata.annotations or _was_soaking(scope, node)):
        rank = -1
    cannot_soak = health is not None and health.soak_seconds > 0 and node.spec.unschedulable
    queued = wait_of(scope.name, node).generation or sys.maxsize
    return ((cannot_soak, queued, rank), not is_ready(node), node.metadata.name)


def evaluate(
    scope: Scope,
    node: Node,
    views: NodeJobs,
    held: Mapping[str, Reason],
    configs: Mapping[str, ConfigTarget] = NO_CONFIGS,
    last: NodeFacts | None = None,
    *,
    reruns: NodeState | None = None,
) -> NodeFacts:
    """Compute the facts of a node.

    `held` has the packages that are blocked for a reason outside the node, such as a rejected ConfigMap. `configs` has
    the configuration that each package's pods mount, and the changes being applied. `last` is the previous result for
    this node and scope, and is used only to avoid repeated work. `reruns` are the entries of a proposed repair.
    """
    annotations = node.metadata.annotations
    before, malformed = _state_of(scope, node, last)
    own_pick = pick.pick_of(scope.name, node)
    request = None if own_pick is None else own_pick.reboot
    views = follow_reboots(scope.settings, node, before, views, overdue=request is not None and request.overdue)
    at_work = [view for view in views.own if not view.job.finished]
    unfinished = bool(at_work)
    ignored = node.metadata.labels.get(keys.IGNORE_LABEL) == "true"
    recorded = record_results(before, views.own) if views.own and malformed is None else Recorded(before, ())
    entries = unsent = recorded.entries
    packages: tuple[PackageFacts, ...] = ()
    group: Group | None = None
    inspected: Inspected | None = None
    if malformed is None:
        entries = unsent = _followed(scope, entries, views)
        if configs and entries:
            entries = follow_config(scope, entries, configs, ignored=ignored)
            views = with_fixed_config(entries, views, configs) if scope.withdraws_config else views
        entries = {**entries, **reruns} if reruns else entries
        packages = packages_of(scope.with_downgrades(entries), node, entries, views, held)
        inspected = read_findings(scope, node, packages, configs) if scope.inspects else None
        packages = tuple([with_decision(scope, each, inspected.findings if inspected else {}) for each in packages])
        packages, group = form_groups(scope, packages, views, node.metadata.name)
    own_cordon = annotations.get(scope.keys.cordon) == "true"
    left = [package for package in packages if package.progress not in _THROUGH]
    awaits_reboot = bool(scope.settings.reboot_confirm_timeout) and is_orphaned(request, node, views.interrupts)
    complete, progress = malformed is None and not left and not awaits_reboot, [package.progress for package in left]
    untolerated = _untolerated(scope, node, own_pick, (*before.values(), *entries.values()))
    # A Job whose package left the spec counts as running until it is gone (JOB-12). A failing Job does not (JOB-6).
    running = any(view.evidence.verdict is Verdict.RUNNING for view in at_work)
    moving = running or bool(views.abandoned) or Progress.RUNNING in progress or Progress.WAITING in progress
    startable = startable_of(packages, group, serial=scope.spec.serial, moving=moving)
    if awaits_reboot and not (group is not None and group.interrupt.type is InterruptType.REBOOT):
        moving, startable = True, ()
    failed = Progress.FAILED in progress
    under_way = [package for package in left if package.begun]
    last_status = annotations.get(scope.keys.status, "")
    begun = bool(entries) or bool(views.own) or own_cordon or malformed is not None or awaits_reboot
    health = follow_packages(scope, node, own_pick, done=complete, begun=begun)
    is_open = own_pick is not None and not own_pick.over
    unproven = is_unproven(own_pick, health, half_done=is_open and bool(half_done(scope, before.values())))
    bar = barred(scope, node, unproven=unproven)
    blocked = bool(untolerated) or bar is not None
    if is_open and left and not blocked and _was_soaking(scope, node):
        own_pick = None  # it is back in service, so its new work is admitted like any other node's (GUA-2)
    cordon_begun = any(runs_under_cordon(scope, p) for p in under_way)
    cannot_serve = node.spec.unschedulable or not is_ready(node) or (blocked and unproven)
    facts = NodeFacts(
        name=node.metadata.name,
        label=last.label if last is not None else keys.label_value(node.metadata.name),
        node=node,
        before=before,
        entries=entries,
        unsent=unsent,
        malformed=malformed,
        jobs=views,
        packages=packages,
        ended=recorded.ended,
        pick=own_pick,
        ignored=ignored,
        untolerated=untolerated,
        complete=complete,
        unfinished=unfinished,
        own_cordon=own_cordon,
        startable=startable,
        moving=moving,
        failed=failed,
        outcome=_outcome(
            complete=complete and not own_cordon and not running,
            ignored=ignored,
            shut=malformed is not None or blocked,
            holds_slot=unfinished or awaits_reboot or (malformed is not None and own_cordon),
            moves=moving or bool(startable) or (complete and own_cordon),
            failed=failed,
        ),
        last_status=last_status,
        preference=_preference(scope, node, last_status),
        begun=begun,
        configured=any(e.config or e.config_keys or is_of_unknown_config(e) for e in before.values()),
        with_config=tuple([e.name for e in unsent.values() if e.config or is_of_unknown_config(e)]),
        stage_warnings=warnings_of(node, views),
        group=group,
        cordon_needed=unfinished or awaits_reboot or any(keeps_cordoned(scope, p) for p in under_way),
        cordon_begun=cordon_begun,
        cordon_ahead_of_interrupt=any(comes_to_interrupt(scope, p) for p in under_way),
        cordon_ahead=any(not p.begun and keeps_cordoned(scope, p) for p in left),
        unavailable=scope.settings.failed_nodes_hold_budget and not ignored and cannot_serve,
        unverified_reboot=any(has_rebooted(scope, p, entries) for p in left),
        may_be_new=may_be_new(node, scope.settings),
        unproven=unproven,
        barred=bar,
        asks_to_cordon=not (node.spec.unschedulable or blocked or _is_being_interrupted(views))
        and (cordon_begun or any(behind_drain(scope, p) for p in startable)),
        awaits_reboot=awaits_reboot,
        inspected=inspected,
    )
    if facts.unavailable and facts.outcome is None and not complete and scope.is_batched and is_silent(node):
        # A failed node whose kubelet is down would hold its batch with work that cannot start (SAF-3).
        has_failed = own_pick is not None and own_pick.outcome == "erroring" and facts.begun
        facts = msgspec.structs.replace(facts, outcome=Outcome.ERRORING) if has_failed else facts
    return facts if health is None else with_health(facts, health)


def with_health(facts: NodeFacts, health: NodeHealth) -> NodeFacts:
    """Return the node's facts updated for this health state.

    The node is complete only once it has passed its health checks (HLT-3 to HLT-5).
    """
    keeps_cordon = facts.own_cordon and holds_cordon(health)
    if not (facts.complete or facts.awaits_health):
        outcome, needed = facts.outcome, facts.cordon_needed or keeps_cordon
        if facts.is_blocked and facts.unproven and facts.is_member and not (facts.ignored or facts.unfinished):
            if health.phase is Phase.FAILED:
                outcome = Outcome.ERRORING
            elif facts.unavailable and facts.pick and facts.pick.is_open and not is_being_removed(facts.node):
                outcome = None  # its batch waits until the obstacle is gone or has failed the node (GUA-1)
        return msgspec.structs.replace(facts, health=health, cordon_needed=needed, outcome=outcome)
    passed, failed = health.phase is Phase.PASSED, health.phase is Phase.FAILED
    return msgspec.structs.replace(
        facts,
        health=health,
        complete=passed,
        awaits_health=not passed,
        cordon_needed=facts.unfinished or keeps_cordon,
        outcome=_outcome(
            complete=passed and not facts.own_cordon and not facts.moving,
            ignored=facts.ignored,
            shut=False,  # the checks decide about a blocked node
            holds_slot=facts.unfinished,
            moves=facts.moving or not failed,
            failed=failed,
        ),
    )


def _was_soaking(scope: Scope, node: Node) -> bool:
    stored = health_of(scope.name, node)
    return stored is not None and stored.phase is Phase.SOAKING


def _is_being_interrupted(views: NodeJobs) -> bool:
    return any(not (view.job.finished or view.job.spec.suspend or view.terminating) for view in views.interrupts)


def warnings_of(node: Node, views: NodeJobs) -> tuple[StageWarning, ...]:
    """Return the warnings about the node's stuck stages, including warnings that apply only from a future time."""
    if not views.own and not views.abandoned:
        return ()
    return (*find_unresponsive(node, views.own), *find_stage_warnings(node, views.own, views.abandoned))


def _state_of(scope: Scope, node: Node, last: NodeFacts | None) -> tuple[NodeState, str | None]:
    """Return the stored node state, and its parse error if any."""
    text = node.metadata.annotations.get(scope.keys.state)
    if last is not None and last.node.metadata.annotations.get(scope.keys.state) == text:
        return last.before, last.malformed
    parsed = node_state.parse(text)
    return ({}, parsed.message) if isinstance(parsed, Malformed) else (parsed, None)


def _outcome(
    *, complete: bool, ignored: bool, shut: bool, holds_slot: bool, moves: bool, failed: bool
) -> Outcome | None:
    """Return the outcome of a node in a batch, or None while the node is still in progress.

    A node with an untolerated taint or malformed state stays in progress while it has an unfinished Job. An ignored
    node is blocked immediately (ROL-2, ROL-3, ROL-10, LIF-4).
    """
    if complete:
        return Outcome.COMPLETE
    if ignored:
        return Outcome.BLOCKED
    if shut:
        return None if holds_slot else Outcome.BLOCKED
    if moves:
        return None
    return Outcome.ERRORING if failed else Outcome.BLOCKED


def _untolerated(scope: Scope, node: Node, own_pick: Pick | None, entries: Iterable[Entry]) -> tuple[Taint, ...]:
    """Return the untolerated taints that block the node (ROL-3).

    The not-ready and unreachable taints do not block a node that is in progress. `entries` has both the stored and the
    new entries, so that a node still counts as in progress between two stages.
    """
    if not node.spec.taints:
        return ()
    lasting, lifecycle = scope.untolerated(node.spec.taints)
    exempt = own_pick is not None and not own_pick.over and any(_at_work(scope, entry) for entry in entries)
    return lasting if exempt else (*lasting, *lifecycle)


def _at_work(scope: Scope, entry: Entry) -> bool:
    """Whether the entry is in a stage or between two stages (LIF-11).

    The time between stages counts because a reboot's Job ends just as the node goes down.
    """
    if entry.state is not State.COMPLETE:
        return entry.state in (State.IN_PROGRESS, State.ERRORING)
    package = scope.spec.packages.get(entry.name)
    return next_stage(entry) is not None or (package is not None and bool(owed_interrupts(entry, package)))


def _followed(scope: Scope, entries: NodeState, views: NodeJobs) -> NodeState:
    entries = follow_cancels(scope.with_downgrades(entries), entries)
    label_of = {key: package_label(e.name, e.version) for key, e in entries.items()}
    entries = forget_unbegun(scope, entries, label_of, views.own)
    scope = scope.with_downgrades(entries)
    entries = follow_versions(scope, entries, {v.claim.package for v in views.own}, label_of)
    entries = follow_interrupts(scope.spec.packages, entries)
    entries = follow_reruns(scope.spec.packages, entries)
    return follow_uninstalls(scope, entries, views) if entries else entries
