"""Computes the conditions of a NodeWright that apply now, with their messages (ROL-22 to ROL-23)."""

from collections.abc import Iterable, Mapping
from typing import Final

from nodewright.api.status import Status
from nodewright.engine.node.evidence import Verdict
from nodewright.engine.node.facts import Outcome
from nodewright.engine.node.health import owes_reboot
from nodewright.engine.node.job_views import described
from nodewright.engine.node.progress import Progress
from nodewright.engine.node.unresponsive import WAY_OUT
from nodewright.engine.status.conditions import (
    NAMES_SHOWN,
    Wanted,
    condition_of,
    first_names,
    names_or_count,
)
from nodewright.engine.status.drain_conditions import drain_conditions
from nodewright.engine.status.drift import drift_conditions
from nodewright.engine.status.hold_conditions import hold_conditions
from nodewright.engine.status.pass_result import CompartmentResult, PassResult, buckets
from nodewright.engine.status.rollback import rollback_conditions
from nodewright.engine.status.stalled import stalled_condition
from nodewright.engine.status.uninstall_conditions import uninstall_conditions
from nodewright.model.node_state import State
from nodewright.model.reason import Code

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
    tainted = [
        name for name, item in result.facts.items() if item.untolerated and not (item.complete or item.has_notice)
    ]
    if tainted:
        yield Wanted("TaintNotTolerable", _tainted(result, tainted))
    malformed = [name for name, item in result.facts.items() if item.malformed is not None]
    if malformed:
        yield Wanted("NodeStateMalformed", f"node state is not readable on {first_names(malformed, 'node')}")
    if unconfirmed := [name for name, item in result.facts.items() if owes_reboot(result.scope, item)]:
        text = f"{first_names(unconfirmed, 'node')} did not reboot: the boot ID is unchanged"
        yield Wanted("RebootNotConfirmed", f"{text}; reboot the host, or rerun the package with --stage interrupt")
    images = sorted({t.text for t in result.stage_warnings if t.code is Code.IMAGE_PULL})
    if images:
        yield Wanted("ImagePullFailed", "; ".join(images[:NAMES_SHOWN]))
    unresponsive = sorted({t.node: t.text for t in result.stage_warnings if t.code is Code.UNRESPONSIVE}.items())
    if unresponsive:
        texts = "; ".join(text for _, text in unresponsive[:NAMES_SHOWN])
        names = first_names([name for name, _ in unresponsive], "node")
        yield Wanted("NodesUnresponsive", f"{names}: {texts}; {WAY_OUT}")
    yield from drift_conditions(result)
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
    overriding = (*result.deletion, *rollback_conditions(result))
    yield from overriding
    if any(each.type == "Stalled" for each in overriding):
        return
    # A stopped compartment whose nodes have all completed blocks nothing.
    holding = [c for c in stopped if any(node.outcome is not Outcome.COMPLETE for node in c.facts)]
    stalled = stalled_condition(result, malformed=malformed, stopped="; ".join(_stopped(c, result) for c in holding))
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
        if result.scope.rollback is None or name not in result.scope.rollback.request.packages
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
    failed = [node for node, pick in picks.items() if pick.has_failed and pick.compartment == name]
    # A node that resumes begins a new batch (ROL-10a). That batch caused the stop only if it failed too.
    ended = state.current_batch if state.evaluated else state.current_batch - 1
    when = "after" if state.last_batch_failed or ended == 1 else "before"
    where = f"compartment {name} stopped {when} batch {ended}"
    return f"{where}: {first_names(failed, 'failed node')}" if failed else where
