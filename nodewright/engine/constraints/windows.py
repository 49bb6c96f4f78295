"""Enforces the maintenance windows and freezes of MaintenancePolicies (WIN).

Disruptive work starts on a node only while all its policies have an open window. During a freeze, no work starts.
"""

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from typing import NamedTuple

from nodewright.api import keys
from nodewright.api.calendar import next_common_window, next_opening
from nodewright.api.instants import parse_instant
from nodewright.engine.constraints.interface import Hold, HoldCondition, Situation, is_at_work
from nodewright.engine.disruption.disruptive import has_begun_disruption, is_disruptive, is_rescued
from nodewright.engine.disruption.drain import Phase
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.progress import Progress
from nodewright.engine.rollout.membership import Membership, membership_of
from nodewright.engine.rollout.out_of_service import has_failed
from nodewright.model.deferrals import Deferrals
from nodewright.model.maintenance import Maintenance
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import CR
from nodewright.model.times import rfc3339

_REASONS_SHOWN = 5


class _Closure(NamedTuple):
    """Why a node may not start now: a maintenance window is closed or about to close, or a freeze is active."""

    reason: Reason
    is_closed: bool
    """False while a window is still open, but has less than `minRemaining` left."""
    has_window: bool = True


def hold(situation: Situation) -> Hold | None:
    """Block the nodes that are outside their maintenance window or under a freeze.

    A node that is already in a batch leaves the batch if its disruptive work has not begun.
    """
    now = situation.now
    policies = [each for each in situation.snapshot.maintenance if not each.calendar.is_trivial]
    if not policies:
        return None
    if (until := urgent_until(situation.snapshot.cr, now)) is not None:
        return Hold(ask_again_at=until)
    deadline = min(filter(None, (each.calendar.next_boundary(now) for each in policies)), default=None)
    if all(each.calendar.admits(now) for each in policies):
        return Hold(ask_again_at=deadline)
    held = _Held({}, {}, set(), set())
    for node, closure in _closed_nodes(situation, policies):
        held.add(situation, node, closure)
    reasons = {name: closure.reason for name, closure in held.nodes.items()}
    return Hold(
        nodes=reasons,
        stops_work=True,
        give_back=held.give_back,
        parked=held.parked,
        deferrals=Deferrals(
            watched=frozenset(held.closing if situation.scope.spec.workloads.honor_pod_annotation else ())
        ),
        conditions=tuple(_conditions(Counter(held.nodes.values()))),
        ask_again_at=deadline,
    )


def urgent_until(cr: CR, now: float) -> float | None:
    """Return when the NodeWright's `urgent-until` annotation expires, or None if it is not in effect.

    Until that time, the NodeWright ignores maintenance windows and freezes (WIN-6).
    """
    until = parse_instant(cr.meta.annotations.get(keys.URGENT_UNTIL, ""))
    return until if until is not None and now < until else None


@dataclass(frozen=True, slots=True)
class _Held:
    nodes: dict[str, _Closure]
    give_back: dict[str, Reason]
    parked: set[str]
    closing: set[str]
    """The nodes in progress whose window has closed.

    A node that waits for protected pods stays in its batch, and any other node leaves the batch. The pods of these
    nodes may therefore need watching, even while the NodeWright is paused.
    """

    def add(self, situation: Situation, node: NodeFacts, closure: _Closure) -> None:
        """Decide whether the closed window or freeze makes this node wait, leave its batch, or neither."""
        gate = situation.gates.get(node.name)
        phase = gate.drain.phase if gate is not None and gate.drain is not None else None
        if not is_at_work(node) and phase is not Phase.TIMED_OUT:
            if situation.holds.everywhere is None and not _continues(situation, node):
                self.nodes[node.name] = closure
            if closure.is_closed and _was_blocked_in_its_drain(node):
                self.give_back[node.name] = closure.reason
            return
        if not is_disruptive(situation.scope, node) or has_begun_disruption(situation.scope, node):
            return
        if membership_of(node) in (Membership.PARKED, Membership.READMITTING):
            self.nodes[node.name] = closure
        elif closure.is_closed:
            self.nodes[node.name] = closure
            self.closing.add(node.name)
            if phase is Phase.PROTECTED:
                self.parked.add(node.name)
            elif phase is not Phase.UNKNOWN or _knows_protected_pods(situation):
                self.give_back[node.name] = closure.reason


def _was_blocked_in_its_drain(node: NodeFacts) -> bool:
    """Whether the node still has its cordon, although a hold or a taint stopped it before its first stage."""
    is_stopped = membership_of(node) in (Membership.STOPPED, Membership.RESUMING) and not has_failed(node)
    return is_stopped and node.own_cordon and not node.unproven


def _knows_protected_pods(situation: Situation) -> bool:
    """Whether all protected pods are known without listing the pods of each node.

    Always False with `honorPodAnnotation`, because annotated pods are found only by such a list.
    """
    return not situation.scope.spec.workloads.honor_pod_annotation and situation.snapshot.protected_pods() is not None


def _continues(situation: Situation, node: NodeFacts) -> bool:
    """Whether a node whose disruptive work has begun may resume outside a maintenance window (WIN-3).

    A failed node must wait for a window if its retry includes disruptive work.
    """
    if node.pick is None or not node.is_member or not has_begun_disruption(situation.scope, node):
        return False
    return not node.pick.has_failed or not is_disruptive(situation.scope, node)


def _closed_nodes(situation: Situation, policies: Sequence[Maintenance]) -> Iterator[tuple[NodeFacts, _Closure]]:
    @cache
    def closure_of(selecting: tuple[Maintenance, ...], disruptive: bool) -> _Closure | None:
        return _closure(situation, selecting, disruptive=disruptive)

    for node in situation.facts.values():
        if node.complete or node.ignored or not _has_stages_left(node) or _is_new(situation, node):
            continue
        selecting = tuple([each for each in policies if each.selects(node.node.metadata.labels)])
        needs_window = is_disruptive(situation.scope, node) and not is_rescued(situation.scope, node)
        if selecting and (closure := closure_of(selecting, needs_window)) is not None:
            yield node, closure


def _has_stages_left(node: NodeFacts) -> bool:
    """Whether a package has stages left. Health checks and the soak are not subject to windows (WIN-3)."""
    return any(package.progress not in (Progress.COMPLETE, Progress.AWAY) for package in node.packages)


def _is_new(situation: Situation, node: NodeFacts) -> bool:
    return node.may_be_new and (node.name in situation.new or node.joined_as_new)


def _closure(situation: Situation, policies: Sequence[Maintenance], *, disruptive: bool) -> _Closure | None:
    now = situation.now
    calendars = [each.calendar if disruptive else each.calendar.without_windows() for each in policies]
    opening = next_opening(calendars, now)
    if opening == now:
        return None
    has_window = next_common_window(calendars, now) is not None
    ahead = ((each, calendar.freeze_ahead(now)) for each, calendar in zip(policies, calendars, strict=True))
    frozen = [(each, freeze) for each, freeze in ahead if freeze is not None]
    if frozen:
        policy, freeze = max(frozen, key=lambda each: each[1].end)
        end = "" if freeze.end == math.inf else f" until {rfc3339(freeze.end)}"
        what = "an active freeze" if freeze.start <= now else "a freeze that begins in less than minRemaining"
        code, text = Code.FROZEN, f"MaintenancePolicy {policy.name} has {what}, {freeze.name}{end}"
    else:
        # With several policies, name all: which of them is closed changes while the node keeps waiting.
        timed = [each for each in policies if each.calendar.windows]
        policy, names = timed[0], ", ".join(each.name for each in timed)
        what = "a window" if len(timed) == 1 else "a common window"
        code, text = Code.OUTSIDE_WINDOW, f"disruptive work is waiting for {what} of MaintenancePolicy {names}"
    if opening is not None:
        text += f"; next opening at {rfc3339(opening)}"
        release = f"the opening time is reached, or you run: kubectl nodewright urgent {situation.scope.name} --for 2h"
    elif has_window:
        text += "; a freeze with no end time prevents the next opening"
        release = "you remove that freeze from the policy"
    else:
        text += "; the windows have no common opening within 366 days"
        release = "you change the windows so that they overlap"
    urgent = situation.snapshot.cr.meta.annotations.get(keys.URGENT_UNTIL)
    if urgent is not None and parse_instant(urgent) is None:
        text += f" ({keys.URGENT_UNTIL} is ignored: it is not an RFC 3339 time)"
    reason = Reason(code, text, release, command=f"kubectl describe maintenancepolicy {policy.name}", until=opening)
    return _Closure(reason, not all(each.is_open(now) for each in calendars), has_window)


def _conditions(closures: Counter[_Closure]) -> Iterator[HoldCondition]:
    """Yield a `Waiting` condition for each reason code, and `Stalled` if the windows never overlap (WIN-8)."""
    ranked = sorted(closures, key=lambda each: (-closures[each], each.reason.text))
    for code in (Code.FROZEN, Code.OUTSIDE_WINDOW):
        if texts := list(dict.fromkeys(each.reason.text for each in ranked if each.reason.code is code)):
            yield HoldCondition("Waiting", code.value, "; ".join(texts[:_REASONS_SHOWN]))
    if never := next((each.reason for each in ranked if not each.has_window), None):
        yield HoldCondition("Stalled", "NoWindow", f"{never.text}; change the windows so that they overlap")
