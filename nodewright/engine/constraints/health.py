"""Keeps nodes from starting while the rollout is halted or needs an approval (HLT-6, HLT-7, HLT-9).

New nodes, which have never served workloads, are exempt.
"""

from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from nodewright.api import keys
from nodewright.engine.constraints.interface import Hold, HoldCondition, Situation, is_at_work
from nodewright.engine.disruption.disruptive import has_begun_disruption, is_disruptive
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.rollout.review import Review, is_present, waits_to_start
from nodewright.model.health_record import FailedNode
from nodewright.model.reason import Code, Reason, until_next_pass
from nodewright.model.stalls import RULES
from nodewright.model.texts import shorten
from nodewright.model.write_key import configmap_key
from nodewright.words import shortened

_FAILURES_SHOWN: Final = 5
_NAMES_SHOWN: Final = 10
_DOING: Final = {
    Code.VERIFYING: "verifying health",
    Code.SOAKING: "soaking under workloads",
    Code.HEALTH_UNKNOWN: "a health check has no result",
}


def hold(situation: Situation) -> Hold | None:
    """Keep more nodes from starting while the rollout is halted or needs an approval.

    The result also has the conditions that report the nodes' health checks.
    """
    review = situation.health
    if review is None:
        return None
    conditions = [*_unknown(review), *_under_check(situation)]
    if review.record.halted:
        reason = _halted(situation, review)
        message = f"{reason.text}: {_failures(situation, review)}; unblocks when {reason.release}"
        if review.suspect:
            message += f". New nodes that are already in service may have the fault: {shortened(review.suspect, 10)}"
        conditions[:0] = [
            HoldCondition("RolloutStopped", reason.code.value, message),
            *(() if review.record.provisional else [HoldCondition("Stalled", reason.code.value, message)]),
            HoldCondition("Waiting", reason.code.value, reason.text),
        ]
        returned = dict.fromkeys((node.name for node in _unchanged(situation, review)), reason)
        return Hold(nodes=_all_waiting(situation, review, reason), give_back=returned, conditions=tuple(conditions))
    nodes = {} if review.is_stored else _all_waiting(situation, review, _recording(situation))
    if proving := _going_first(situation, review):
        reason = _failed_first(situation, proving)
        nodes |= dict.fromkeys(_all_waiting(situation, review, reason).keys() - set(proving), reason)
        conditions.append(HoldCondition("Waiting", reason.code.value, reason.text))
    if review.unapproved:
        reason = _approval(situation, review)
        nodes |= dict.fromkeys(review.unapproved, reason)
        message = f"{reason.text} (annotation {keys.APPROVED}={review.record.request} grants it); run: {reason.command}"
        conditions.append(HoldCondition("Waiting", reason.code.value, message))
    return Hold(nodes=nodes, give_back=_superseded(situation, review), conditions=tuple(conditions))


def _going_first(situation: Situation, review: Review) -> list[str]:
    """Return the failed nodes that the others wait for. A quarantine may last for days, so a rollback goes ahead."""
    names = sorted(review.record.proving.values())
    if not situation.scope.rolls_back:
        return names
    return [name for name in names if (node := situation.facts.get(name)) is None or node.hold is None]


def _all_waiting(situation: Situation, review: Review, reason: Reason) -> dict[str, Reason]:
    waiting = (name for name, node in situation.facts.items() if waits_to_start(review.record, node))
    return {name: reason for name in waiting if name not in situation.new}


def _unchanged(situation: Situation, review: Review) -> Iterator[NodeFacts]:
    """Yield the nodes that were admitted but can still return to service, since no stage has disrupted them (GUA-3)."""
    scope = situation.scope
    for node in situation.facts.values():
        if node.pick is None or not node.is_member or node.pick.new or node.complete or node.awaits_health:
            continue
        if node.node.metadata.uid in review.record.failed or has_begun_disruption(scope, node):
            continue
        if (is_at_work(node) or node.own_cordon) and (is_disruptive(scope, node) or not node.unproven):
            yield node


def _superseded(situation: Situation, review: Review) -> dict[str, Reason]:
    """Return the nodes that a growing batch admitted for an earlier revision. This one starts small again (GUA-5)."""
    if not situation.scope.spec.deployment_policy:
        return {}
    reason, record = (
        until_next_pass(Code.EVALUATION, "the batches start again for the edited packages"),
        review.record,
    )
    return {
        node.name: reason
        for node in _unchanged(situation, review)
        if node.health is not None and not node.unproven
        if node.health.revision != record.revision or node.health.content not in ("", record.content)
    }


def _failed_first(situation: Situation, nodes: list[str]) -> Reason:
    return Reason(
        Code.FAILED_FIRST,
        f"the nodes that halted the rollout get the edit first: {shortened(nodes, _NAMES_SHOWN)}",
        "those nodes pass their health checks, or are ignored",
        command=f"kubectl nodewright explain {situation.scope.name} {nodes[0]}",
    )


def _halted(situation: Situation, review: Review) -> Reason:
    name, health = situation.scope.name, situation.scope.spec.health
    tolerated = health.max_failed if health is not None else 0
    if len(review.record.counted) <= tolerated + review.record.tolerance:
        command = f"kubectl nodewright resume {name}"
        text = f"the rollout is halted: {len(review.record.lost)} nodes in a row were removed before they had passed"
        return Reason(Code.TOO_MANY_FAILURES, text, f"you apply a fix, or run: {command}", command=command)
    text = f"the rollout is halted: more nodes have failed than maxFailed ({tolerated}) allows"
    if not any(is_present(uid, each, situation.facts) for uid, each in review.record.counted.items()):
        text = f"the rollout is halted: more unhealthy nodes were removed than maxFailed ({tolerated}) allows"
    if review.record.series:
        text += ", five of them among ten consecutive nodes"
    elif review.record.tolerance:
        text += f", plus the {review.record.tolerance} earned by maxFailedPercent"
    if review.record.provisional:
        release = "the nodes in progress pass their checks (no action is needed yet)"
        return Reason(Code.TOO_MANY_FAILURES, text, release, command=f"kubectl nodewright watch {name}")
    # Admission rejects another version while any node is in an uninstall (ADM-18, RBK-6).
    uninstalls = any(entry.stage.is_uninstall for node in situation.facts.values() for entry in node.before.values())
    fix = "" if uninstalls else "you apply a fixed version or configuration, "
    release = f"{fix}the failed nodes recover or are ignored, or you raise maxFailed"
    if any(
        is_present(uid, each, situation.facts) and situation.facts[each.name].is_blocked
        for uid, each in review.record.failed.items()
    ):
        release += ". A fix reaches a tainted or unselected node only once you remove the taint or restore the label"
    if all(is_present(uid, each, situation.facts) for uid, each in review.record.failed.items()):
        return Reason(Code.TOO_MANY_FAILURES, text, release, command=f"kubectl edit nodewright {name}")
    command = f"kubectl nodewright resume {name}"
    return Reason(
        Code.TOO_MANY_FAILURES,
        text,
        f"{release}. To stop counting failed nodes that were deleted, run: {command}",
        command=command,
    )


def _failures(situation: Situation, review: Review) -> str:
    failed = sorted(review.record.counted.items(), key=lambda each: each[1].number)
    texts = [f"{each.name} ({_failure(situation, uid, each)})" for uid, each in failed[:_FAILURES_SHOWN]]
    more = len(failed) - len(texts)
    texts += [f"{name} (deleted)" for name in review.record.lost[-_NAMES_SHOWN:]]
    return ", ".join(texts) + (f" and {more} more" if more else "")


def _failure(situation: Situation, uid: str, failed: FailedNode) -> str:
    if not is_present(uid, failed, situation.facts):
        return "deleted"
    node = situation.facts[failed.name]
    if node.health is not None and node.verdict.is_failure:
        return node.health.failure_text
    if reverted := [each.reason.text for each in node.packages if each.reason and each.reason.code is Code.REVERTED]:
        return reverted[0]
    if node.health is not None and node.health.second_soak:
        return "soaking again"
    return "a stage failed" if node.failed else "being retried"


def _recording(situation: Situation) -> Reason:
    name = keys.health_configmap_name(situation.scope.name)
    answer = situation.snapshot.refused.get(configmap_key(name))
    if answer is None:
        return until_next_pass(Code.EVALUATION, "the operator is recording a failure or an edit")
    text = f"ConfigMap {name}, which records failed nodes, was rejected: {shorten(answer.text)}"
    return Reason(Code.CONFIG_REFUSED, text, "the API server accepts a retry of the ConfigMap")


def _approval(situation: Situation, review: Review) -> Reason:
    failed = [each.name for each in sorted(review.record.failed.values(), key=lambda each: -each.number)]
    warning = f"; failed so far: {shortened(failed, _NAMES_SHOWN)}" if failed else ""
    return Reason(
        Code.APPROVAL_REQUIRED,
        f"batch {review.record.approval} has finished and needs an approval{warning}",
        f"the NodeWright has the annotation {keys.APPROVED}={review.record.request}",
        command=f"kubectl nodewright approve {situation.scope.name}",
        approval=review.record.request,
    )


def _under_check(situation: Situation) -> Iterator[HoldCondition]:
    """Yield a `Waiting` condition for each of three groups of nodes: verifying, soaking, and without a check result."""
    groups = defaultdict[Code, list[str]](list)
    for name, node in situation.facts.items():
        if node.awaits_health and node.health is not None and node.health.is_checked:
            groups[node.health.code].append(name)
    for code, names in sorted(groups.items()):
        more = f" and {len(names) - _NAMES_SHOWN} more" if len(names) > _NAMES_SHOWN else ""
        yield HoldCondition("Waiting", code.value, f"{_DOING[code]}: {', '.join(sorted(names)[:_NAMES_SHOWN])}{more}")


def _unknown(review: Review) -> Iterator[HoldCondition]:
    if review.unknown:
        first, others = min(review.unknown), len(review.unknown) - 1
        nodes = f"{first} and {others} more" if others else first
        text = f"the health of {nodes} is unknown after the timeout ({review.unknown[first]})"
        yield HoldCondition(
            "Stalled",
            Code.HEALTH_UNKNOWN.value,
            f"{text}; {RULES[Code.HEALTH_UNKNOWN].advice}",
        )
