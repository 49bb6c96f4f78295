"""Creates and updates mirrors, which are the copies of legacy objects in the new API group (MIG-1, MIG-1a).

The module `mirror` decides what to write. If admission rejects a mirror, or another object already has the mirror's
name, the legacy object gets one Warning event.
"""

import logging
from collections.abc import Callable
from typing import Any, Final

from controller_runtime.backoff import Doubling
from controller_runtime.cache import Store
from controller_runtime.controller import Result
from controller_runtime.events import EventRecorder, ObjectReference
from controller_runtime.transport import (
    Absent,
    AlreadyExists,
    ApiError,
    BadRequest,
    Client,
    Forbidden,
    InternalError,
    Invalid,
    Resource,
)
from nodewright.api import keys
from nodewright.migration import legacy, mirror, writes
from nodewright.migration.cluster_view import ClusterView
from nodewright.migration.kinds import LEGACY_POLICY, SKYHOOK, LegacyKinds
from nodewright.migration.legacy import LegacyObject
from nodewright.migration.mirror import Mirrored, Outcome

_log = logging.getLogger(__name__)
_ACTION: Final = "Reconcile"
_SOON: Final = 0.5
_WAITS_AGAIN: Final = 60.0
_REFUSED: Final = Doubling(first=1.0, longest=60.0)
"""The retry delay after a mirror is rejected. A retry may succeed once a third-party webhook or a quota changes."""


class Mirroring:
    """Keeps each mirror in the new API group equal to its legacy object."""

    def __init__(self, client: Client, view: ClusterView, kinds: LegacyKinds, recorder: EventRecorder) -> None:
        self._client = client
        self._view = view
        self._kinds = kinds
        self._recorder = recorder
        self._said: dict[tuple[str, str], tuple[str, str]] = {}
        self._refusals: dict[tuple[str, str], int] = {}
        """The consecutive rejections of a mirror, by the legacy object's kind and name."""
        self._looked: set[str] = set()

    @property
    def unseen(self) -> bool:
        """Whether any Skyhook is still waiting for its first reconcile.

        Until that reconcile, the Skyhook may have no NodeWright, so the order in which NodeWrights run is not known.
        """
        return any(each.name not in self._looked for each in self._kinds.skyhooks.values())

    def begin(self) -> None:
        """Reset the state when this process becomes the leader."""
        self._looked.clear()

    async def skyhook(self, name: str) -> Result:
        """Reconcile one Skyhook."""
        try:
            source: LegacyObject | None = self._kinds.skyhooks.get(name)
            if source is None:
                self._forget(legacy.SKYHOOK_KIND, name)
                return Result()
            current = self._view.nodewrights.get(name)
            outcome = mirror.mirror_skyhook(
                source,
                current,
                policies={each.metadata.name for each in self._view.policies.values()},
                legacy_policies=self._policies_to_come(),
            )
            store = self._kinds.skyhooks
            return await self._carry_out(
                outcome, source, current, SKYHOOK, store, writes.NODEWRIGHT, self._view.nodewrights
            )
        finally:
            self._looked.add(name)

    async def policy(self, name: str) -> Result:
        """Reconcile one legacy DeploymentPolicy."""
        source: LegacyObject | None = self._kinds.policies.get(name)
        if source is None:
            self._forget(legacy.POLICY_KIND, name)
            return Result()
        current = self._view.policies.get(name)
        outcome = mirror.mirror_policy(source, current)
        store = self._kinds.policies
        return await self._carry_out(outcome, source, current, LEGACY_POLICY, store, writes.POLICY, self._view.policies)

    def _policies_to_come(self) -> set[str]:
        """Return the legacy DeploymentPolicies that can be expected to get a mirror: those with no reported problem."""
        refused = {name for kind, name in self._said if kind == legacy.POLICY_KIND}
        return {each.name for each in self._kinds.policies.values()} - refused

    async def _carry_out(
        self,
        outcome: Outcome,
        source: LegacyObject,
        current: Mirrored | None,
        resource: Resource,
        store: Store[Any],
        new: Resource,
        cache: Store[Any],
    ) -> Result:
        match outcome:
            case mirror.Same():
                self._forget(resource.kind, source.name)
            case mirror.RemoveFinalizer():
                await self._let_go(resource, source, store)
            case mirror.Refused():
                way_out = mirror.under_another_name(resource.kind, source.name) or (
                    f"If you can no longer edit this legacy object, create a valid {new.kind} yourself, with the same "
                    f"name and the annotation {keys.MIRRORED_FROM}={source.name}"
                )
                text = f"not mirrored to {new.kind} {source.name}: {outcome}. {way_out}"
                self._say(resource, source, "MirrorRefused", text)
            case mirror.Foreign():
                text = (
                    f"not mirrored: a separate {new.kind} named {source.name} already exists in {keys.GROUP}. "
                    f"Recreate one of the two objects under another name. Or, to overwrite that {new.kind}'s spec "
                    f"with this object's, annotate the {new.kind} with {keys.MIRRORED_FROM}={source.name}"
                )
                self._say(resource, source, "MirrorBlocked", text)
            case mirror.Waits():
                _log.debug(
                    "Skyhook %s is waiting for its DeploymentPolicy %s to be mirrored", source.name, outcome.policy
                )
                return Result(requeue_after=_WAITS_AGAIN)  # a rejection of the policy triggers no event
            case mirror.Create() | mirror.Update():
                return await self._write(outcome, source, current, resource, new, cache)
        return Result()

    async def _let_go(self, resource: Resource, source: LegacyObject, store: Store[Any]) -> None:
        """Remove the old operator's finalizer.

        If the API server rejects the removal, record an event, because the object cannot be deleted (MIG-1).
        """
        try:
            await writes.remove_finalizer(self._client, store, source, resource)
        except (BadRequest, Forbidden, InternalError) as error:
            text = (
                f"the deletion is blocked because the finalizer {legacy.FINALIZER} could not be removed: "
                f"{error.message}. If the old operator's webhook denied this, delete the old webhook configurations"
            )
            self._say(resource, source, "FinalizerNotRemoved", text)
            raise
        _log.info("removed the legacy finalizer from the deleted %s %s", resource.kind, source.name)

    async def _write(
        self,
        outcome: mirror.Create | mirror.Update,
        source: LegacyObject,
        current: Mirrored | None,
        resource: Resource,
        new: Resource,
        cache: Store[Any],
    ) -> Result:
        try:
            if isinstance(outcome, mirror.Create):
                cache.observe(await self._client.create(new, outcome.body))
                _log.info("%s %s is mirrored to %s", resource.kind, source.name, new)
            else:
                assert current is not None
                cache.observe(await writes.update_mirror(self._client, new, current, outcome))
                _log.info("updated %s %s to match its legacy %s", new.kind, source.name, resource.kind)
                self._tell_change(outcome, current, resource, new)
        except (AlreadyExists, Absent):
            return Result(requeue_after=_SOON)  # the watch delivers the change
        except ApiError as error:
            if error.status not in (400, 403, 422) or await self._moved(error, current, new, source.name, cache):
                raise
            text = f"not mirrored to {new.kind} {source.name}: the API server rejected the write: {error.message}"
            self._say(resource, source, "MirrorRefused", text)
            key = (resource.kind, source.name)
            self._refusals[key] = self._refusals.get(key, 0) + 1
            return Result(requeue_after=_REFUSED.after(self._refusals[key]))
        self._forget(resource.kind, source.name)
        return Result()

    def _tell_change(self, done: mirror.Update, current: Mirrored, resource: Resource, new: Resource) -> None:
        """Record an event on the mirror, to explain why a manual edit was reverted."""
        meta = current.metadata
        what = ", ".join([*(["spec"] if done.spec is not None else []), *sorted(done.annotations)])
        note = (
            f"{what}: updated to match legacy {resource.kind} {meta.name}; to stop mirroring, delete the legacy object "
            f"(kubectl delete {resource.plural}.{resource.group} {meta.name})"
        )
        about = ObjectReference(api_version=new.api_version, kind=new.kind, name=meta.name, uid=meta.uid)
        self._recorder.event(about, type="Normal", reason="Mirrored", action=_ACTION, note=note)

    async def _moved(
        self, error: ApiError, current: Mirrored | None, new: Resource, name: str, cache: Store[Any]
    ) -> bool:
        """Whether the patch failed because the mirror changed after it was read.

        An invalid patch gets the same 422 response, so this reads the mirror again to tell the two apart.
        """
        if current is None or not isinstance(error, Invalid):
            return False
        return cache.observe(await self._client.get(new, name)) is not current

    def _forget(self, kind: str, name: str) -> None:
        self._said.pop((kind, name), None)
        self._refusals.pop((kind, name), None)

    def _say(self, resource: Resource, source: LegacyObject, reason: str, text: str) -> None:
        """Log the problem and record a Warning event, unless the same problem was already reported for this object."""
        key, told = (resource.kind, source.name), (source.metadata.uid, text)
        if self._said.get(key) == told:
            return
        self._said[key] = told
        _log.warning("%s %s: %s", resource.kind, source.name, text)
        self._recorder.event(
            legacy_reference(resource, source), type="Warning", reason=reason, action=_ACTION, note=text
        )


def legacy_reference(resource: Resource, source: LegacyObject) -> ObjectReference:
    """Return a reference to the legacy object for an event."""
    return ObjectReference(
        api_version=resource.api_version, kind=resource.kind, name=source.name, uid=source.metadata.uid
    )


def mirror_reference(meta: Any) -> ObjectReference:
    """Return a reference to the NodeWright for an event."""
    return ObjectReference(api_version=keys.API_VERSION, kind=keys.NODEWRIGHT_KIND, name=meta.name, uid=meta.uid)


def users_of(policy: str, skyhooks: Callable[[], Any]) -> list[str]:
    """Return the names of the Skyhooks that use this DeploymentPolicy. They cannot be mirrored before it is (ADM-2)."""
    return [each.name for each in skyhooks() if mirror.skyhook_spec(each.spec).get("deploymentPolicy") == policy]
