"""The requests that a kubelet makes to the API server about its pods."""

import contextlib
from collections.abc import Iterable

import msgspec

from controller_runtime.testing.kubelets.pod_run import PodRun
from controller_runtime.testing.kubelets.pod_status import StatusReport
from controller_runtime.testing.kubelets.pod_view import CONFIG_MAP, POD, LivePod, Pod
from controller_runtime.transport import ApiError, Client, Conflict, NotFound, PatchType, TransportError


class PodRequests:
    """Sends a kubelet's pod requests: status patches, final deletions and uncached reads."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.patches = 0
        """Status patches sent so far."""

    async def report(self, run: PodRun, report: StatusReport, now: float) -> bool:
        """Write the changes of a pod's status, if any. Return False if the pod is gone.

        After an ApiError or TransportError, the next report sends the whole status.
        """
        body = report.patch(now)
        if body is None:
            return True
        meta = run.pod.metadata
        self.patches += 1
        try:
            await self._client.patch(
                POD, meta.name, body, PatchType.STRATEGIC, namespace=meta.namespace, subresource="status"
            )
        except (NotFound, Conflict):  # deleted or replaced; the watch delivers that
            return False
        except (ApiError, TransportError):
            report.forget()
            raise
        return True

    async def delete(self, pod: Pod) -> None:
        """Finish a deletion by removing the pod object with no grace period."""
        meta = pod.metadata
        with contextlib.suppress(NotFound, Conflict):
            await self._client.delete(POD, meta.name, namespace=meta.namespace, uid=meta.uid, grace_period_seconds=0)

    async def live(self, pod: Pod) -> LivePod | None:
        """Read the pod and its status from the API server. Return None if the pod is gone."""
        meta = pod.metadata
        try:
            found = msgspec.json.decode(await self._client.get(POD, meta.name, namespace=meta.namespace), type=LivePod)
        except NotFound:
            return None
        return found if found.metadata.uid == meta.uid else None

    async def any_missing(self, namespace: str, names: Iterable[str]) -> bool:
        """Whether one of these ConfigMaps does not exist."""
        for name in names:
            try:
                await self._client.get(CONFIG_MAP, name, namespace=namespace)
            except NotFound:
                return True
        return False
