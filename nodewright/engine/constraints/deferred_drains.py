"""With `onTimeout: Defer`, a node whose drain timed out serves again until it can be drained (DRN-4)."""

from collections.abc import Mapping, Sequence
from typing import Final

from nodewright.engine.constraints.inspections import inspected_at
from nodewright.engine.constraints.interface import Hold, HoldCondition, Situation
from nodewright.engine.disruption import deferred
from nodewright.engine.disruption.gate import OPEN
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.progress import seconds
from nodewright.engine.node.repairs import is_reachable
from nodewright.engine.rollout.membership import membership_of
from nodewright.engine.rollout.predecessors import is_held
from nodewright.model.blocking_pod import FAILED, MAY_NOT_REPLACE, BlockingPod
from nodewright.model.deferrals import Deferrals
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import Snapshot, stalled_reason
from nodewright.model.times import rfc3339
from nodewright.model.wait import DeferredDrain
from nodewright.words import counted, shortened

_SHOWN: Final = 5
_TERMINATION_SLACK: Final = 300.0


def hold(situation: Situation) -> Hold | None:
    """Return the nodes that have just timed out, and hold those whose pods would block them again."""
    scope, snapshot = situation.scope, situation.snapshot
    if not scope.spec.drain_config.defers or is_held(snapshot.cr):
        return None
    held, returned, watched, deadlines, hopeful = {}, {}, set(), [], set()
    for name, node in situation.facts.items():
        drain = situation.gates.get(name, OPEN).drain
        latest = drain.deferral if drain is not None else None
        record = latest or deferred.stored(scope, node.node)
        if record is None or node.outcome is not None or not deferred.may_defer(scope, node):
            continue
        watched.add(name)
        if latest is not None:
            pods = [each.pod for each in latest.obstacles]
            held[name] = returned[name] = _blocked(scope, name, pods)
        elif membership_of(node).may_continue:
            continue
        elif pods := deferred.still_blocking(record, name, snapshot):
            held[name] = _blocked(scope, name, pods)
        elif situation.now < deferred.paused_until(record):
            held[name] = _paused(scope, name, record)
            deadlines.append(deferred.paused_until(record))
        if record.count == 1 and situation.now < (end := _gone_by(snapshot, name, pods)):
            hopeful.add(name)
            deadlines.append(end)
        elif snapshot.objects.workload_pods(name) is None or _may_need_no_drain(node):  # a new leader lists them first
            hopeful.add(name)
    stalls = not held.keys() <= hopeful or stalled_reason(snapshot.cr) == Code.DRAIN_DEFERRED
    return Hold(
        nodes=held,
        stops_work=True,
        give_back=returned,
        conditions=_conditions(held, stalls=stalls) if held else (),
        ask_again_at=min(deadlines, default=None),
        deferrals=Deferrals(watched=frozenset(watched)),
    )


def _blocked(scope: Scope, node: str, pods: Sequence[BlockingPod]) -> Reason:
    text = "the drain timed out and is deferred, blocked by " + "; ".join(
        f"{it.key}: {it.message}" for it in pods[:_SHOWN]
    )
    budgets = tuple(sorted({pod.budget for pod in pods if pod.budget}))
    release = "the pods leave the node"
    if any(pod.reason in (FAILED, MAY_NOT_REPLACE) for pod in pods):
        release += f", or you fix the cause and run: {_retry(scope, node)}"
    elif budgets:
        release += ", or their PodDisruptionBudget allows the eviction"
    return Reason(Code.DRAIN_DEFERRED, text, release, budgets=budgets)


def _paused(scope: Scope, node: str, record: DeferredDrain) -> Reason:
    pods, command = shortened([each.pod.key for each in record.obstacles], _SHOWN), _retry(scope, node)
    text = f"the drain has timed out {record.count} times and is deferred; it last waited for {pods}"
    release = f"it is tried again at {rfc3339(deferred.paused_until(record))}, or you run: {command}"
    return Reason(Code.DRAIN_DEFERRED, text, release, command=command)


def _retry(scope: Scope, node: str) -> str:
    return f"kubectl annotate node {node} {scope.keys.wait}-"


def _may_need_no_drain(node: NodeFacts) -> bool:
    """Whether an inspection is about to say if the node needs its interrupt at all (INS-7)."""
    return bool(node.inspected and node.inspected.undecided) and not inspected_at(node) and is_reachable(node)


def _gone_by(snapshot: Snapshot, node: str, pods: Sequence[BlockingPod]) -> float:
    """Return when the pods should have left, or 0 unless all of them are terminating."""
    ends = {each.key: each.metadata.deletion_timestamp for each in snapshot.objects.workload_pods(node) or ()}
    times = [ends.get(each.key) or "" for each in pods]
    return seconds(max(times)) + _TERMINATION_SLACK if times and all(times) else 0.0


def _conditions(held: Mapping[str, Reason], *, stalls: bool) -> tuple[HoldCondition, ...]:
    names, code = sorted(held), Code.DRAIN_DEFERRED.value
    details = "; ".join(f"{name}: {held[name].text}" for name in names[:_SHOWN])
    message = f"{counted(len(names), 'node')} deferred; {details}; unblocks when {held[names[0]].release}"
    waiting = HoldCondition("Waiting", code, message)
    return (waiting, HoldCondition("Stalled", code, message, when_idle=True)) if stalls else (waiting,)
