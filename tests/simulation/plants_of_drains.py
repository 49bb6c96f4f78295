"""Planted bugs of cordons, drains and interrupts, for `plants`: each takes away one thing that a rule asks for, and
says which.
"""

import contextlib
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any, Final
from unittest import mock

import msgspec

from nodewright.api.nodewright import NodeWrightSpec
from nodewright.engine.disruption import drain, gate
from nodewright.engine.disruption.pod_selection import blocker, is_selected
from nodewright.engine.node import interrupt_group, recording
from nodewright.engine.rollout import batch
from nodewright.engine.rollout import members as members_module
from nodewright.engine.rollout.members import Members
from nodewright.engine.writes import node_plan, starts
from nodewright.model.node_state import Entry, Stage, State
from nodewright.model.objects import Node
from nodewright.model.snapshot import Snapshot
from nodewright.operator.writes.write_memory import Evicted


def _evicts_without_cordon() -> AbstractContextManager[object]:
    """INT-1, INT-2: the cordon comes first."""
    look = gate.look_at_drain  # type: ignore[attr-defined]

    def blind(scope: Any, node: Node, *rest: Any, **options: Any) -> Any:
        return look(scope, msgspec.structs.replace(node, spec=_cordoned(node)), *rest, **options)

    stack = contextlib.ExitStack()
    stack.enter_context(mock.patch.object(gate, "look_at_drain", blind))
    stack.enter_context(mock.patch.object(starts, "takes", return_value=False))
    return stack


def _cordoned(node: Node) -> Any:
    return msgspec.structs.replace(node.spec, unschedulable=True)


def _others_cordon_released() -> AbstractContextManager[object]:
    """INT-3: a node becomes schedulable only when the last cordon goes."""

    def release(own: Any, node: Node) -> tuple[dict[str, str | None], bool | None]:
        return ({own.cordon: None}, False) if own.cordon in node.metadata.annotations else ({}, None)

    return mock.patch.object(node_plan, "release", release)


def _others_cordon_taken() -> AbstractContextManager[object]:
    """INT-3: under a cordon of somebody else's nothing is written, and it stays in the end."""

    def takes(own: Any, node: Node) -> bool:
        return node.metadata.annotations.get(own.cordon) != "true" or not node.spec.unschedulable

    return mock.patch.object(starts, "takes", takes)


def _timeout_forgotten() -> AbstractContextManager[object]:
    """INT-9: after its timeout a drain evicts nothing."""
    return mock.patch.object(drain, "seconds", return_value=1e12)


def _evicted_again() -> AbstractContextManager[object]:
    """INT-6: a pod that is going is waited for."""
    progress = drain._progress

    def of_all(*arguments: Any, selected: Any, **options: Any) -> Any:
        return progress(*arguments, selected=[replace_deletion(pod) for pod in selected], **options)

    def replace_deletion(pod: Any) -> Any:
        return msgspec.structs.replace(pod, metadata=msgspec.structs.replace(pod.metadata, deletion_timestamp=None))

    stack = contextlib.ExitStack()
    stack.enter_context(mock.patch.object(drain, "_progress", of_all))
    stack.enter_context(mock.patch.object(Evicted, "__contains__", return_value=False))
    return stack


def _group_of_one() -> AbstractContextManager[object]:
    """INT-10, INT-11: everything that is ready shares the interrupt."""
    due = interrupt_group._due

    def alone(scope: Any, packages: Any, parked: Any, *rest: Any) -> Any:
        return due(scope, packages, parked[:1], *rest)

    return mock.patch.object(interrupt_group, "_due", alone)


def _members_owe_again() -> AbstractContextManager[object]:
    """INT-12: the Job completes all members in one write."""
    interrupted = recording._interrupted

    def winner_only(entry: Entry) -> Entry:
        if entry.state is State.SKIPPED:
            return msgspec.structs.replace(entry, stage=Stage.CONFIG, state=State.COMPLETE)
        return interrupted(entry)

    return mock.patch.object(recording, "_interrupted", winner_only)


def _cordon_never_released() -> AbstractContextManager[object]:
    """INT-16: the cordon goes once nothing needs it."""
    return mock.patch.object(node_plan, "is_kept", return_value=True)


def _protected_ignored() -> AbstractContextManager[object]:
    """INT-4: protected pods hold the node before its drain, by whichever of two watches they are seen."""
    stack = contextlib.ExitStack()
    stack.enter_context(mock.patch.object(Snapshot, "protected_pods", return_value={}))
    stack.enter_context(mock.patch.object(NodeWrightSpec, "protected_pod_matcher", property(lambda _: lambda _: False)))
    return stack


def _blockers_skipped() -> AbstractContextManager[object]:
    """INT-5: one pod that may not be evicted keeps the whole drain from starting."""
    progress = drain._progress

    def others(scope: Any, *arguments: Any, selected: Any, **options: Any) -> Any:
        evictable = [pod for pod in selected if blocker(pod, scope.spec.drain_config) is None]
        return progress(scope, *arguments, selected=evictable, **options)

    return mock.patch.object(drain, "_progress", others)


def _everything_evicted() -> AbstractContextManager[object]:
    """INT-5: mirror pods, kube-system, DaemonSets and what tolerates a cordon stay."""

    def all_of_others(pod: Any, config: Any, namespace: str) -> bool:
        return is_selected(pod, config, namespace) or (pod.metadata.namespace != namespace and not pod.finished)

    return mock.patch.object(drain, "is_selected", all_of_others)


def _drains_hold_no_slot() -> AbstractContextManager[object]:
    """ROL-10, INT-4: a node that is cordoned and waits for its pods keeps its slot."""
    sort_members = members_module.sort_members

    def sorted_badly(*arguments: Any) -> Members:
        members = sort_members(*arguments)
        draining = sum(
            1 for cohort in members.under_way for one in cohort.nodes.values() if one.own_cordon and not one.unfinished
        )
        members.slots -= draining
        members.undecided = max(0, members.undecided - draining)
        return members

    return mock.patch.object(batch, "sort_members", sorted_badly)


def _late_drain_unwatched() -> AbstractContextManager[object]:
    """INT-9: only its pods tell when a drain that ran out of time goes on."""
    return mock.patch.object(starts, "waits_for_pods", return_value=False)


PLANTS_OF_DRAINS: Final[dict[str, Callable[[], AbstractContextManager[object]]]] = {
    "evicts-without-cordon": _evicts_without_cordon,
    "others-cordon-released": _others_cordon_released,
    "others-cordon-taken": _others_cordon_taken,
    "timeout-forgotten": _timeout_forgotten,
    "evicted-again": _evicted_again,
    "group-of-one": _group_of_one,
    "members-owe-again": _members_owe_again,
    "cordon-never-released": _cordon_never_released,
    "protected-ignored": _protected_ignored,
    "blockers-skipped": _blockers_skipped,
    "everything-evicted": _everything_evicted,
    "drains-hold-no-slot": _drains_hold_no_slot,
    "late-drain-unwatched": _late_drain_unwatched,
}
