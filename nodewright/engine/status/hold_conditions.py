"""Chooses which of the constraints' conditions to publish, since a status has only one condition of each type."""

from collections.abc import Iterator

from nodewright.api.status import Status
from nodewright.engine.constraints.interface import HoldCondition
from nodewright.engine.status.conditions import Wanted
from nodewright.engine.status.pass_result import PassResult
from nodewright.model.reason import Code
from nodewright.model.snapshot import stalled_reason


def hold_conditions(result: PassResult) -> Iterator[Wanted]:
    """Yield at most one condition of each type from those that the constraints produced, leaving out `Stalled`.

    For `Waiting`, choose the condition whose reason applies to the most nodes. For other types, choose the first.
    """
    waiting = [each for each in result.holds if each.type == "Waiting" and _held(result, each)]
    if approval := next((each for each in result.holds if each.reason == Code.APPROVAL_REQUIRED), None):
        yield _wanted(approval)  # only a person can end this wait, so no other may hide it (GUA-7)
    elif waiting:
        yield _wanted(max(waiting, key=lambda each: _held(result, each)))
    others = {each.type: each for each in reversed(result.holds) if each.type not in ("Waiting", "Stalled")}
    yield from map(_wanted, others.values())


def stalled_by_hold(result: PassResult) -> Wanted | None:
    """Return the first `Stalled` condition from the constraints that applies now, or None."""
    asked = (each for each in result.holds if each.type == "Stalled")
    return next((_wanted(each) for each in asked if not each.when_idle or _is_all_that_is_left(result, each)), None)


def _is_all_that_is_left(result: PassResult, condition: HoldCondition) -> bool:
    statuses = result.outcomes.statuses
    if stalled_reason(result.cr) == condition.reason:
        return _held(result, condition) > 0  # work on other nodes does not end the stall (UNA-9)
    waiting = statuses[Status.WAITING] - result.outcomes.reasons[Code.FAILED_FIRST]  # those wait for the others
    stalled = {each.reason: _held(result, each) for each in result.holds if each.type == "Stalled"}
    return not statuses[Status.IN_PROGRESS] and stalled[condition.reason] > 0 and sum(stalled.values()) >= waiting


def _held(result: PassResult, condition: HoldCondition) -> int:
    """Count the nodes that wait for the reason given in this condition."""
    return sum(count for code, count in result.outcomes.reasons.items() if code.value == condition.reason)


def _wanted(condition: HoldCondition) -> Wanted:
    return Wanted(condition.type, condition.message, condition.reason)
