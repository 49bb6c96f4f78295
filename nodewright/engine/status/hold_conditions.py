"""Chooses among the conditions that constraints ask for: a NodeWright has one `Waiting` and one `Stalled`."""

from collections.abc import Iterator

from nodewright.api.status import Status
from nodewright.engine.constraints.interface import HoldCondition
from nodewright.engine.status.conditions import Wanted
from nodewright.engine.status.pass_result import PassResult


def hold_conditions(result: PassResult) -> Iterator[Wanted]:
    """Yield the conditions that the constraints ask for, except `Stalled`, and at most one of each type.

    For `Waiting`, this is the condition whose reason the most nodes show. For other types, it is the first one.
    """
    waiting = [each for each in result.holds if each.type == "Waiting" and _held(result, each)]
    if waiting:
        yield _wanted(max(waiting, key=lambda each: _held(result, each)))
    others = {each.type: each for each in reversed(result.holds) if each.type not in ("Waiting", "Stalled")}
    yield from map(_wanted, others.values())


def stalled_by_hold(result: PassResult) -> Wanted | None:
    """Return the first `Stalled` that a constraint asks for and that applies."""
    asked = (each for each in result.holds if each.type == "Stalled")
    return next((_wanted(each) for each in asked if not each.when_idle or _is_all_that_is_left(result, each)), None)


def _is_all_that_is_left(result: PassResult, condition: HoldCondition) -> bool:
    statuses = result.outcomes.statuses
    return not statuses[Status.IN_PROGRESS] and 0 < _held(result, condition) >= statuses[Status.WAITING]


def _held(result: PassResult, condition: HoldCondition) -> int:
    """Count the nodes that show the condition's reason."""
    return sum(count for code, count in result.outcomes.reasons.items() if code.value == condition.reason)


def _wanted(condition: HoldCondition) -> Wanted:
    return Wanted(condition.type, condition.message, condition.reason)
