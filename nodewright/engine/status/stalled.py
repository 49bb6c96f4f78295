"""Decides whether a rollout cannot continue without user action, and says which (ROL-22a, GUA-7)."""

from collections.abc import Mapping

from nodewright.api.keys import IGNORE_LABEL
from nodewright.api.status import Status
from nodewright.engine.disruption.drain import Phase
from nodewright.engine.node.evidence import failure_message
from nodewright.engine.node.facts import Outcome
from nodewright.engine.node.unresponsive import WAY_OUT, is_silent, stalls_at
from nodewright.engine.rollout.out_of_service import blocks_until, has_failed, is_out_of_service
from nodewright.engine.status.conditions import (
    NAMES_SHOWN,
    Wanted,
    first_names,
    names_or_count,
)
from nodewright.engine.status.hold_conditions import stalled_by_hold
from nodewright.engine.status.pass_result import PassResult
from nodewright.engine.writes.node_status import shut
from nodewright.model.health import Phase as HealthPhase
from nodewright.model.node_state import Stage
from nodewright.model.outcome import Mode, NodeOutcome
from nodewright.model.reason import Code, Reason

_UNINSTALLS = frozenset(stage.value for stage in Stage if stage.is_uninstall)


def stalled_condition(result: PassResult, *, malformed: list[str], stopped: str) -> Wanted | None:
    """Return `Stalled` if nothing will progress without user action (ROL-22a)."""
    moving = any(_may_move(outcome) for outcome in result.outcomes.values())
    if result.scope.obstacles.invalid:
        return Wanted("Stalled", "; ".join(result.scope.obstacles.invalid), "InvalidSpec")
    obstacle = result.policy_obstacle
    if obstacle is not None:
        text = f"{obstacle.text}; unblocks when {obstacle.release}"
        if obstacle.code is Code.POLICY_MISSING:
            return Wanted("Stalled", text, "DeploymentPolicyNotFound")
        return Wanted("Stalled", text, "InvalidSpec")
    if held := stalled_by_hold(result):
        return held
    if stopped:
        return Wanted("Stalled", f"{stopped}; reset its batch state to continue", "RolloutStopped")
    if result.mode is not Mode.RUN:
        return None
    if used_up := _budget_used_up(result):
        return used_up
    if endless := _blocked_nodes(result) or _endless_drains(result):
        return endless
    halted = _halted(result)
    if moving and halted is None:
        return None
    failed = sorted(name for name, o in result.outcomes.items() if o.status is Status.ERRORING)
    if failed:
        return _for_failures(result, failed, _failed(result, failed))
    if malformed:
        return Wanted(
            "Stalled",
            f"repair or remove the nodeState annotation on {first_names(malformed, 'node')}",
            "NodeStateMalformed",
        )
    if halted is not None:
        return halted
    return None if result.cr_status is Status.COMPLETE else _without_configmaps(result)


def _used_up(result: PassResult) -> set[Reason]:
    """Return the budgets that are used up. A node's own reason does not show that while a window is closed."""
    found = {each.used_up for each in result.compartments if each.used_up is not None}
    if result.outcomes.reasons[Code.BUDGET_USED_UP]:
        found |= {o.reason for o in result.outcomes.values() if o.reason and o.reason.code is Code.BUDGET_USED_UP}
    return found


def _budget_used_up(result: PassResult) -> Wanted | None:
    """Return `Stalled` if failed nodes have used up the budget (SAF-3).

    A node that is only tainted after its reboot does not stall the rollout, because start-up taints are removed
    automatically. Nor does one that is blocked by its removal, which frees its place.
    """
    if not (reasons := _used_up(result)):
        return None
    failed = sorted(
        name
        for name, node in result.facts.items()
        if node.unavailable and node.outcome is not None and has_failed(node)
        if not (node.has_notice and node.outcome is Outcome.BLOCKED)
    )
    if not failed:
        return None
    sentences = [
        *(text for problem, remedy in _failures(result, failed) for text in (problem, f"to recover, {remedy}")),
        *sorted(reason.text for reason in reasons)[:NAMES_SHOWN],
        "the rollout continues when one of the failed nodes completes",
        f"to skip the node instead, label it {IGNORE_LABEL}=true, deselect it, or delete it",
    ]
    text = ". ".join([sentences[0], *(text[0].upper() + text[1:] for text in sentences[1:])])
    return _for_failures(result, failed, text)


def _for_failures(result: PassResult, names: list[str], text: str) -> Wanted:
    """Return `Stalled` with the reason `StageFailed`, unless these nodes have only failed their health checks."""
    nodes = (result.facts[name] for name in names)
    is_unhealthy = all(not each.failed and each.health and each.health.phase is HealthPhase.FAILED for each in nodes)
    return Wanted("Stalled", text, "HealthCheckFailed") if is_unhealthy else Wanted("Stalled", text, "StageFailed")


def _blocked_nodes(result: PassResult) -> Wanted | None:
    """Return `Stalled` if unproven nodes that cannot continue have held the rollout for a stage timeout (GUA-1)."""
    is_rest = result.cr_status is Status.BLOCKED and not result.outcomes.statuses[Status.WAITING]
    if not is_rest and not _used_up(result):
        return None
    blocked = {
        name: reason
        for name, node in sorted(result.facts.items())
        if node.outcome is not None
        and node.hold is None
        and result.outcomes[name].status is Status.BLOCKED
        and is_out_of_service(node)
        and (reason := result.outcomes[name].reason)
        if blocks_until(result.outcomes[name].plan.pick, result.scope.settings) <= result.now
    }
    if not blocked:
        return None
    first = blocked[min(blocked)]
    text = f"the change cannot finish on {first_names(list(blocked), 'node')}, which the budget counts ({first.text})"
    release = f"unblocks when {first.release}, or you label the node {IGNORE_LABEL}=true"
    return Wanted("Stalled", f"{text}; {release}", first.code.value)


def _endless_drains(result: PassResult) -> Wanted | None:
    """Return `Stalled` if a PodDisruptionBudget can never allow the reboot of a cordoned node (GUA-7)."""
    for name, drain in sorted(result.drains.items()):
        reason = result.outcomes[name].reason
        if reason is not None and reason.code is Code.DRAIN_BLOCKED and any(pod.permanent for pod in drain.blocking):
            return Wanted("Stalled", f"node {name}: {reason.text}; unblocks when {reason.release}", "DrainBlocked")
    return None


def _without_configmaps(result: PassResult) -> Wanted | None:
    """Return a `Stalled` condition if a ConfigMap cannot be written, otherwise None.

    If one ConfigMap has another owner (CON-16, CON-16a) and the API server rejected a different one (CHG-5a), the
    condition reports the first.
    """
    taken = _ways_out(result, Code.CONFIG_TAKEN)
    if taken:
        return Wanted("Stalled", taken, "ConfigMapTaken")
    refused = _ways_out(result, Code.CONFIG_REFUSED)
    return Wanted("Stalled", refused, "ConfigMapRefused") if refused else None


def _ways_out(result: PassResult, code: Code) -> str:
    found = {f"{r.text}; unblocks when {r.release}" for r in (*result.held.values(), *result.foreign) if r.code is code}
    return "; ".join(sorted(found)[:NAMES_SHOWN])


def _may_move(outcome: NodeOutcome) -> bool:
    """Whether the node is in progress, or will start without user action. With a budget of zero it will not (ROL-5)."""
    if outcome.status is Status.WAITING:
        return outcome.reason is None or outcome.reason.code is not Code.BUDGET_ZERO
    return outcome.status is Status.IN_PROGRESS


def _failed(result: PassResult, names: list[str]) -> str:
    """Describe the permanent failures on these nodes and their remedies."""
    return "; ".join(f"{problem}; {remedy}" for problem, remedy in _failures(result, names))


def _failures(result: PassResult, names: list[str]) -> list[tuple[str, str]]:
    """Return a description and a remedy for each kind of permanent failure on these nodes.

    A node may have several: health checks, stages, uninstalls and a drain timeout (INT-9).
    """
    late = [name for name in names if name in result.drains and result.drains[name].phase is Phase.TIMED_OUT]
    stages, uninstalls = dict[str, set[str]](), dict[str, set[str]]()
    unhealthy = {name: node.health for name in names if (node := result.facts[name]).awaits_health and node.health}
    blocked = {name: reason for name in names if (reason := shut(result.scope, result.facts[name]))}
    for name in set(names) - blocked.keys():  # an edit or a rollback has given these new work, which has not begun
        if (state := result.facts[name].health) and state.phase is HealthPhase.FAILED and not result.facts[name].failed:
            unhealthy[name] = state
    reverted = {
        name: package.reason.text
        for name in names
        for package in result.facts[name].packages
        if package.reason is not None and package.reason.code is Code.REVERTED
    }
    for name in names:
        for package in result.facts[name].packages:
            if package.reason is not None and package.reason.code is Code.STAGE_FAILED:
                failed = uninstalls if package.reason.stage in _UNINSTALLS else stages
                failed.setdefault(name, set()).add(package.name)
        if not any(name in each for each in (late, uninstalls, unhealthy, blocked, reverted)):
            stages.setdefault(name, set())
    texts = []
    if blocked:
        problem = f"no stage can run on {first_names(list(blocked), 'node')} ({blocked[min(blocked)].text})"
        texts.append((problem, "repair the node, remove or tolerate its taint, or restore its label"))
    if unhealthy:
        first = min(unhealthy)
        where = first_names(list(unhealthy), "node")
        problem = f"{where} failed the health checks ({first}: {unhealthy[first].failure_text})"
        is_down = all(is_silent(result.facts[name].node) for name in unhealthy)
        fix = "" if result.scope.may_uninstall else "apply a fix, or "
        texts.append((problem, WAY_OUT if is_down else f"{fix}use kubectl nodewright health retry or accept"))
    if reverted:
        first, where = min(reverted), first_names(list(reverted), "node")
        problem = f"{where} failed with the reason {Code.REVERTED.value} ({first}: {reverted[first]})"
        texts.append((problem, "change the package, or rerun it"))
    if silent := {name: stages.pop(name) for name in list(stages) if is_silent(result.facts[name].node)}:
        where = f"{_whose(silent)} failed permanently on {first_names(list(silent), 'node')}"
        texts.append((f"stages{where}, where the kubelet does not respond", WAY_OUT))
    if stages:
        where = f"{_whose(stages)} failed permanently on {first_names(list(stages), 'node')}"
        texts.append(
            (
                f"stages{where}{_first_message(result, stages)}",
                "rerun the package, change it, or delete the failed Jobs",
            )
        )
    if uninstalls:
        where = f"{_whose(uninstalls)} failed permanently on {first_names(list(uninstalls), 'node')}"
        texts.append((f"uninstalls{where}{_first_message(result, uninstalls)}", "delete the failed Jobs"))
    if late:
        where = first_names(late, "node")
        uninstalling = any(entry.stage.is_uninstall for name in late for entry in result.facts[name].entries.values())
        restart = f"remove the node's annotation {result.scope.keys.drain_start}" if uninstalling else "reset the node"
        texts.append((f"the drain exceeded drainConfig.timeout on {where}", f"remove the pods, or {restart}"))
    return texts


def _first_message(result: PassResult, failed: Mapping[str, set[str]]) -> str:
    """Quote the first termination message of these nodes' failed packages (HST-9)."""
    for node in sorted(failed):
        for package in result.facts[node].packages:
            if package.name in failed[node] and package.view and (message := failure_message(package.view.pods)):
                return f" ({node}: {message})"
    return ""


def _whose(packages: Mapping[str, set[str]]) -> str:
    names = sorted(set().union(*packages.values()))
    return f" of {names_or_count(names, 'package')}" if names else ""


def _halted(result: PassResult) -> Wanted | None:
    """Return a `Stalled` condition if every node in progress is stuck, otherwise None.

    If no node is in progress, the same test applies to the waiting nodes. A node is stuck if its kubelet has not
    responded for the stage timeout (JOB-15b), or if the API server has rejected its writes for a minute.
    """
    settings, now = result.scope.settings, result.now
    away = {t.node for t in result.stage_warnings if t.code is Code.UNRESPONSIVE and stalls_at(t, settings) <= now}
    away |= {t.node for t in result.stage_warnings if t.code is Code.OVERDUE and is_silent(result.facts[t.node].node)}
    unended = (t for t in result.stage_warnings if t.code is Code.JOB_NOT_DELETED and stalls_at(t, settings) <= now)
    away |= {t.node for t in unended if t.node in result.facts and is_silent(result.facts[t.node].node)}
    # A drain with a timeout ends by itself (INT-9).
    away -= {name for name, drain in result.drains.items() if drain.phase is Phase.DRAINING and drain.start}
    refused = {name: o.reason for name, o in result.outcomes.items() if o.stands_still and o.reason is not None}
    under_way = {name for name, o in result.outcomes.items() if o.status is Status.IN_PROGRESS}
    under_way = under_way or {name for name, o in result.outcomes.items() if o.status is Status.WAITING}
    if not under_way <= away | refused.keys():
        return None
    nodes = first_names(sorted(away & under_way or refused), "node")
    if away & under_way:
        return Wanted("Stalled", f"{nodes}: {WAY_OUT}", "NodesUnresponsive")
    if not refused:
        return None
    texts = "; ".join(sorted({reason.text for reason in refused.values()})[:NAMES_SHOWN])
    ways_out = "; ".join(sorted({reason.release for reason in refused.values()}))
    return Wanted("Stalled", f"{nodes}: {texts}; unblocks when {ways_out}", "WritesRefused")
