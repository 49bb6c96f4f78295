"""Computes the conditions of a NodeWright that apply now, with their messages (ROL-22 to ROL-23)."""

from collections.abc import Iterable, Mapping
from typing import Final

from nodewright.api.keys import IGNORE_LABEL
from nodewright.api.status import Status
from nodewright.engine.disruption.drain import Phase
from nodewright.engine.node.evidence import Verdict
from nodewright.engine.node.facts import Outcome
from nodewright.engine.node.job_views import described
from nodewright.engine.node.progress import Progress
from nodewright.engine.node.unresponsive import WAY_OUT, stalls_at
from nodewright.engine.rollout.out_of_service import has_failed
from nodewright.engine.status.conditions import (
    NAMES_SHOWN,
    Wanted,
    condition_of,
    first_names,
    names_or_count,
)
from nodewright.engine.status.drain_conditions import drain_conditions
from nodewright.engine.status.hold_conditions import hold_conditions, stalled_by_hold
from nodewright.engine.status.pass_result import CompartmentResult, PassResult, buckets
from nodewright.engine.status.uninstall_conditions import uninstall_conditions
from nodewright.model.node_state import Stage, State
from nodewright.model.outcome import Mode, NodeOutcome
from nodewright.model.reason import Code

_UNINSTALLS = frozenset(stage.value for stage in Stage if stage.is_uninstall)
_SKIPPED: Final = "marked for uninstall, but not installed on any node: "
_READY_REASON = {
    Status.COMPLETE: "NodesConverged",
    Status.IN_PROGRESS: "Progressing",
    Status.BLOCKED: "Blocked",
    Status.ERRORING: "Erroring",
    Status.WAITING: "Waiting",
    Status.PAUSED: "Paused",
    Status.DISABLED: "Disabled",
    Status.UNKNOWN: "Unknown",
}


def ready_message(result: PassResult) -> str:
    """Return the message of the `Ready` condition, which counts and names the nodes in each status (ROL-22)."""
    parts = buckets(result)
    complete = parts.pop("complete")
    text = f"{len(complete)}/{len(result.outcomes)} nodes complete{_listed(complete)}"
    return text + "".join(f", {len(names)} {label}{_listed(names)}" for label, names in parts.items())


def _listed(names: list[str]) -> str:
    if not names:
        return ""
    return " (list truncated; see controller logs)" if len(names) > NAMES_SHOWN else f" ({', '.join(names)})"


def wanted_conditions(result: PassResult) -> Iterable[Wanted]:
    """Yield every condition that applies now (ROL-22 to ROL-23)."""
    complete = result.cr_status is Status.COMPLETE
    yield Wanted("Ready", ready_message(result), _READY_REASON[result.cr_status], status=complete)
    running = _running(result)
    if running:
        yield Wanted("ApplyPackage", f"running stages of {', '.join(running)}")
    ignored = [name for name, item in result.facts.items() if item.ignored]
    if ignored:
        yield Wanted("NodesIgnored", f"label nodewright.nvidia.com/ignore is set on {names_or_count(ignored, 'node')}")
    tainted = [name for name, item in result.facts.items() if item.untolerated and not item.complete]
    if tainted:
        yield Wanted("TaintNotTolerable", _tainted(result, tainted))
    malformed = [name for name, item in result.facts.items() if item.malformed is not None]
    if malformed:
        yield Wanted("NodeStateMalformed", f"node state is not readable on {first_names(malformed, 'node')}")
    images = sorted({t.text for t in result.stage_warnings if t.code is Code.IMAGE_PULL})
    if images:
        yield Wanted("ImagePullFailed", "; ".join(images[:NAMES_SHOWN]))
    unresponsive = sorted({t.node: t.text for t in result.stage_warnings if t.code is Code.UNRESPONSIVE}.items())
    if unresponsive:
        texts = "; ".join(text for _, text in unresponsive[:NAMES_SHOWN])
        names = first_names([name for name, _ in unresponsive], "node")
        yield Wanted("NodesUnresponsive", f"{names}: {texts}; {WAY_OUT}")
    yield from hold_conditions(result)
    shown = condition_of(result.cr.published, "Blocked")
    yield from drain_conditions(result.drains, result.protected, _uninstalled(result), len(result.outcomes), shown)
    yield from uninstall_conditions(result)
    skipped = _skipped(result)
    if skipped:
        text = f"{_SKIPPED}{', '.join(skipped)}; to install, set uninstall.apply to false"
        yield Wanted("PackageSkipped", text)
    stopped = [c for c in result.compartments if c.state.should_stop]
    if stopped:
        yield Wanted("RolloutStopped", "; ".join(_stopped(c, result) for c in stopped))
    elif result.policy_obstacle is not None and _stays_stopped(result):
        yield Wanted("RolloutStopped", str(condition_of(result.cr.published, "RolloutStopped").get("message", "")))
    yield from result.deletion
    if result.deletion:
        return
    # A stopped compartment whose nodes have all completed blocks nothing.
    holding = [c for c in stopped if any(node.outcome is not Outcome.COMPLETE for node in c.facts)]
    stalled = _stalled(result, malformed=malformed, stopped="; ".join(_stopped(c, result) for c in holding))
    if stalled is not None:
        yield stalled


def _skipped(result: PassResult) -> list[str]:
    """Return the packages that are marked for uninstall but were never on any node (CHG-10).

    The list is computed when the spec changes. After that, it is read back from the `PackageSkipped` condition. It
    cannot be recomputed, because a package that was really uninstalled looks the same once its Jobs are deleted.
    """
    if result.scope.deleting:
        return []
    absent = [
        name
        for name in sorted(result.scope.uninstalls)
        if not any(entry.name == name for outcome in result.outcomes.values() for entry in outcome.entries.values())
    ]
    if not absent:
        return []
    shown = condition_of(result.cr.published, "PackageSkipped")
    told = _told_skipped(str(shown.get("message", ""))) if shown.get("status") == "True" else frozenset()
    if result.cr.published.get("observedGeneration") == result.cr.meta.generation:
        return [name for name in absent if name in told]
    return [name for name in absent if name in told or not _was_there(result, name)]


def _told_skipped(message: str) -> frozenset[str]:
    """Parse the package names from the message of the `PackageSkipped` condition.

    The text before the colon is ignored, because it differs between releases.
    """
    return frozenset(message.partition(": ")[2].partition(";")[0].split(", "))


def _was_there(result: PassResult, name: str) -> bool:
    """Whether any node had the package before the spec changed.

    The evidence is a remaining Job of the package, or a node that completed while the package was in the spec.
    """
    if any(
        (view.package or described(view.job).name) == name for item in result.facts.values() for view in item.jobs.own
    ):
        return True
    before = {each.partition(":")[0] for each in str(result.cr.published.get("packageList", "")).split(",")}
    return name in before and any(item.last_status == Status.COMPLETE.value for item in result.facts.values())


def _uninstalled(result: PassResult) -> dict[str, list[str]]:
    """Return, by node, the packages that have work left and depend on an uninstalled package (CHG-8).

    Such a package is listed even if it is running or has failed, because it cannot run again without its dependency.
    """
    leaving = result.scope.uninstalls
    needs = {
        name: [
            (other, f"{other}:{version}") for other, version in sorted(package.depends_on.items()) if other in leaving
        ]
        for name, package in result.scope.spec.packages.items()
        if name not in leaving and not leaving.isdisjoint(package.depends_on)
    }
    waiting: dict[str, list[str]] = {}
    for node, item in result.facts.items() if needs else ():
        there = {entry.name for entry in item.entries.values() if entry.state is not State.UNKNOWN}
        for package in item.packages:
            if package.progress in (Progress.COMPLETE, Progress.AWAY):
                continue
            for other, named in needs.get(package.name, ()):
                how = "is being uninstalled" if other in there else "is uninstalled"
                waiting.setdefault(node, []).append(f"package {package.name} depends on {named}, which {how}")
    return waiting


def _running(result: PassResult) -> list[str]:
    """Return the packages with a stage that is running or starts now.

    Counting the stages that start now keeps the `ApplyPackage` condition from flapping between two stages.
    """
    names = {
        p.name
        for value in result.facts.values()
        if value.unfinished
        for p in value.packages
        if p.view is not None and p.view.evidence.verdict is Verdict.RUNNING and not p.view.job.spec.suspend
    }
    # If node state is unreadable, a package is known only from its Job, which keeps running (LIF-4).
    names.update(
        described(view.job).name
        for value in result.facts.values()
        if value.malformed is not None
        for view in value.jobs.own
        if view.evidence.verdict is Verdict.RUNNING and not view.job.finished and not view.job.spec.suspend
    )
    for name, outcome in result.outcomes.items():
        if not outcome.plan.creates or (outcome.reason is not None and outcome.reason.code is Code.WRITE_FAILED):
            continue  # a node whose write failed gets no Job (ROL-20a)
        facts = result.facts[name]
        names.update(create.package for create in outcome.plan.creates if not facts.is_tried_again(create))
    return sorted(names)


def _tainted(result: PassResult, names: list[str]) -> str:
    shown = first_names(names, "node")
    taints = sorted({result.scope.describe(t) for name in names for t in result.facts[name].untolerated})
    return f"package pods do not tolerate the taints of {shown}: {', '.join(taints[:NAMES_SHOWN])}"


def _stays_stopped(result: PassResult) -> bool:
    """Whether `RolloutStopped` must stay True while the DeploymentPolicy is missing or invalid.

    Without a policy the batch state cannot be recomputed, so the batch state in the status still applies (ROL-16).
    """
    statuses = result.cr.published.get("compartmentStatuses")
    shown = (
        [s.get("batchState") for s in statuses.values() if isinstance(s, Mapping)]
        if isinstance(statuses, Mapping)
        else []
    )
    holds = any(isinstance(state, Mapping) and state.get("shouldStop") is True for state in shown)
    return holds and condition_of(result.cr.published, "RolloutStopped").get("status") == "True"


def _stopped(part: CompartmentResult, result: PassResult) -> str:
    name, state = part.compartment.name, part.state
    # A failure counts in the compartment that the pick names, even if the node's labels have changed (ROL-12).
    picks = {
        node.name: p for node in result.facts.values() if (p := node.pick) is not None and p.rollout == result.rollout
    }
    failed = [node for node, pick in picks.items() if pick.outcome == "erroring" and pick.compartment == name]
    # A node that resumes begins a new batch (ROL-10a). That batch caused the stop only if it failed too.
    ended = state.current_batch if state.evaluated else state.current_batch - 1
    when = "after" if state.last_batch_failed or ended == 1 else "before"
    where = f"compartment {name} stopped {when} batch {ended}"
    return f"{where}: {first_names(failed, 'failed node')}" if failed else where


def _stalled(result: PassResult, *, malformed: list[str], stopped: str) -> Wanted | None:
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
        return Wanted("Stalled", used_up, "StageFailed")
    halted = _halted(result)
    if moving and halted is None:
        return None
    failed = sorted(name for name, o in result.outcomes.items() if o.status is Status.ERRORING)
    if failed:
        return Wanted("Stalled", _failed(result, failed), "StageFailed")
    if malformed:
        return Wanted(
            "Stalled",
            f"repair or remove the nodeState annotation on {first_names(malformed, 'node')}",
            "NodeStateMalformed",
        )
    if halted is not None:
        return halted
    return None if result.cr_status is Status.COMPLETE else _without_configmaps(result)


def _budget_used_up(result: PassResult) -> str:
    """Describe the failed nodes that have used up the budget, or return "" if there are none (SAF-3).

    A node that is only tainted after its reboot does not stall the rollout, because start-up taints are removed
    automatically.
    """
    if not result.outcomes.reasons[Code.BUDGET_USED_UP]:
        return ""
    failed = sorted(
        name
        for name, node in result.facts.items()
        if node.unavailable and node.outcome is not None and has_failed(node)
    )
    if not failed:
        return ""
    reasons = {o.reason for o in result.outcomes.values() if o.reason and o.reason.code is Code.BUDGET_USED_UP}
    sentences = [
        *(text for problem, remedy in _failures(result, failed) for text in (problem, f"to recover, {remedy}")),
        *sorted(reason.text for reason in reasons)[:NAMES_SHOWN],
        "the rollout continues when one of the failed nodes completes",
        f"to skip the node instead, label it {IGNORE_LABEL}=true, deselect it, or delete it",
    ]
    return ". ".join([sentences[0], *(text[0].upper() + text[1:] for text in sentences[1:])])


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
    for name in names:
        for package in result.facts[name].packages:
            if package.reason is not None and package.reason.code is Code.STAGE_FAILED:
                failed = uninstalls if package.reason.stage in _UNINSTALLS else stages
                failed.setdefault(name, set()).add(package.name)
        if name not in late and name not in uninstalls and name not in unhealthy:
            stages.setdefault(name, set())
    texts = []
    if unhealthy:
        first = min(unhealthy)
        where = first_names(list(unhealthy), "node")
        problem = f"{where} failed the health checks ({first}: {unhealthy[first].failure_text})"
        texts.append((problem, "apply a fix, or use kubectl nodewright health retry or accept"))
    if stages:
        where = f"{_whose(stages)} failed permanently on {first_names(list(stages), 'node')}"
        texts.append((f"stages{where}", "rerun the package, change it, or delete the failed Jobs"))
    if uninstalls:
        where = f"{_whose(uninstalls)} failed permanently on {first_names(list(uninstalls), 'node')}"
        texts.append((f"uninstalls{where}", "delete the failed Jobs"))
    if late:
        where = first_names(late, "node")
        texts.append((f"the drain exceeded drainConfig.timeout on {where}", "remove the pods, or reset the node"))
    return texts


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
