"""The migration controller, which runs only on the leader (MIG-1 to MIG-5).

Its work queue uses the keys `Skyhook/<name>`, `DeploymentPolicy/<name>` and `takeover`. It makes no requests if the
cluster has no legacy kinds and no mirrored NodeWrights (MIG-7).
"""

from typing import Any, Final

from controller_runtime.cache import Change
from controller_runtime.clock import Clock
from controller_runtime.controller import Controller, Request, Result
from controller_runtime.election import NotLeaderError
from controller_runtime.events import EventRecorder
from controller_runtime.observability.protocols import ControllerMetrics, QueueMetrics
from controller_runtime.transport import ApiError, Client, TransportError
from nodewright.migration import legacy
from nodewright.migration.adoption import not_taken_over
from nodewright.migration.cluster_view import ClusterView
from nodewright.migration.kinds import LegacyKinds
from nodewright.migration.latecomers import is_marked_anew
from nodewright.migration.legacy import LegacyObject, is_mirror
from nodewright.migration.mirroring import Mirroring, users_of
from nodewright.migration.takeover import Takeover
from nodewright.model.migration_hold import MigrationHold
from nodewright.model.objects import DeploymentPolicyObject, Node, NodeWrightObject, ObjectMeta

NAME: Final = "migration"
_TAKEOVER: Final = "takeover"
_AT_ONCE: Final = 4


class Migration:
    """Runs the migration: mirrors legacy objects, adopts the old operator's nodes, and removes the legacy data.

    The main controller calls `gate` in each reconcile to learn what the migration forbids.
    """

    def __init__(
        self,
        client: Client,
        view: ClusterView,
        kinds: LegacyKinds,
        recorder: EventRecorder,
        *,
        clock: Clock,
        cleanup_delay: float,
        metrics: ControllerMetrics | None = None,
        queue_metrics: QueueMetrics | None = None,
    ) -> None:
        self._view = view
        self._kinds = kinds
        self._mirroring = Mirroring(client, view, kinds, recorder)
        self._takeover = Takeover(client, view, kinds, recorder, clock=clock, cleanup_delay=cleanup_delay)
        self._controller = Controller(
            NAME,
            self._reconcile,
            concurrency=_AT_ONCE,
            expected_errors=(NotLeaderError, ApiError, TransportError),
            metrics=metrics,
            queue_metrics=queue_metrics,
        )
        # Not `watches`: it waits for an initial list, which never arrives for a kind that is not served.
        kinds.skyhooks.subscribe(self._skyhook_changed)
        kinds.policies.subscribe(self._legacy_policy_changed)
        kinds.subscribe(self._kind_changed)
        view.nodewrights.subscribe(self._nodewright_changed)
        view.policies.subscribe(self._policy_changed)
        view.nodes.subscribe(self._node_changed)

    def gate(self, meta: ObjectMeta) -> MigrationHold:
        """Return what the migration forbids in a reconcile of this NodeWright (MIG-3, MIG-4)."""
        return self._takeover.gate(meta, unseen=self._mirroring.unseen)

    async def run(self) -> None:
        """Run the controller until it is cancelled."""
        self._mirroring.begin()
        self._takeover.begin()
        for each in self._kinds.policies.values():
            self._add(f"{legacy.POLICY_KIND}/{each.name}", "leading")
        for each in self._kinds.skyhooks.values():
            self._add(f"{legacy.SKYHOOK_KIND}/{each.name}", "leading")
        self._add(_TAKEOVER, "leading")
        await self._controller.run()

    async def _reconcile(self, request: Request) -> Result:
        kind, _, name = request.key.partition("/")
        if kind == _TAKEOVER:
            return await self._takeover.look(unseen=self._mirroring.unseen)
        if kind == legacy.POLICY_KIND:
            return await self._mirroring.policy(name)
        try:
            return await self._mirroring.skyhook(name)
        finally:
            self._add(_TAKEOVER, "mirrored")

    # --- change handlers ------------------------------------------------------------------------------------------

    def _add(self, key: str, trigger: str) -> None:
        self._controller.queue.add(key, trigger=trigger)

    def _skyhook_changed(self, change: Change[LegacyObject]) -> None:
        for each in (change.old, change.new):
            if each is not None:
                self._add(f"{legacy.SKYHOOK_KIND}/{each.name}", legacy.SKYHOOK_KIND)
                return

    def _legacy_policy_changed(self, change: Change[LegacyObject]) -> None:
        for each in (change.old, change.new):
            if each is not None:
                self._add(f"{legacy.POLICY_KIND}/{each.name}", legacy.POLICY_KIND)
                return

    def _kind_changed(self) -> None:
        self._add(_TAKEOVER, "kind")
        for each in self._view.nodewrights.values():
            self._view.plan_again(each.metadata.name, trigger="legacy")

    def _nodewright_changed(self, change: Change[NodeWrightObject]) -> None:
        if not _matters(change):
            return
        for each in (change.old, change.new):
            if each is None:
                continue
            if self._kinds.skyhooks.get(each.metadata.name) is not None:
                self._add(f"{legacy.SKYHOOK_KIND}/{each.metadata.name}", "NodeWright")
            if is_mirror(each.metadata) or self._kinds.served:
                self._add(_TAKEOVER, "NodeWright")

    def _node_changed(self, change: Change[Node]) -> None:
        """Queue an adoption if the changed node has legacy state that has not been copied yet.

        This applies even after the NodeWright has finished adopting its other nodes.
        """
        if change.new is not None and is_marked_anew(change) and not_taken_over(change.new):
            self._add(_TAKEOVER, "Node")

    def _policy_changed(self, change: Change[DeploymentPolicyObject]) -> None:
        for each in (change.old, change.new):
            if each is None:
                continue
            name = each.metadata.name
            if self._kinds.policies.get(name) is not None:
                self._add(f"{legacy.POLICY_KIND}/{name}", "DeploymentPolicy")
            for user in users_of(name, self._kinds.skyhooks.values):
                self._add(f"{legacy.SKYHOOK_KIND}/{user}", "DeploymentPolicy")


def _matters(change: Change[NodeWrightObject]) -> bool:
    """Whether the NodeWright was created or deleted, or its spec or annotations changed."""
    return change.old is None or change.new is None or _intent(change.old.metadata) != _intent(change.new.metadata)


def _intent(meta: ObjectMeta) -> tuple[Any, ...]:
    return meta.uid, meta.generation, meta.deletion_timestamp, tuple(sorted(meta.annotations.items()))
