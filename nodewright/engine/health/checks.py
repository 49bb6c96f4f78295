"""Evaluates a node's health checks against one snapshot (HLT-1, HLT-3, HLT-6)."""

from collections.abc import Iterator
from decimal import Decimal
from enum import IntEnum
from typing import Final, NamedTuple

from nodewright.api.health import Check, ConditionCheck, Health, PodCheck
from nodewright.api.quantities import QuantityError, parse_quantity
from nodewright.engine.health.freshness import is_old_condition, is_old_pod
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.health import applies
from nodewright.model import hooks
from nodewright.model.checked_pods import CheckedPod
from nodewright.model.health import NodeHealth, Phase
from nodewright.model.objects import Node
from nodewright.model.snapshot import Snapshot
from nodewright.model.texts import shorten

_LONGEST_MESSAGE: Final = 400
_READY: Final = ConditionCheck(type="Ready", status="True")


class Verdict(IntEnum):
    """The result of a check. A node's overall result is the highest value among its checks."""

    PASSES = 0
    PENDING = 1  # its input has not arrived yet
    UNKNOWN = 2  # its input is unavailable
    FAILS = 3


class Result(NamedTuple):
    """The result of a health check, with a message if the check did not pass.

    Avoid values that change often in the message, because each change causes a write to the Node.
    """

    verdict: Verdict
    message: str = ""
    check: str = ""


PASSES: Final = Result(Verdict.PASSES)
PENDING: Final = Result(Verdict.PENDING)


def run_checks(health: Health, facts: NodeFacts, state: NodeHealth, snapshot: Snapshot) -> Result:
    """Run all checks, starting with `Ready`, and return the worst result. On a tie, the first one wins."""
    worst = max(_results(health, facts, state, snapshot), key=lambda each: each.verdict)
    return worst._replace(message=shorten(worst.message, _LONGEST_MESSAGE))


def _results(health: Health, facts: NodeFacts, state: NodeHealth, snapshot: Snapshot) -> Iterator[Result]:
    yield _condition(_READY, facts.node, state)._replace(check="Ready")
    for check in health.checks:
        if applies(check, facts.node, state, facts.pick):
            yield _run(check, facts, state, snapshot)._replace(check=check.name)


def _run(check: Check, facts: NodeFacts, state: NodeHealth, snapshot: Snapshot) -> Result:
    if check.condition is not None:
        return _condition(check.condition, facts.node, state)
    if check.allocatable is not None:
        now = facts.node.status.allocatable.get(check.allocatable, "0")
        return _enough(f"allocatable {check.allocatable}", now, _baseline(check, facts, state))
    if check.devices is not None:
        if snapshot.devices is None or (count := snapshot.devices(check.devices, facts.name)) is None:
            return Result(Verdict.PENDING, f"the ResourceSlices of {check.devices} have not been listed")
        return _enough(f"the number of {check.counted}", str(count), _baseline(check, facts, state))
    if check.pod is not None:
        return _pods(check.pod, facts.node, state, snapshot)
    return _hook(check, facts, state, snapshot)


def _condition(wanted: ConditionCheck, node: Node, state: NodeHealth) -> Result:
    found = next((each for each in node.status.conditions if each.type == wanted.type), None)
    if found is None:
        return _fails(f"the node has no condition {wanted.type}")
    if found.status != wanted.status:
        detail = f" ({found.reason})" if found.reason else ""
        return _fails(f"condition {wanted.type} is {found.status}{detail}, not {wanted.status}")
    if is_old_condition(found, state):
        # A soak fails after `stableFor`, which is shorter than the usual interval between two reports.
        verdict = Verdict.PENDING if state.phase is Phase.SOAKING else Verdict.FAILS
        return Result(verdict, f"condition {wanted.type} has not been reported since the reboot")
    return PASSES


def lacks_resources(health: Health, node: Node, state: NodeHealth) -> bool:
    """Whether a checked resource is below its baseline. The stored result of the checks may not show that yet."""
    amounts = ((node.status.allocatable.get(it.allocatable, "0"), it) for it in health.checks if it.allocatable)
    return any(
        _amount(now) < _amount(state.baseline.get(check.counted, "0")) and applies(check, node, state, None)
        for now, check in amounts
    )


def _baseline(check: Check, facts: NodeFacts, state: NodeHealth) -> str | None:
    return None if is_new(facts) and not state.returned else state.baseline.get(check.counted)


def _enough(what: str, now: str, before: str | None) -> Result:
    if before is None or _amount(before) <= 0:
        return PASSES if _amount(now) > 0 else _fails(f"{what} is {now}, and must be more than 0")
    if _amount(now) >= _amount(before):
        return PASSES
    return _fails(f"{what} was {before} before the change and is {now} now")


def _pods(check: PodCheck, node: Node, state: NodeHealth, snapshot: Snapshot) -> Result:
    pods = snapshot.checked_pods(check.query, node.name)
    namespace, selector = check.query
    if pods is None:
        return Result(Verdict.PENDING, f"the pods of namespace {namespace} have not been listed")
    current = [pod for pod in pods if pod.status.phase not in ("Succeeded", "Failed")]
    if not current:
        return _fails(f"no pod {f'with labels {selector} ' if selector else ''}of namespace {namespace} is on the node")
    for pod in sorted(current, key=lambda each: each.metadata.name):
        if problem := _problem(pod, node, state):
            return _fails(f"pod {pod.metadata.key} {problem}")
    return PASSES


def _problem(pod: CheckedPod, node: Node, state: NodeHealth) -> str:
    ready = next((each for each in pod.status.conditions if each.type == "Ready" and each.status == "True"), None)
    if pod.metadata.deletion_timestamp is not None:
        return "is terminating"
    if ready is None:
        return "is not Ready"
    return "has not restarted since the reboot" if is_old_pod(pod, node, state) else ""


def _hook(check: Check, facts: NodeFacts, state: NodeHealth, snapshot: Snapshot) -> Result:
    call = _call(check, facts, state, snapshot)
    reply = None if call is None else hooks.reply_to(snapshot.hooks, call)
    if call is None or reply is None:
        last = state.failure  # a new leader and the plugin have only the stored result
        is_known = last is not None and last.check == check.name
        return Result(Verdict.PENDING, last.message if last and is_known else f"hook {check.hook} has not responded")
    if reply.verdict is hooks.Verdict.ALLOWED:
        return PASSES
    return Result(
        Verdict.FAILS if reply.verdict is hooks.Verdict.DENIED else Verdict.UNKNOWN, hooks.refusal_text(call, reply)
    )


def hook_calls(health: Health, facts: NodeFacts, state: NodeHealth, snapshot: Snapshot) -> Iterator[hooks.HookCall]:
    """Yield the hook calls that the node's checks need."""
    return filter(None, (_call(check, facts, state, snapshot) for check in health.checks))


def _call(check: Check, facts: NodeFacts, state: NodeHealth, snapshot: Snapshot) -> hooks.HookCall | None:
    """Return the hook call for a health check.

    The call includes the current health phase and its start time, so responses from an earlier phase do not match.
    """
    defined = snapshot.cr.spec.hooks if snapshot.cr.spec is not None else ()
    hook = next((each for each in defined if each.name == check.hook), None)
    if hook is None or not applies(check, facts.node, state, facts.pick):
        return None
    batch, compartment = (facts.pick.batch, facts.pick.compartment) if facts.pick is not None else (0, "")
    return hooks.HookCall(hook, state.revision, facts.name, f"{state.phase} {state.since}", batch, compartment)


def is_new(facts: NodeFacts) -> bool:
    """Whether the node had never served workloads when it was selected for its batch (SAF-3a)."""
    return facts.pick is not None and facts.pick.new


def _amount(text: str) -> Decimal:
    try:
        return parse_quantity(text)
    except QuantityError:
        return Decimal(0)


def _fails(message: str) -> Result:
    return Result(Verdict.FAILS, message)
