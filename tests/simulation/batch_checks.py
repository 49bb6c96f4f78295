"""Checks the batches of each plan against the formulas of ROL-6 to ROL-12, like `plan_checks`."""

from collections.abc import Iterator
from typing import Any

import msgspec

from tests.simulation.drawn_edits import STRATEGIES
from tests.simulation.plan_checks import Pick, Planned, is_open

Part = dict[str, Any]
DEFAULT = "__default__"


def batches_fit(it: Planned) -> Iterator[str]:
    """ROL-7, ROL-8, ROL-10a: no node starts or resumes in a batch that is full, but for the new nodes of DRN-1."""
    picks = it.stored | {name: msgspec.to_builtins(each) for name, each in it.snapshot.busy.items()} | it.written
    under_way = [
        name
        for name in it.plan.outcomes
        if is_open(picks[name]) and (name in it.written or name in it.snapshot.busy or it.has_begun(name))
    ]
    for compartment in {it.written[name]["compartment"] for name in _starting(it) + _resuming(it)}:
        working = [name for name in under_way if picks[name]["compartment"] == compartment]
        new = {name for name in working if picks[name].get("new")}
        shared = min(len(new), len((set(working) - new) & it.plan.drains))
        if len(working) - shared > (size := _size(it, compartment)):
            yield f"batch-size: {compartment} of {it.cr} admits {size} nodes, and {working} are in progress"


def stops_hold(it: Planned) -> Iterator[str]:
    """ROL-11, ROL-23: a stopped compartment selects no node until it is reset, and the status names what failed."""
    told = next((each for each in it.status["conditions"] if each["type"] == "RolloutStopped"), {})
    for name, shown in it.published.get("compartmentStatuses", {}).items():
        if not shown["batchState"]["shouldStop"] or "failureThreshold" not in _strategy(it, name)[1]:
            continue
        if late := [node for node in _starting(it) if it.written[node]["compartment"] == name]:
            yield f"stop: {name} of {it.cr} has stopped, and selects {late}"
        if it.status["rollout"] != it.published.get("rollout"):
            continue  # ROL-15
        message = told.get("message", "") if told.get("status") == "True" else ""
        if not it.status["compartmentStatuses"][name]["batchState"]["shouldStop"]:
            yield f"stop: {name} of {it.cr} forgets that it has stopped"
        failed = [node for node, place in _members(it, name).items() if place.get("outcome") == "erroring"]
        names_them = "failed nodes" in message or all(node in message for node in failed)
        if f"compartment {name} stopped" not in message or not names_them:
            yield f"stop: {name} of {it.cr} has stopped for {failed}, and the condition reads {told}"


def batches_are_scored_by_their_nodes(it: Planned) -> Iterator[str]:
    """ROL-10, ROL-11: a batch is evaluated when all its nodes have an outcome, and by these alone."""
    if it.lacks_policy or it.published.get("rollout") != it.status["rollout"]:
        return
    for name, part in it.status["compartmentStatuses"].items():
        state, before = part["batchState"], it.published.get("compartmentStatuses", {}).get(name, {}).get("batchState")
        if before is None or before["evaluated"] or not state["evaluated"]:
            continue
        members = {node: each for node, each in _members(it, name).items() if each["batch"] == state["currentBatch"]}
        succeeded = [node for node, each in members.items() if each.get("completed")]
        failed = sum(each.get("outcome") == "erroring" for each in members.values())
        # A node under another's cordon proves nothing while a canary is left (GUA-4).
        counts = {len(succeeded), sum(not it.nodes[node].spec.unschedulable for node in succeeded)}
        threshold = _strategy(it, name)[1].get("batchThreshold", 100)
        verdicts = {100 * count // (count + failed) < threshold for count in counts if count + failed}
        expected = [(lost, before["consecutiveFailures"] + 1 if lost else 0) for lost in verdicts]
        is_early = any(is_open(each) and it.has_begun(node) and not _moves(it, node) for node, each in members.items())
        if is_early or (state["lastBatchFailed"], state["consecutiveFailures"]) not in expected:
            yield f"score: {name} of {it.cr} is evaluated as {state} from {members}"


def _moves(it: Planned, node: str) -> bool:
    """Whether the plan hands a serving node to another compartment, which admits its cordon (ROL-12)."""
    written = it.written.get(node) or it.stored[node]
    return written["compartment"] != it.stored[node]["compartment"] and not it.nodes[node].spec.unschedulable


def _starting(it: Planned) -> list[str]:
    """A node that already has a Job or a cordon is taken in, whatever the batch admits (ROL-13)."""
    return [name for name in _opened(it) if _has_ended(it.stored[name]) and not it.holds(name)]


def _resuming(it: Planned) -> list[str]:
    return [name for name in _opened(it) if not _has_ended(it.stored[name])]


def _opened(it: Planned) -> list[str]:
    return [name for name, place in it.written.items() if is_open(place) and not is_open(it.stored[name])]


def _has_ended(place: Pick) -> bool:
    return place is None or place.get("completed", False)


def _members(it: Planned, compartment: str) -> dict[str, Part]:
    """The stored picks of this rollout in the compartment."""
    picks = ((name, it.stored[name]) for name in it.plan.outcomes)
    own = (it.status["rollout"], compartment)
    return {name: each for name, each in picks if each and (each["rollout"], each["compartment"]) == own}


def _parts(it: Planned) -> dict[str, Part]:
    """The budget and the strategy of each compartment."""
    if not it.spec.deployment_policy:
        budget = it.spec.interruption_budget
        return {DEFAULT: {"budget": budget.model_dump(exclude_none=True) if budget else {}}}
    if it.lacks_policy:
        return {}
    policy = it.snapshot.policies[it.spec.deployment_policy].spec.model_dump(by_alias=True, exclude_none=True)
    return {each["name"]: each for each in policy["compartments"]} | {DEFAULT: policy.get("default", {"budget": {}})}


def _strategy(it: Planned, compartment: str) -> tuple[str, Part]:
    return next(iter(_parts(it).get(compartment, {}).get("strategy", {}).items()), ("none", {}))


def _ceiling(budget: Part, population: int) -> int:
    return max(1, population * budget["percent"] // 100) if "percent" in budget else budget.get("count", 1000)


def _home(it: Planned, node: str) -> str:
    """The safest of the compartments that select the node (ROL-6)."""
    policy, ranked = it.snapshot.policies.get(it.spec.deployment_policy), []
    for each in policy.spec.compartments if policy else ():
        reach = [name for name in it.plan.outcomes if each.selector.matches(it.nodes[name].metadata.labels)]
        if node in reach:
            safety = (*STRATEGIES, "none").index(_strategy(it, each.name)[0])
            ranked.append((safety, _ceiling(_parts(it)[each.name]["budget"], len(reach)), each.name))
    return min(ranked)[2] if ranked else DEFAULT


def _size(it: Planned, compartment: str) -> int:
    """The most nodes that the current batch may have."""
    members = [name for name in it.plan.outcomes if _home(it, name) == compartment]
    kind, limits = _strategy(it, compartment)
    if kind == "none":
        return _ceiling(_parts(it)[compartment]["budget"], len(members))
    state = it.published.get("compartmentStatuses", {}).get(compartment, {}).get("batchState", {})
    if kind == "fixed" or not (last := state.get("lastBatchSize")):
        return limits["initialBatch"]
    ended = sum(outcome.status in ("complete", "erroring") for outcome in it.plan.outcomes.values())
    shrinks = state["lastBatchFailed"] and 100 * ended // max(1, len(members)) < limits["safetyLimit"]
    if kind == "linear":
        return max(1, last - limits["delta"] if shrinks else last + limits["delta"])
    return max(1, last // limits["growthFactor"] if shrinks else last * limits["growthFactor"])
