"""Records in a node's pick what has been done to the node, in the same patch that does it (GUA-1, GUA-2).

Jobs expire and node state can be reset, so neither shows reliably that a host has been changed.
"""

import math

from msgspec.structs import replace

from nodewright.engine.disruption.disruptive import has_begun_disruption
from nodewright.engine.node import reboot_requests
from nodewright.engine.node.cordon_needs import behind_drain
from nodewright.engine.node.facts import NodeFacts, Outcome
from nodewright.engine.node.job_views import Reboot
from nodewright.engine.node.unproven import selected_by
from nodewright.engine.rollout.decision import Decision
from nodewright.engine.rollout.out_of_service import blocks_until
from nodewright.engine.writes.context import Context
from nodewright.engine.writes.starts import Starts
from nodewright.model.health import Phase
from nodewright.model.node_state import Entry, Stage, State
from nodewright.model.pick import Pick, is_unfinished
from nodewright.model.times import rfc3339


def with_record(context: Context, facts: NodeFacts, decision: Decision, starts: Starts, wakes: list[float]) -> Decision:
    """Return the decision with its pick brought up to date. Add the pick's deadlines to `wakes`."""
    before = decision.pick or (facts.pick if facts.is_member and not decision.gives_back else None)
    if not is_unfinished(before) or facts.malformed is not None or facts.rebooted:
        return decision
    scope, now = context.scope, context.now
    started = {entry.name for entry in starts.entries.values() if entry.run}
    disrupts = any(each.name in started and behind_drain(scope, each) for each in facts.startable)
    is_blocked = facts.is_blocked or (facts.outcome is Outcome.BLOCKED and facts.unavailable)
    is_blocked |= bool(facts.waived) and not (facts.own_cordon or facts.unfinished or facts.awaits_health or started)
    pick = replace(
        _with_reboot(context, facts, before, starts),
        changed=before.changed or bool(started) or facts.unproven,
        disrupted=disrupts or (has_begun_disruption(scope, facts) and not _is_in_service(facts)),
        blocked_since=before.blocked_since or rfc3339(math.ceil(now)) if is_blocked and facts.unproven else "",
        selected_by=() if scope.spec.health is None else selected_by(scope.spec, facts.node, before),
    )
    if scope.inspects and started:
        # A node that was interrupted for an earlier change is no canary for an edit that needs no interrupt.
        had = bool(before.interrupted) and facts.node.spec.unschedulable
        had |= any(_follows_its_interrupt(each) for each in facts.before.values() if each.name in started)
        pick = replace(pick, interrupted=disrupts or pick.disrupted or had)
    elif scope.inspects and pick.interrupted is None and facts.awaits_health and not _has_begun(facts):
        pick = replace(pick, interrupted=False)  # its work was withdrawn after the cordon, so it had no interrupt
    if pick.blocked_since and now < (due := blocks_until(pick, scope.settings)):
        wakes.append(due)
    if pick.reboot is not None and pick.reboot.orphaned:
        wakes.append(reboot_requests.ends_at(pick.reboot, facts.node, scope.settings))
    return decision if pick == before else replace(decision, pick=pick)


def _follows_its_interrupt(entry: Entry) -> bool:
    """Whether the change has had its interrupt, perhaps under a pick that a deselection or a deletion removed."""
    is_after = entry.at(Stage.INTERRUPT, State.COMPLETE) or entry.at(Stage.POST_INTERRUPT, State.IN_PROGRESS)
    return is_after and bool(entry.run) and not entry.rerun_id


def _has_begun(facts: NodeFacts) -> bool:
    return facts.health is None or bool(facts.health.packages)


def _is_in_service(facts: NodeFacts) -> bool:
    """Whether the node is schedulable, or this reconcile releases it for its soak."""
    return not facts.node.spec.unschedulable or (facts.health is not None and facts.health.phase is Phase.SOAKING)


def _with_reboot(context: Context, facts: NodeFacts, pick: Pick, starts: Starts) -> Pick:
    if (request := reboot_requests.requested_by(starts.creates, context.now)) is not None:
        is_repeated = pick.reboot is not None and all(map(facts.is_tried_again, starts.creates))
        return pick if is_repeated else replace(pick, reboot=request, unconfirmed="")
    jobs, unconfirmed = facts.jobs.interrupts, pick.unconfirmed
    if any(view.reboot is Reboot.NOT_CONFIRMED for view in jobs):
        unconfirmed = facts.node.status.node_info.boot_id
    request = reboot_requests.followed(pick.reboot, facts.node, jobs, context.scope.settings, context.now)
    return replace(pick, reboot=request, unconfirmed=unconfirmed)
