"""Chooses the nodes that pull their images next, creates and deletes the Jobs for that, and records the results."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import Final

from nodewright.api import keys
from nodewright.engine.cache.nodes import NodeCache
from nodewright.engine.constraints.interface import Holds, Situation
from nodewright.engine.node.stage_warnings import StageWarning
from nodewright.engine.pulls.state import BACK_OFF, Pull, Pulls
from nodewright.engine.rollout.batch_size import ceiling
from nodewright.engine.rollout.decision import Role
from nodewright.engine.rollout.decisions import Decided
from nodewright.engine.steps.auxiliary import AuxiliaryWrites
from nodewright.engine.steps.lifecycle import Lifecycle
from nodewright.engine.writes.context import retry_after
from nodewright.model import pull
from nodewright.model.membership import membership_by
from nodewright.model.node_plan import JobCreate, NodePatch, NodePlan
from nodewright.model.objects import Job, Pod
from nodewright.model.reason import Code
from nodewright.model.write_key import job_key, node_key
from nodewright.workloads.auxiliary_jobs import is_critical
from nodewright.workloads.pull_jobs import pull_job

MOST_FAILURES: Final = 20
FAILURE_SECONDS: Final = 60.0
"""Pulls pause after `MOST_FAILURES` nodes fail within this time, so that a wrong tag cannot flood the registry."""


def plan_pulls(situation: Situation, holds: Holds, decided: Decided, cache: NodeCache) -> AuxiliaryWrites:
    """Plan the image pulls. Without `prePullImages`, only leftover pull Jobs are deleted.

    `holds` is the combined result of all constraints.
    """
    lifecycle, pulls = _Pulling(situation, cache, holds, decided), holds.pulls
    writes = lifecycle.plan()
    if pulls is None:
        return writes
    warnings = [
        StageWarning(Code.IMAGE_PULL, keys.PULL_STAGE, name, each.failure, 0.0)
        for name, each in sorted(pulls.nodes.items())
        if each.failure
    ]
    warnings += _left_behind(situation, pulls, decided) if warnings else ()
    watched = frozenset(each.node.name for each in lifecycle.due if is_critical(situation.scope.settings))
    return replace(writes, warnings=warnings, watched=watched)


class _Pulling(Lifecycle):
    KIND = keys.PULL_STAGE
    WHY_DELETED = "its pull has failed or is no longer needed"

    def __init__(self, situation: Situation, cache: NodeCache, holds: Holds, decided: Decided) -> None:
        super().__init__(situation, cache)
        self._holds, self._decided = holds, decided
        pulls = holds.pulls.nodes.values() if holds.pulls is not None else ()
        self._current = {each.job.metadata.name: each for each in pulls if each.job is not None}
        self.due: list[Pull] = []

    def follow(self, job: Job, pods: Sequence[Pod]) -> NodePlan | float | None:
        """The constraint has already judged the Job, because it holds a node whose pull has failed."""
        if (each := self._current.get(job.metadata.name)) is None:
            return None
        return each.deadline if each.result is None else _result(self.situation, each, each.result)

    def is_obsolete(self, job: Job, pods: Sequence[Pod]) -> bool:
        return not job.finished

    def start(self) -> list[NodePlan]:
        situation, pulls = self.situation, self._holds.pulls
        if pulls is not None and pulls.may_start and not self._decided.starting:
            self.due = list(islice(_next(situation, self._holds, pulls, self._decided), self.cache.limit))
            self.deadlines += _retries(situation, pulls)
        return [plan for each in self.due if (plan := _start(situation, each)) is not None]


def _left_behind(situation: Situation, pulls: Pulls, decided: Decided) -> Iterator[StageWarning]:
    """Yield a Warning for each node with a failing pull whose `together` domain is in progress (WRK-2)."""
    for policy in situation.snapshot.maintenance:
        topology = policy.spec.topology if policy.spec is not None else None
        if topology is None or not topology.together:
            continue
        domains = {
            name: labels[topology.key]
            for name, node in situation.facts.items()
            if topology.key in (labels := node.node.metadata.labels) and policy.selects(labels)
        }
        picks = ((name, decided.decisions[name].pick or situation.facts[name].pick) for name in domains)
        started = {domains[name] for name, pick in picks if pick and pick.claim and membership_by(pick).holds_slot}
        for name, each in sorted(pulls.nodes.items()):
            if each.failure and domains.get(name) in started:
                text = (
                    f"domain {domains[name]} of MaintenancePolicy {policy.name} has started without node {name}, "
                    "whose images cannot be pulled"
                )
                yield StageWarning(Code.IMAGE_PULL, f"domain of {policy.name}", name, text, 0.0)


def _next(situation: Situation, holds: Holds, pulls: Pulls, decided: Decided) -> Iterator[Pull]:
    """Yield the image pulls to start now.

    In each compartment, as many nodes as the budget allows may pull in advance. If the nodes that have already pulled
    cannot start, and the budget is not used up, other nodes may pull too.
    """
    snapshot, now = situation.snapshot, situation.now
    failed = [each for each in pulls.nodes.values() if each.failure]
    if sum(now < each.ended_at(now) + FAILURE_SECONDS for each in failed) >= MOST_FAILURES:
        return
    aside = {each.node.name: holds.nodes[each.node.name] for each in failed if each.node.name in holds.nodes}
    due = {node.name for node in situation.select(Holds(nodes={**aside, **pulls.held}))}
    for name, nodes in decided.labelled.items():
        line = [
            each
            for node in nodes
            if (each := pulls.nodes.get(node.name)) is not None
            and (node.name not in pulls.held or pulls.held[node.name].code is Code.OUTSIDE_WINDOW)
            and not (snapshot.refused and node_key(node.name) in snapshot.refused)
        ]
        starts = [each for each in line if decided.decisions[each.node.name].role is Role.ACTIVE]
        ahead = [each for each in line if each.is_done or each.job is not None]
        running = sum(each.job is not None for each in ahead)
        budget = 0 if decided.results[name].state.should_stop else _budget(situation, decided, name)
        ready = [each for each in line if _may_start(situation, each)]
        ready.sort(key=lambda each: (each.node.name not in due, each.failures, each.node.preference))
        room = budget - len(ahead)  # nodes that start now still count: their picks are not stored yet
        if not starts and not any(each.node.name in snapshot.busy for each in ahead):
            # The nodes that pulled ahead may be unable to start, for example because their domain is not open.
            places = sum(each.node.name in due for each in line)
            room = max(room, min(sum(each.node.name in due for each in ready), max(budget, places) - running))
        chosen = ready[: max(room, 0)]
        yield from (each for each in chosen if not _is_rejected(situation, each))


def _budget(situation: Situation, decided: Decided, name: str) -> int:
    """Return the compartment's budget, or the `maxUnavailable` of its MaintenancePolicies if that is less."""
    nodes, budget = decided.labelled[name], decided.layout.compartments[name].ceiling
    for policy in situation.snapshot.maintenance:
        limit = policy.spec.max_unavailable if policy.spec is not None else None
        if limit is not None and (matched := sum(policy.selects(node.node.metadata.labels) for node in nodes)):
            own = ceiling(population=matched, percent=limit.percent, count=limit.count)
            budget = min(budget, own + len(nodes) - matched)
    return budget


def _may_start(situation: Situation, each: Pull) -> bool:
    if each.is_done or each.job is not None:
        return False
    return not each.failures or each.ended_at(situation.now) + BACK_OFF.after(each.failures) <= situation.now


def _is_rejected(situation: Situation, each: Pull) -> bool:
    """Whether the API server has rejected the pull Job, and the retry is not due yet."""
    answer = situation.snapshot.refused.get(job_key(each.job_name(situation.scope.name)))
    return answer is not None and situation.now < retry_after(answer)


def _retries(situation: Situation, pulls: Pulls) -> list[float]:
    """Return the future times at which a backoff ends."""
    now = situation.now
    moments = [retry_after(answer) for key, answer in situation.snapshot.refused.items() if key.kind == "Job"]
    for each in pulls.nodes.values():
        if each.failures:
            moments += [each.ended_at(now) + BACK_OFF.after(each.failures), each.ended_at(now) + FAILURE_SECONDS]
    return [moment for moment in moments if moment > now]


def _start(situation: Situation, each: Pull) -> NodePlan | None:
    """Start the pull, unless the kubelet would evict a workload for it (CON-25a). None until that is known."""
    name, node = each.job_name(situation.scope.name), each.node.node
    if is_critical(situation.scope.settings):
        if (pods := situation.snapshot.objects.workload_pods(node.name)) is None:
            return None
        limit = node.status.allocatable.get("pods", "")
        if limit.isdecimal() and sum(not pod.finished for pod in pods) >= int(limit):
            return _result(situation, each, each.skipped("OutOfpods", situation.now))
    body = pull_job(name, situation.snapshot.cr, node, each.images, situation.scope.settings)
    return NodePlan(node, creates=(JobCreate(name, body, "", keys.PULL_STAGE, ""),))


def _result(situation: Situation, each: Pull, result: pull.PullResult) -> NodePlan:
    patch = NodePatch({keys.pull_key(situation.scope.name): pull.dump(result)})
    return NodePlan(each.node.node, patch=patch)
