"""Finds what blocks the deletion of a NodeWright (CHG-12, invariant 6).

The cause is reported in the conditions `DeletionBlocked` and `Stalled`, and in one Warning event.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from nodewright.api import keys
from nodewright.api.status import Status
from nodewright.engine.disruption.drain import Drain, Phase
from nodewright.engine.disruption.drain_reason import why_drain
from nodewright.engine.node.cr_scope import NodeKeys, fault_texts
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.progress import seconds
from nodewright.engine.node.stage_warnings import DELETION_GRACE_SECONDS, StageWarning
from nodewright.engine.node.unresponsive import is_ready
from nodewright.engine.status.conditions import Wanted, first_names, merge
from nodewright.engine.status.warnings import Key, Reported
from nodewright.model import node_state
from nodewright.model.node_plan import Event, EventType
from nodewright.model.node_state import Malformed
from nodewright.model.objects import Node
from nodewright.model.outcome import Mode, NodeOutcome
from nodewright.model.plan import StatusDraft
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import CR, Snapshot
from nodewright.model.write_key import node_key

CONDITION: Final = "DeletionBlocked"
_WITHOUT: Final = "set uninstall.enabled and uninstall.apply to false to skip the uninstall"


@dataclass(frozen=True, slots=True)
class Blocked:
    """Why a deletion waits. `message` lists the causes and their nodes."""

    reason: str
    message: str
    stalls: bool = True
    """False if every cause can end by itself, or was asked for by a MaintenancePolicy (GUA-7)."""


def find_causes(
    snapshot: Snapshot, terminating: Iterable[StageWarning], unclean: Iterable[Node], now: float
) -> tuple[Blocked | None, list[float]]:
    """Return what blocks the deletion, and the times at which to check again.

    `terminating` describes the unfinished Jobs that are being deleted. `unclean` lists the nodes that the operator
    still has to clean up. Such a Job or node counts as blocking once it has taken more than a minute.
    """
    causes, wakes = [], []
    stuck = set()
    for warning in terminating:
        if warning.due <= now:
            stuck.add(warning.node)
        else:
            wakes.append(warning.due)
    if stuck:
        where = first_names(sorted(stuck), "node")
        causes.append(
            f"Jobs are stuck terminating on {where}: the kubelet may be down, or their pods have a finalizer; "
            "recover the node, delete it, or, if the machine is off, delete the pods with --force"
        )
    refused = {n.name: answer.text for n in unclean if (answer := snapshot.refused.get(node_key(n.name))) is not None}
    patience = seconds(snapshot.cr.meta.deletion_timestamp) + DELETION_GRACE_SECONDS
    if refused and now < patience:
        wakes.append(patience)
    elif refused:
        name = min(refused)
        causes.append(f"cannot update {first_names(list(refused), 'node')} ({name}: {refused[name]})")
    return (Blocked("UninstallPending", "; ".join(causes)) if causes else None), wakes


def held_nodes(held: Mapping[str, Reason], other: Blocked | None, *, stalls: bool) -> Blocked:
    """Report the nodes whose cordon cannot be removed while another controller holds them (OTH-5)."""
    first = held[min(held)]
    text = f"the cordon stays on {first_names(sorted(held), 'node')} ({first.text}); unblocks when {first.release}"
    if other is None:
        return Blocked(first.code.value, text, stalls)
    return Blocked(other.reason, f"{other.message}; {text}", stalls or other.stalls)


def without_spec(cr: CR, pending: list[Node], other: Blocked | None) -> Blocked:
    """Report that a deletion's uninstalls cannot run because the NodeWright's spec is unreadable.

    An uninstall never starts from a spec that is only partly readable. The message of `other`, if given, is appended.
    """
    where = first_names([node.name for node in pending], "node")
    text = f"uninstalls are pending on {where}, and the spec cannot be read ({fault_texts(cr.faults)})"
    text += f"; fix the spec, or {_WITHOUT}"
    return Blocked("UninstallPending", f"{text}; {other.message}" if other is not None else text)


_HOLDS: Final = frozenset({
    Code.REVERTED,
    Code.IGNORED, Code.TAINT, Code.STAGE_FAILED, Code.DRAIN_TIMEOUT, Code.DRAIN_BLOCKED, Code.PROTECTED_PODS,
    Code.JOB_NAME_TAKEN, Code.JOB_REFUSED, Code.CONFIG_REFUSED, Code.WRITE_FAILED, Code.NEVER_ACKNOWLEDGED,
    Code.POD_NOT_CREATED, Code.POD_WAITING, Code.CONFIG_TAKEN, Code.IMAGE_PULL, Code.OVERDUE, Code.BUDGET_ZERO,
    Code.INVALID_SPEC, Code.UNRESPONSIVE, Code.NODES_BUSY, Code.OUTSIDE_WINDOW, Code.FROZEN, Code.BUDGET_EXHAUSTED,
    Code.DOMAIN_BUSY, Code.DOMAIN_TOO_LARGE, Code.BUDGET_USED_UP, Code.HELD_BY_CONTROLLER, Code.REPLICA_NOT_READY,
    Code.DRAIN_DEFERRED, Code.PREDECESSOR,
})  # fmt: skip
"""The reasons that can block an uninstall for a long time. All others resolve without help."""
_PASSING: Final = frozenset({
    Code.DRAIN_BLOCKED, Code.PROTECTED_PODS, Code.NODES_BUSY, Code.OUTSIDE_WINDOW, Code.FROZEN, Code.BUDGET_EXHAUSTED,
    Code.DOMAIN_BUSY, Code.AWAITING_REBOOT, Code.RUNNING, Code.HELD_BY_CONTROLLER, Code.REPLICA_NOT_READY,
    Code.PREDECESSOR,
})  # fmt: skip
_OF_A_DOWN_NODE: Final = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")


def pending_causes(
    cr: CR,
    pending: list[Node],
    facts: Mapping[str, NodeFacts],
    outcomes: Mapping[str, NodeOutcome],
    drains: Mapping[str, Drain],
    mode: Mode,
    other: Blocked | None,
) -> Blocked | None:
    """Return what blocks the uninstalls of a NodeWright that is being deleted, or None (CHG-12).

    `other` has the causes that the caller has already found. They are included in the result.
    """
    own = NodeKeys.of(cr.name)
    found: list[Blocked] = []
    malformed = [
        n.name for n in pending if isinstance(node_state.parse(n.metadata.annotations.get(own.state)), Malformed)
    ]
    if malformed:
        where = first_names(malformed, "node")
        text = f"node state is not readable on {where}: repair or remove the annotation {own.state}, or {_WITHOUT}"
        found.append(Blocked("MalformedNodeState", text))
    readable = [node for node in pending if node.name not in malformed]
    if mode is not Mode.RUN and readable:
        kind = "PausedWithPendingUninstall" if mode is Mode.PAUSED else "DisabledWithPendingUninstall"
        where = first_names([node.name for node in readable], "node")
        text = f"uninstalls are pending on {where}, but {_switched_off(cr)}, or {_WITHOUT}"
        found.append(Blocked(kind, text))
    by_text: dict[str, list[str]] = {}
    for node in readable if mode is Mode.RUN else ():
        for cause in _causes(node, facts.get(node.name), outcomes.get(node.name), drains.get(node.name)):
            by_text.setdefault(cause, []).append(node.name)
    if by_text:
        causes = "; ".join(f"{text} ({first_names(names, 'node')})" for text, names in sorted(by_text.items())[:10])
        stuck = {name for names in by_text.values() for name in names}
        stalls = any(
            _needs_user(outcomes.get(node.name)) and not _is_returning(cr, node, outcomes.get(node.name))
            for node in readable
            if node.name in stuck
        )
        found.append(Blocked("UninstallPending", f"{causes}; fix the cause, or {_WITHOUT}", stalls))
    found += [other] if other is not None else []
    if (
        not found
        and shows_blocked(cr)
        and (
            any(drain.phase is Phase.UNKNOWN for drain in drains.values())
            or any(_tries_again(item, outcomes.get(name)) for name, item in facts.items())
        )
    ):
        # After a restart, keep the published condition until the pods are listed and rejected Jobs are retried.
        shown = _published(cr, CONDITION)
        return Blocked(
            str(shown.get("reason", "")),
            str(shown.get("message", "")),
            _published(cr, "Stalled").get("status") == "True",
        )
    message = "; ".join(each.message for each in found)
    return Blocked(found[0].reason, message, any(each.stalls for each in found)) if found else None


def _needs_user(outcome: NodeOutcome | None) -> bool:
    reason = outcome.reason if outcome is not None else None
    return reason is None or reason.code not in _PASSING or bool(reason.field)


def _is_returning(cr: CR, node: Node, outcome: NodeOutcome | None) -> bool:
    """Whether the node is only down for another NodeWright's change, or is back and has yet to lose its taints."""
    reason, shown = outcome.reason if outcome is not None else None, node.metadata.annotations
    is_down = reason is not None and reason.taints and all(each.key in _OF_A_DOWN_NODE for each in reason.taints)
    if reason is not None and reason.code in _HOLDS and not is_down:
        return False
    if is_down and is_ready(node):
        return True
    others = (key.removeprefix(keys.CORDON_PREFIX) for key in shown if key.startswith(keys.CORDON_PREFIX))
    return any(each != cr.name and shown.get(keys.status_key(each)) == Status.IN_PROGRESS for each in others)


def _switched_off(cr: CR) -> str:
    """Say whether the NodeWright is paused, disabled or both, and which annotations the user must remove."""
    switches = {keys.PAUSE: "paused", keys.DISABLE: "disabled"}
    found = {key: word for key, word in switches.items() if cr.meta.annotations.get(key) == "true"}
    annotations = "annotations" if len(found) > 1 else "annotation"
    return f"the NodeWright is {' and '.join(found.values())}: remove the {annotations} {' and '.join(found)}"


def _tries_again(facts: NodeFacts, outcome: NodeOutcome | None) -> bool:
    """Whether the node's plan creates a Job whose previous creation failed."""
    return outcome is not None and any(facts.is_tried_again(create) for create in outcome.plan.creates)


def _causes(node: Node, facts: NodeFacts | None, outcome: NodeOutcome | None, drain: Drain | None) -> Iterable[str]:
    """Return messages that say why the node's uninstall is stuck.

    They also cover any other package that failed permanently on the node, and anything that blocks the node's drain.
    """
    reason = outcome.reason if outcome is not None else None
    if reason is not None and reason.code in _HOLDS:
        others = [p.reason for p in (facts.packages if facts is not None else ())]
        failed = [each for each in others if each is not None and each.code is Code.STAGE_FAILED]
        held = why_drain(drain, node) if drain is not None else None
        return dict.fromkeys(each.text for each in (reason, *failed, held) if each is not None and each.code in _HOLDS)
    if reason is not None and reason.code is Code.JOB_NOT_DELETED and facts is not None and facts.jobs.abandoned:
        return (reason.text,)  # `find_causes` reports Jobs that are stuck terminating
    ready = next((c.status for c in node.status.conditions if c.type == "Ready"), "True")
    causes = [] if ready == "True" else ["the node is not Ready, so no Job can run on it"]
    reboot = facts.jobs.endless_reboot() if facts is not None else ""
    return (
        [*causes, f"interrupt Job {reboot} reboots the node and has no deadline, so it runs until it succeeds"]
        if reboot
        else causes
    )


def shows_blocked(cr: CR) -> bool:
    """Whether the NodeWright's status has the condition `DeletionBlocked` set to True."""
    return _published(cr, CONDITION).get("status") == "True"


def tell_blocked(cr: CR, blocked: Blocked | None, reported: Reported, active: dict[Key, Event]) -> None:
    """If the deletion is blocked, add a `DeletionBlocked` Warning event to `active`."""
    if blocked is None:
        return
    key = (CONDITION, "", "")
    active[key] = Event(EventType.WARNING, CONDITION, "Reconcile", f"the deletion is blocked: {blocked.message}")
    if shows_blocked(cr):
        reported.add(key)  # emitted before this operator started


def conditions(blocked: Blocked | None) -> tuple[Wanted, ...]:
    """Return the conditions that report a blocked deletion."""
    if blocked is None:
        return ()
    stalled = [Wanted("Stalled", blocked.message, CONDITION)] if blocked.stalls else []
    return (Wanted(CONDITION, blocked.message, blocked.reason), *stalled)


def draft(cr: CR, blocked: Blocked | None, now: float) -> StatusDraft | None:
    """Return the status with `DeletionBlocked` set or resolved, or None if there is nothing to report."""
    if blocked is None and not shows_blocked(cr):
        return None

    def build() -> dict[str, Any]:
        wanted = (*_ready(cr), *conditions(blocked))
        merged = merge(cr.published.get("conditions"), wanted, generation=cr.meta.generation, now=now)
        return {**cr.published, "conditions": merged, "observedGeneration": cr.meta.generation}

    return StatusDraft(str(cr.published.get("status", "unknown")), build)


def _ready(cr: CR) -> list[Wanted]:
    """Return the `Ready` condition unchanged from the current status. A deletion does not recompute it."""
    ready = _published(cr, "Ready")
    if not ready:
        return []
    text, reason = str(ready.get("message", "")), str(ready.get("reason", ""))
    return [Wanted("Ready", text, reason, status=ready.get("status") == "True")]


def _published(cr: CR, type_: str) -> Mapping[str, Any]:
    old = cr.published.get("conditions")
    found = (c for c in old if isinstance(c, dict) and c.get("type") == type_) if isinstance(old, list) else iter(())
    return next(found, {})
