"""Writes to Nodes.

All changes to labels, annotations and spec go into one patch (CON-11). Each NodeWright also maintains two conditions on
the Node (CON-8).
"""

import logging
from contextlib import suppress
from typing import Any, Final

import anyio
import msgspec

from controller_runtime.clock import Clock
from controller_runtime.transport import (
    ApiError,
    BadRequest,
    InternalError,
    Invalid,
    NotFound,
    PatchType,
    TransportError,
)
from nodewright.api import keys
from nodewright.model.node_plan import NodeCondition, NodePatch, NodePlan
from nodewright.model.objects import Job, Node, Taint
from nodewright.model.times import rfc3339
from nodewright.operator.caches import api_resources
from nodewright.operator.caches.informers import Stores
from nodewright.operator.writes import node_patch
from nodewright.operator.writes.observed_writes import Cluster, StaleCache, Target
from nodewright.operator.writes.write_memory import Tally
from nodewright.workloads.tolerations import UNSCHEDULABLE

_log = logging.getLogger(__name__)
_LOOK_SECONDS: Final = 2.0
_RELEASE_TRIES: Final = 5


class _PodSpec(msgspec.Struct, frozen=True, rename="camel"):
    node_name: str = ""


class _Template(msgspec.Struct, frozen=True):
    spec: _PodSpec = _PodSpec()


class _JobSpec(msgspec.Struct, frozen=True):
    template: _Template = _Template()


class _Job(msgspec.Struct, frozen=True):
    """A Job decoded only for the node name in its pod template, which the cached Job does not include."""

    spec: _JobSpec = _JobSpec()


_template = msgspec.json.Decoder(_Job)


class NodeWrites:
    """Patches nodes and their conditions."""

    def __init__(self, cluster: Cluster, stores: Stores, clock: Clock) -> None:
        self._cluster = cluster
        self._stores = stores
        self._clock = clock

    async def patch(self, plan: NodePlan, tally: Tally) -> bool:
        """Patch the node, provided that the values to change are still what the plan saw.

        Return whether the same request also wrote the conditions. A patch of a Node's status subresource can also
        change labels and annotations, but not the spec. So where possible, labels, annotations and conditions are
        written in one request, because Node requests are the main cost of a rollout.

        Raises:
            StaleCache: the values changed, or the node is gone or replaced; the cache was refreshed (trap 35).
            Invalid: the patch was rejected although the node has not changed, so the patch itself is wrong.
            ApiError, TransportError: anything else.
        """
        if plan.patch is None:
            return False
        target = self._target(plan.node)
        sent = node_patch.operations(plan.node, plan.patch, resource_version=self._version(plan.node))
        if not sent:
            return False
        conditions = self._with_patch(plan)
        tally.writes += 1
        try:
            if conditions:
                await self._cluster.patch(target, [*sent, *conditions], PatchType.JSON, subresource="status")
                return True
            await self._cluster.patch(target, sent, PatchType.JSON)
        except Invalid as error:
            # A failed test and an invalid patch get the same response. Only the live node distinguishes them.
            live = await self._cluster.refresh(target)
            if live is None or _operations(live, plan, self._version(live)) != sent or _moved(live, plan):
                if await self._released(target, plan, live, tally):
                    return False
                raise StaleCache(str(error)) from error
            if not conditions:
                raise
            # The conditions caused the error. Write the keys alone; `conditions` can repair a broken list.
            tally.writes += 1
            await self._cluster.patch(target, sent, PatchType.JSON)
        return False

    async def _released(self, target: Target[Node], plan: NodePlan, live: Node | None, tally: Tally) -> bool:
        """Retry an uncordon against the live node, and return whether it succeeded (CON-11).

        If other clients write the node very often, every cached version is outdated. Without this retry, the node would
        stay cordoned.
        """
        for _ in range(_RELEASE_TRIES):
            if live is None or not _may_be_released(live, plan):
                return False
            tally.writes += 1
            try:
                await self._cluster.patch(target, _operations(live, plan, self._version(live)), PatchType.JSON)
            except Invalid:
                live = await self._cluster.refresh(target)
            else:
                return True
        return False

    def _with_patch(self, plan: NodePlan) -> list[node_patch.Operation]:
        """Return the operations that add the conditions to the node's patch; empty if that is not possible."""
        patch = plan.patch
        if patch is None or not plan.conditions:
            return []
        if patch.unschedulable is not None or patch.add_taint is not None or patch.remove_taints:
            return []  # the status subresource leaves the spec as it is
        present = {condition.type: condition for condition in plan.node.status.conditions}
        first = [each for each in plan.conditions if each.type not in present]
        untouched = any(
            key.startswith(keys.STATUS_PREFIX) and key not in plan.node.metadata.annotations
            for key in patch.annotations
        )
        if first and not untouched:
            return []
        entries = [self._entry(condition, present.get(condition.type)) for condition in plan.conditions]
        return node_patch.condition_operations(plan.node, entries) or []

    async def confirm(self, plan: NodePlan) -> None:
        """Check that the live node still matches the plan, so that no Job is deleted because of a stale cache (LIF-2).

        A patch tests only the labels and annotations that it changes, and a new leader's Node cache may lag behind its
        Job cache. Other software's annotations and conditions are ignored, since they may change constantly.

        Raises:
            StaleCache: the node has changed since the plan was made, or is gone. The cache was refreshed.
            ApiError, TransportError: anything else.
        """
        live = await self._cluster.refresh(self._target(plan.node))
        if live is not plan.node and (live is None or _deciding(live) != _deciding(plan.node)):
            raise StaleCache(f"node {plan.node.name} changed after the plan was made")

    def is_changed(self, plan: NodePlan) -> bool:
        """Whether another client has changed the node's labels, taints or cordon since the plan was made.

        The response to the operator's own patch often reveals such a change before the watch reports it (ROL-2, ROL-3,
        INT-2).
        """
        node, held = plan.node, self._stores.nodes.get(plan.node.name)
        if held is node:
            return False
        if held is None or held.metadata.uid != node.metadata.uid:
            return True
        patch = plan.patch or NodePatch()
        unschedulable = node.spec.unschedulable if patch.unschedulable is None else patch.unschedulable
        return (
            held.spec.unschedulable != unschedulable
            or _labels_of_others(held, patch) != _labels_of_others(node, patch)
            or _taints_of_others(held, patch) != _taints_of_others(node, patch)
        )

    async def look_again(self, plan: NodePlan) -> None:
        """Try to read the node into the cache after a write to it got no response.

        The write may have been stored, and the next reconcile may start before the watch reports it.
        """
        with anyio.move_on_after(_LOOK_SECONDS), suppress(ApiError, TransportError):
            await self._cluster.refresh(self._target(plan.node))

    async def confirm_gone(self, job: Job) -> None:
        """Confirm with a live read that a Job's node is gone (JOB-11).

        The node's name normally comes from the Job's label. If the name is too long for a label (CON-14), it is read
        from the Job's pod template.

        Raises:
            StaleCache: the node exists; the cache was refreshed.
            ApiError, TransportError: anything else.
        """
        label = job.metadata.labels.get(keys.LABEL_NODE, "")
        names = [label] if label else []
        if len(label) == keys.MAX_LABEL_VALUE:
            names.append(await self._node_name(job))
        for name in filter(None, names):
            if await self._cluster.refresh(Target(api_resources.NODE, self._stores.nodes, name)) is not None:
                raise StaleCache(f"node {name} of Job {job.metadata.name} still exists")

    async def _node_name(self, job: Job) -> str:
        try:
            raw = await self._cluster.client.get(api_resources.JOB, job.metadata.name, namespace=self._stores.namespace)
        except NotFound:
            return ""
        return _template.decode(raw).spec.template.spec.node_name

    async def conditions(self, plan: NodePlan, tally: Tally) -> None:
        """Write the NodeWright's node conditions with a strategic merge patch that includes the node's UID.

        If the node lists a condition type twice, such a patch changes only the first entry or is rejected (B146). In
        that case the whole list is replaced with a list without duplicates, provided that it has not changed
        concurrently.
        """
        if not plan.conditions:
            return
        target = self._target(plan.node)
        wanted = {condition.type: condition for condition in plan.conditions}
        listed = [condition.type for condition in plan.node.status.conditions]
        if any(listed.count(name) > 1 for name in wanted):
            tally.writes += 1
            await self._rewrite_conditions(target, wanted)
            return
        present = {condition.type: condition for condition in plan.node.status.conditions}
        entries = [self._entry(condition, present.get(name)) for name, condition in wanted.items()]
        body = {"metadata": {"uid": plan.node.metadata.uid}, "status": {"conditions": entries}}
        tally.writes += 1
        try:
            await self._cluster.patch(target, body, PatchType.STRATEGIC, subresource="status")
        except (Invalid, BadRequest, InternalError) as error:
            _log.warning(
                "cannot patch the conditions of node %s: %s; replacing the whole list",
                plan.node.name,
                error,
                extra={"node": plan.node.name},
            )
            tally.writes += 1
            await self._rewrite_conditions(target, wanted)

    async def _rewrite_conditions(self, target: Target[Node], wanted: dict[str, NodeCondition]) -> None:
        raw = await self._cluster.client.get(api_resources.NODE, target.name)
        live: dict[str, Any] = msgspec.json.decode(raw)
        by_type: dict[str, dict[str, Any]] = {}
        found = live.get("status", {}).get("conditions") or []
        for entry in found:
            by_type[entry["type"]] = entry
        for name, condition in wanted.items():
            if condition.status is None:
                by_type.pop(name, None)
            else:
                by_type[name] = self._entry(condition, None)
        body = [
            {"op": "test", "path": "/metadata/uid", "value": target.uid},
            {"op": "test", "path": "/status/conditions", "value": found or None},
            {"op": "add", "path": "/status/conditions", "value": list(by_type.values())},
        ]
        await self._cluster.patch(target, body, PatchType.JSON, subresource="status")

    def _entry(self, condition: NodeCondition, present: Any) -> dict[str, Any]:
        if condition.status is None:
            return {"type": condition.type, "$patch": "delete"}
        now = rfc3339(self._clock.now().timestamp())
        same = present is not None and present.status == condition.status and present.last_transition_time
        return {
            "type": condition.type,
            "status": condition.status,
            "reason": condition.reason,
            "message": condition.message,
            "lastTransitionTime": present.last_transition_time if same else now,
            "lastHeartbeatTime": now,
        }

    def _target(self, node: Node) -> Target[Node]:
        return Target(api_resources.NODE, self._stores.nodes, node.metadata.name, node.metadata.uid)

    def _version(self, node: Node) -> str:
        """Return the newest resource version at which the Node is known to have the same content as `node`.

        Kubelet heartbeats increase the resource version without changing any field that the cache keeps.
        """
        held = self._stores.nodes.get(node.metadata.name)
        newest = self._stores.nodes.resource_version(node.metadata.name) if held is node else None
        return newest or node.metadata.resource_version


def _labels_of_others(node: Node, patch: NodePatch) -> dict[str, str]:
    return {key: value for key, value in node.metadata.labels.items() if key not in patch.labels}


def _taints_of_others(node: Node, patch: NodePatch) -> set[Taint]:
    """Return the node's taints, except those that the patch adds or removes and the taint of a cordon."""
    return {each for each in node.spec.taints if each.key != UNSCHEDULABLE} - {patch.add_taint, *patch.remove_taints}


def _moved(live: Node, plan: NodePlan) -> bool:
    """Whether the live node's list of condition types differs from the list that the plan saw."""
    return [each.type for each in live.status.conditions] != [each.type for each in plan.node.status.conditions]


def _deciding(node: Node) -> tuple[object, ...]:
    """Return the node's fields that determine which Jobs are created or deleted."""
    own = {key: value for key, value in node.metadata.annotations.items() if key.startswith(keys.PREFIX)}
    return node.metadata.uid, own, node.metadata.labels, node.spec, node.status.node_info.boot_id


def _may_be_released(live: Node, plan: NodePlan) -> bool:
    """Whether a failed uncordon can be retried on the node as just read from the API server.

    That is the case if the plan uncordons the node, and the fields behind that decision have not changed.
    """
    if plan.patch is None or plan.patch.unschedulable is not False:
        return False
    return _operations(live, plan, "") == _operations(plan.node, plan, "") and _cordons(live) == _cordons(plan.node)


def _cordons(node: Node) -> set[str]:
    return {
        key
        for key in node.metadata.annotations
        if key.startswith(keys.CORDON_PREFIX) or key == keys.RUNTIME_REQUIRED_CORDON
    }


def _operations(node: Node, plan: NodePlan, version: str) -> list[node_patch.Operation]:
    assert plan.patch is not None
    return node_patch.operations(node, plan.patch, resource_version=version)
