"""What the contract demands beside the Jobs, written without any decision: a node's records, its Jobs' marks, events
(CON-8 to CON-16), and the deletion of finished Jobs that are too many (JOB-18).

`floor` makes them when it is asked for the contract's writes, each with as few requests as there can be.
"""

import contextlib
import itertools
from collections import deque
from datetime import UTC, datetime
from typing import Any

from controller_runtime.micro_time import micro_time
from controller_runtime.transport import AlreadyExists, Client, PatchType, Resource
from nodewright.api import keys
from nodewright.model import node_state, pick
from nodewright.model.node_state import Entry
from nodewright.model.objects import Node
from nodewright.model.snapshot import CR, PlanSettings
from nodewright.operator.settings import Settings
from nodewright.workloads.configmaps import node_metadata

CONFIG_MAP = Resource(group="", version="v1", plural="configmaps", kind="ConfigMap", namespaced=True)
NODE = Resource(group="", version="v1", plural="nodes", kind="Node", namespaced=False)
JOB = Resource(group="batch", version="v1", plural="jobs", kind="Job", namespaced=True)
EVENT = Resource(group="events.k8s.io", version="v1", plural="events", kind="Event", namespaced=True)
_RETAIN = Settings(agent_image="").job_retain
_SINCE = "2026-01-01T00:00:00Z"


def stage_event(name: str, *, cr: str, job: str) -> dict[str, Any]:
    """The event that tells of a stage's end."""
    return {
        "metadata": {"name": name, "namespace": "default"},
        "eventTime": micro_time(datetime.now(UTC)),
        "reportingController": "floor",
        "reportingInstance": "floor",
        "action": "Stage",
        "reason": "StageCompleted",
        "type": "Normal",
        "regarding": {"apiVersion": keys.API_VERSION, "kind": keys.NODEWRIGHT_KIND, "name": cr},
        "note": f"Job {job} is complete",
    }


class Records:
    """Writes them for one rollout."""

    def __init__(self, client: Client, cr: CR, settings: PlanSettings) -> None:
        self._client = client
        self._cr = cr
        self._settings = settings
        self._numbers = itertools.count()
        self._retained: deque[str] = deque()

    async def waits(self, node: Node) -> None:
        """The Status of a node whose batch comes later."""
        await self._patch(node, self._status("waiting"))

    async def begins(self, node: Node, entry: Entry, *, order: int) -> None:
        """The ConfigMap that its pods mount, then its state, its pick, its Status and its conditions."""
        body = node_metadata(self._cr, node, self._settings)
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": self._cr.name, "uid": self._cr.meta.uid}
        body["metadata"]["ownerReferences"] = [owner]
        with contextlib.suppress(AlreadyExists):
            await self._client.create(CONFIG_MAP, body, namespace=self._settings.namespace)
        place = pick.Pick(rollout=1, batch=1, compartment=pick.DEFAULT_COMPARTMENT, order=order, time=_SINCE)
        metadata = self._status("in_progress", entry)
        metadata["annotations"][keys.pick_key(self._cr.name)] = pick.dump(place)
        await self._patch(node, metadata, not_ready="True", erroring="False")

    async def goes_on(self, node: Node, entry: Entry) -> None:
        """Its state, before the next Job exists."""
        await self._patch(node, {"annotations": self._state(entry)})

    async def is_complete(self, node: Node, entry: Entry) -> None:
        """Its state, its Status and its condition."""
        await self._patch(node, self._status("complete", entry), not_ready="False")

    async def ended(self, job: str) -> None:
        """The mark of a Job whose end is on its node, the event that tells of it, and the oldest Job's deletion if it
        is one too many.
        """
        namespace = self._settings.namespace
        mark = {
            "metadata": {"annotations": {keys.STATE_RECORDED: "true"}, "managedFields": [{}]},
            "spec": {"ttlSecondsAfterFinished": self._settings.ttl_succeeded},
        }
        await self._client.patch(JOB, job, mark, PatchType.MERGE, namespace=namespace)
        event = stage_event(f"{self._cr.name}.{next(self._numbers):x}", cr=self._cr.name, job=job)
        await self._client.create(EVENT, event, namespace="default")
        self._retained.append(job)
        if len(self._retained) > _RETAIN:
            await self._client.delete(JOB, self._retained.popleft(), namespace=namespace, propagation="Background")

    def _state(self, entry: Entry) -> dict[str, str]:
        return {keys.node_state_key(self._cr.name): node_state.dump({entry.key: entry})}

    def _status(self, status: str, entry: Entry | None = None) -> dict[str, Any]:
        key = keys.status_key(self._cr.name)
        state = self._state(entry) if entry is not None else {}
        return {"labels": {key: status}, "annotations": {key: status, **state}}

    async def _patch(self, node: Node, metadata: dict[str, Any], **conditions: str) -> None:
        types = {
            "not_ready": keys.not_ready_condition(self._cr.name),
            "erroring": keys.erroring_condition(self._cr.name),
        }
        entries = [
            {"type": types[name], "status": status, "reason": "Floor", "lastTransitionTime": _SINCE}
            for name, status in conditions.items()
        ]
        body = {"metadata": metadata, **({"status": {"conditions": entries}} if entries else {})}
        where = "status" if entries else None
        await self._client.patch(NODE, node.name, body, PatchType.STRATEGIC, subresource=where)
