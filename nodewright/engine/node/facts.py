"""Computes `NodeFacts`: the Job results, package versions and progress of one node.

The facts depend neither on other nodes nor on the time. `evaluate` combines the other modules of this package. It is
pure, so the engine caches its result until an input object changes. The engine uses the result to decide on drains,
form batches and plan writes.
"""

from collections.abc import Iterable, Mapping
from enum import Enum, auto

import msgspec

from nodewright.api import keys
from nodewright.api.nodewright import InterruptType
from nodewright.engine.node.config_changes import ConfigTarget, follow_config, is_of_unknown_config
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.evidence import Verdict
from nodewright.engine.node.health import follow_packages, holds_cordon
from nodewright.engine.node.install_lane import next_stage, package_facts
from nodewright.engine.node.interrupt_group import Group, form_groups
from nodewright.engine.node.job_views import NodeJobs
from nodewright.engine.node.never_served import may_be_new
from nodewright.engine.node.owed import follow_interrupts, needs_cordon, owed_interrupts
from nodewright.engine.node.progress import PackageFacts, Progress
from nodewright.engine.node.reboots import follow_reboots
from nodewright.engine.node.recording import Ended, Recorded, record
from nodewright.engine.node.reruns import follow_reruns
from nodewright.engine.node.stage_warnings import StageWarning, find_stage_warnings
from nodewright.engine.node.uninstall_lane import follow_cancels, follow_uninstalls, uninstall_facts
from nodewright.engine.node.unresponsive import find_unresponsive, is_ready, is_silent
from nodewright.engine.node.version_changes import follow_versions, forget_unbegun
from nodewright.model import node_state, pick
from nodewright.model.health import NodeHealth, Phase
from nodewright.model.node_plan import JobCreate
from nodewright.model.node_state import Entry, Malformed, NodeState, Stage, State
from nodewright.model.objects import Node, Taint
from nodewright.model.pick import Pick
from nodewright.model.reason import Code, Reason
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
    preference: tuple[int, bool, str]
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
    """The node is unschedulable or not Ready, so it counts against the budget if it has failed (SAF-1)."""
    unverified_reboot: bool = False
    """The NodeWright has rebooted the node, and `post-interrupt` has not succeeded yet (SAF-1)."""
    may_be_new: bool = False
    health: NodeHealth | None = None
    awaits_health: bool = False
    """Every package is complete, but the node is not: it is verifying, soaking or has failed a check (HLT-3)."""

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


def _preference(node: Node, last_status: str, *, was_deferred: bool = False) -> tuple[int, bool, str]:
    """Return the sort key that decides which nodes are selected first for a batch (ROL-13a).

    Nodes that were deferred because of protected pods come first (WRK-4). The other nodes are ordered by their last
    status: first `waiting`, then any status not named here, then `blocked`, then `erroring`. Within each group, Ready
    nodes come first.
    """
    rank = _RANK.get(last_status, 1)
    return (-1 if was_deferred and rank <= 1 else rank, not is_ready(node), node.metadata.name)


def evaluate(
    scope: Scope,
    node: Node,
    views: NodeJobs,
    held: Mapping[str, Reason],
    configs: Mapping[str, ConfigTarget] = NO_CONFIGS,
    last: NodeFacts | None = None,
) -> NodeFacts:
    """Compute the facts of a node.

    `held` has the packages that are blocked for a reason outside the node, such as a rejected ConfigMap. `configs` has
    the configuration that each package's pods mount, and the changes being applied. `last` is the previous result for
    this node and scope, and is used only to avoid repeated work.
    """
    annotations = node.metadata.annotations
    before, malformed = _state_of(scope, node, last)
    views = follow_reboots(scope.settings, node, before, views)
    at_work = [view for view in views.own if not view.job.finished]
    unfinished = bool(at_work)
    ignored = node.metadata.labels.get(keys.IGNORE_LABEL) == "true"
    recorded = record(before, views.own) if views.own and malformed is None else Recorded(before, ())
    entries = unsent = recorded.entries
    packages: tuple[PackageFacts, ...] = ()
    group: Group | None = None
    if malformed is None:
        entries = unsent = _followed(scope, entries, views)
        if configs and entries:
            entries = follow_config(scope, entries, configs, ignored=ignored)
        packages, group = form_groups(scope, _packages(scope, node, entries, views, held), views, node.metadata.name)
    own_pick = pick.parse(annotations.get(scope.keys.pick))
    own_cordon = annotations.get(scope.keys.cordon) == "true"
    left = [package for package in packages if package.progress not in _THROUGH]
    complete, progress = malformed is None and not left, [package.progress for package in left]
    untolerated = _untolerated(scope, node, own_pick, (*before.values(), *entries.values()))
    # A Job whose package left the spec counts as running until it is gone (JOB-12). A failing Job does not (JOB-6).
    running = any(view.evidence.verdict is Verdict.RUNNING for view in at_work)
    moving = running or bool(views.abandoned) or Progress.RUNNING in progress or Progress.WAITING in progress
    startable = _startable(packages, group, serial=scope.spec.serial, moving=moving)
    failed = Progress.FAILED in progress
    under_way = [package for package in left if package.begun]
    last_status = annotations.get(scope.keys.status, "")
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
            shut=malformed is not None or bool(untolerated),
            holds_slot=unfinished or (malformed is not None and own_cordon),
            moves=moving or bool(startable) or (complete and own_cordon),
            failed=failed,
        ),
        last_status=last_status,
        preference=_preference(node, last_status, was_deferred=scope.keys.hold_start in annotations),
        begun=bool(entries) or bool(views.own) or own_cordon or malformed is not None,
        configured=any(e.config or e.config_keys or is_of_unknown_config(e) for e in before.values()),
        with_config=tuple([e.name for e in unsent.values() if e.config or is_of_unknown_config(e)]),
        stage_warnings=warnings_of(node, views),
        group=group,
        cordon_needed=unfinished or any(_needs_cordon(scope, p) for p in under_way),
        cordon_begun=any(_runs_under_cordon(scope, p) for p in under_way),
        cordon_ahead_of_interrupt=any(_comes_to_interrupt(scope, p) for p in under_way),
        cordon_ahead=any(not p.begun and _needs_cordon(scope, p) for p in left),
        unavailable=_counts_failures(scope) and not ignored and (node.spec.unschedulable or not is_ready(node)),
        unverified_reboot=any(_has_rebooted(scope, p, entries) for p in left),
        may_be_new=may_be_new(node, scope.settings),
    )
    if facts.unavailable and facts.outcome is None and not complete and scope.is_batched and is_silent(node):
        # A failed node whose kubelet is down would hold its batch with work that cannot start (SAF-3).
        has_failed = own_pick is not None and own_pick.outcome == "erroring" and facts.begun
        facts = msgspec.structs.replace(facts, outcome=Outcome.ERRORING) if has_failed else facts
    health = follow_packages(scope, node, own_pick, done=complete, begun=facts.begun)
    return facts if health is None else with_health(facts, health)


def with_health(facts: NodeFacts, health: NodeHealth) -> NodeFacts:
    """Return the node's facts updated for this health state.

    The node is complete only once it has passed its health checks (HLT-3 to HLT-5).
    """
    keeps_cordon = facts.own_cordon and holds_cordon(health)
    if not (facts.complete or facts.awaits_health):
        return msgspec.structs.replace(facts, health=health, cordon_needed=facts.cordon_needed or keeps_cordon)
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
            shut=False,  # checks need no pod of ours, so no taint blocks them
            holds_slot=facts.unfinished,
            moves=facts.moving or not failed,
            failed=failed,
        ),
    )


def _counts_failures(scope: Scope) -> bool:
    return scope.settings.failed_nodes_hold_budget and not scope.deleting


def _has_rebooted(scope: Scope, package: PackageFacts, entries: NodeState) -> bool:
    """Whether the package, in any of its versions, has rebooted the node and has not completed `post-interrupt`."""
    interrupt = scope.spec.packages[package.name].interrupt
    if interrupt is None or interrupt.type is not InterruptType.REBOOT:
        return False
    return any(entry.name == package.name and _awaits_post_interrupt(entry) for entry in entries.values())


def _awaits_post_interrupt(entry: Entry) -> bool:
    if entry.stage is Stage.POST_INTERRUPT:
        return entry.state in (State.IN_PROGRESS, State.ERRORING)
    return entry.at(Stage.INTERRUPT, State.COMPLETE)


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


def _needs_cordon(scope: Scope, package: PackageFacts) -> bool:
    if package.entry is None or package.stage is None:
        return False
    return package.progress is Progress.FAILED or needs_cordon(
        package.entry, package.stage, scope.spec.packages[package.name]
    )


def _runs_under_cordon(scope: Scope, package: PackageFacts) -> bool:
    """Whether a remaining stage of the package needs the cordon (INT-1). A failed package does not count."""
    if package.progress is Progress.FAILED or package.entry is None or package.stage is None:
        return False
    if package.stage is Stage.UNINSTALL:
        return scope.spec.packages[package.name].interrupt is not None
    return needs_cordon(package.entry, package.stage, scope.spec.packages[package.name])


def _comes_to_interrupt(scope: Scope, package: PackageFacts) -> bool:
    """Whether the package has a pending interrupt that is not running yet."""
    if package.entry is None or package.progress is Progress.FAILED:
        return False
    if package.progress is Progress.RUNNING and package.stage in (Stage.INTERRUPT, Stage.UNINSTALL_INTERRUPT):
        return False
    waits = package.stage in (Stage.UNINSTALL, Stage.UNINSTALL_INTERRUPT) and _runs_under_cordon(scope, package)
    return waits or bool(owed_interrupts(package.entry, scope.spec.packages[package.name]))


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
    entries = follow_cancels(scope, entries)
    label_of = {key: package_label(e.name, e.version) for key, e in entries.items()}
    entries = forget_unbegun(scope, entries, label_of, views.own)
    entries = follow_versions(scope, entries, {v.claim.package for v in views.own}, label_of)
    entries = follow_interrupts(scope.spec.packages, entries)
    entries = follow_reruns(scope.spec.packages, entries)
    return follow_uninstalls(scope, entries, views) if entries else entries


def _packages(
    scope: Scope, node: Node, entries: NodeState, views: NodeJobs, held: Mapping[str, Reason]
) -> tuple[PackageFacts, ...]:
    done: dict[str, str] = {}
    facts: list[PackageFacts] = []
    leaving = scope.uninstalls
    if not scope.deleting:  # a deletion releases every package that it does not uninstall (CHG-12)
        leaving |= {entry.name for entry in entries.values() if entry.stage.is_uninstall}
    for name in scope.order:
        reason = scope.obstacles.of(name) or held.get(name)
        entry = uninstall_facts(scope, name, entries, views, node=node.name, held=reason) if name in leaving else None
        if entry is None and scope.deleting:
            entry = PackageFacts(name, Progress.AWAY)  # no install stage starts during a deletion (CHG-11)
        if entry is None:
            entry = package_facts(scope, name, entries, views, node=node.name, done=done, held=reason)
        if entry.progress is Progress.COMPLETE:
            done[name] = scope.spec.packages[name].version
        facts.append(entry)
    return tuple(facts)


def _startable(
    packages: tuple[PackageFacts, ...], group: Group | None, *, serial: bool, moving: bool
) -> tuple[PackageFacts, ...]:
    """Return the packages whose next stage may start now (LIF-7).

    Without `serial`, these are all packages that are ready to start. With `serial`, only one package runs at a time. A
    package that has started then blocks the others, unless it has failed permanently, waits for a dependency, or waits
    for a shared interrupt. `moving` means that some package is running or waiting for its old Job, even a package that
    has left the spec.

    While an interrupt is ready to start, no other stage starts, and the interrupt waits for running stages
    to end (INT-11).
    """
    due = tuple(package for package in packages if package.progress is Progress.DUE)
    if group is not None:
        return tuple(package for package in due if package.name == group.winner and package.stage is group.stage)
    if not serial:
        return due
    if moving:
        return ()
    begun = [package for package in packages if package.begun and _has_to_end_first(package)]
    if begun:
        return tuple(package for package in begun if package.progress is Progress.DUE)[:1]
    return due[:1]


def _has_to_end_first(package: PackageFacts) -> bool:
    waits_for_another = package.reason is not None and package.reason.code is Code.DEPENDENCY
    return package.progress is Progress.DUE or (package.progress is Progress.HELD and not waits_for_another)
