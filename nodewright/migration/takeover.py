"""Adopts the old operator's nodes once it is idle, and removes its data after the cleanup delay (MIG-3 to MIG-5).

One reconcile handles all NodeWrights, so each node is written once. The reconcile copies the missing labels,
annotations and conditions to the new prefix. When nothing is missing for a NodeWright, it annotates that NodeWright
with the adoption time. All progress is stored in the cluster, so the next reconcile continues after a crash.
"""

import logging
from collections.abc import Callable, Collection
from typing import Final

import anyio

from controller_runtime.backoff import Doubling
from controller_runtime.clock import Clock
from controller_runtime.controller import Result
from controller_runtime.election import NotLeaderError
from controller_runtime.events import EventRecorder
from controller_runtime.transport import ApiError, Client, TransportError
from nodewright.api import keys
from nodewright.migration import hold, writes
from nodewright.migration.adoption import EVERY_CR, adopt, is_new_to, is_to_be_ignored, not_taken_over
from nodewright.migration.cluster_view import ClusterView
from nodewright.migration.hold import Holder
from nodewright.migration.kinds import SKYHOOK, LegacyKinds
from nodewright.migration.latecomers import Latecomers
from nodewright.migration.legacy import is_adopted, is_mirror
from nodewright.migration.mirror import can_uninstall
from nodewright.migration.mirroring import legacy_reference, mirror_reference
from nodewright.migration.prune import due_at, given_back, prune
from nodewright.model.migration_hold import MigrationHold
from nodewright.model.node_plan import NodePlan
from nodewright.model.objects import Node, NodeWrightObject, ObjectMeta
from nodewright.model.times import rfc3339
from nodewright.words import counted

_log = logging.getLogger(__name__)
PARALLEL_NODES: Final = 16
NODES_A_PASS: Final = 400
"""The maximum number of nodes that one reconcile writes, so that it does not time out.

If more nodes remain, the next reconcile starts immediately.
"""
_AT_ONCE: Final = 0.01
_RETRY: Final = Doubling(first=1.0, longest=60.0)
_LONGEST_WAIT: Final = 3600.0

Change = Callable[[Node], NodePlan | None]


class _Setback:
    """The error that currently blocks adoption or cleanup (empty if there is none), and the backoff for retries."""

    def __init__(self, tell: Callable[[], None]) -> None:
        self._tell = tell
        self.text, self.tries = "", 0

    def again(self, text: str) -> Result:
        """Record a failure and return when to retry. Log the error if it differs from the previous error."""
        self.tries += 1
        delay = _RETRY.after(self.tries)
        if text != self.text:
            _log.warning("migration from the old operator will be retried in %.0f s: %s", delay, text)
            self.text = text
            self._tell()
        return Result(requeue_after=delay)

    def over(self) -> None:
        """Clear the failure."""
        self.text, self.tries = "", 0


class Takeover:
    """Adopts the nodes of all mirrored NodeWrights, and removes the legacy data after the cleanup delay."""

    def __init__(
        self,
        client: Client,
        view: ClusterView,
        kinds: LegacyKinds,
        recorder: EventRecorder,
        *,
        clock: Clock,
        cleanup_delay: float,
    ) -> None:
        self._client = client
        self._view = view
        self._kinds = kinds
        self._recorder = recorder
        self._clock = clock
        self._cleanup_delay = cleanup_delay
        self._latecomers = Latecomers(view.nodes)
        self._holding: tuple[Holder, ...] = ()
        self._told: set[str] = set()
        self._pruned: set[str] = set()
        self._stamped_anew: set[str] = set()
        self._left_out = False
        """Whether a NodeWright's reconcile may have skipped a node because of the node's legacy `ignore` label."""
        self._adoption = _Setback(self._plan_all_again)
        self._cleanup = _Setback(lambda: None)

    def gate(self, meta: ObjectMeta, *, unseen: bool = False) -> MigrationHold:
        """Return what the migration forbids in a reconcile of this NodeWright.

        This reads only the caches. See `look` for the meaning of `unseen`.
        """
        holding = hold.holders(self._kinds.skyhooks.values())
        late = frozenset() if holding else self._to_be_ignored(unseen=unseen)
        self._left_out = self._left_out or bool(late)
        if _is_adopted_mirror(meta):
            late |= self._latecomers.of(meta.name)
        if _is_adopted_mirror(meta) and (holding or not self._kinds.known):
            # The old operator may be about to prepare these nodes. With our status on them, they would not be adopted
            # (MIG-4).
            late |= {node.name for node in self._view.nodes.values() if is_new_to(node, meta.name)}
        followed = self._kinds.skyhooks.get(meta.name) is not None
        return hold.gate(
            meta, holding=holding, known=self._kinds.known, followed=followed, late=late, failure=self._adoption.text
        )

    def _to_be_ignored(self, *, unseen: bool) -> frozenset[str]:
        """Return the nodes whose legacy `ignore` label is not copied yet. No stage may start on them (ROL-2)."""
        mirrors = [each.metadata for each in self._view.nodewrights.values() if _is_live_mirror(each)]
        new = [each.name for each in mirrors if not is_adopted(each)]
        if not new and not unseen:
            return self._latecomers.of(EVERY_CR) if mirrors else frozenset()
        adopted = [each.name for each in mirrors if is_adopted(each)]
        return frozenset(node.name for node in self._view.nodes.values() if is_to_be_ignored(node, new, adopted))

    def begin(self) -> None:
        """Reset the state when this process becomes the leader."""
        self._holding = ()
        self._adoption.over()
        self._cleanup.over()
        self._told.clear()
        self._pruned.clear()
        self._stamped_anew.clear()

    async def look(self, *, unseen: bool) -> Result:
        """Run one reconcile of adoption and cleanup.

        `unseen` is true if a Skyhook has not been reconciled yet, so its NodeWright may still be created. Adoption
        waits in that case, so that each node is written only once.
        """
        holding = hold.holders(self._kinds.skyhooks.values())
        self._tell_hold(holding)
        if holding:
            return Result(requeue_after=hold.LOOK_AGAIN_SECONDS)
        if unseen or not self._kinds.known:
            return Result()
        if self._left_out and not self._to_be_ignored(unseen=False):
            self._left_out = False
            self._plan_all_again()  # if the label is not copied after all, no node event triggers this
        wait = hold.settles_in(self._kinds.skyhooks.values(), self._clock.now().timestamp())
        if wait > 0:
            return Result(requeue_after=wait)
        mirrors = [each for each in self._view.nodewrights.values() if _is_live_mirror(each)]
        new = [each for each in mirrors if not is_adopted(each.metadata)]
        adopted = frozenset(each.metadata.name for each in mirrors if is_adopted(each.metadata))
        waits: list[Result] = []
        if new:
            waits.append(await self._adopt(new, adopted))
            if not self._adoption.text:
                return waits[0]
        else:
            self._adoption.over()
        # LIF-4: a NodeWright whose adoption fails must not block those that are already adopted.
        late = frozenset(name for name in adopted if self._latecomers.of(name))
        waits.append(await self._adopt_late(late) if late else await self._prune(mirrors))
        return _soonest(waits)

    # --- hold ---------------------------------------------------------------------------------------------------------

    def _tell_hold(self, holding: tuple[Holder, ...]) -> None:
        """Report which Skyhooks block adoption (MIG-3).

        Log the list whenever it changes, and emit an event on each blocking Skyhook and on every NodeWright.
        """
        if holding != self._holding:
            if holding:
                _log.info("%s; until %s", hold.reason(holding).text, hold.reason(holding).release)
            else:
                _log.info("the old operator has no work in progress; adopting its nodes")
            self._plan_all_again()
        before, self._holding = {each.name for each in self._holding}, holding
        if not holding:
            self._told.clear()
            return
        reason = hold.reason(holding)
        for each in holding:
            source = self._kinds.skyhooks.get(each.name)
            if source is not None and each.name not in before:
                note = (
                    f"the migration to NodeWright is waiting for this Skyhook to complete (status: {each.status}). "
                    "If the old operator is no longer running, delete the Skyhook so that the migration can continue"
                )
                self._event(legacy_reference(SKYHOOK, source), note)
        for cr in self._view.nodewrights.values():
            if cr.metadata.uid not in self._told:
                self._told.add(cr.metadata.uid)
                self._event(mirror_reference(cr.metadata), f"{reason.text}; until {reason.release}")

    def _event(self, about: object, note: str) -> None:
        self._recorder.event(about, type="Normal", reason="LegacyHold", action="Reconcile", note=note)  # type: ignore[arg-type]

    def _plan_all_again(self) -> None:
        for each in self._view.nodewrights.values():
            self._view.plan_again(each.metadata.name, trigger="legacy")

    # --- adoption -----------------------------------------------------------------------------------------------------

    async def _adopt(self, new: list[NodeWrightObject], adopted: frozenset[str]) -> Result:
        """Adopt the nodes of the `new` NodeWrights.

        First copy the legacy data on all nodes, then label the ConfigMaps. Last, annotate each NodeWright with the
        adoption time, which lets its rollout start.
        """
        kept = await self._claim(new)
        new = [each for each in new if each.metadata.name not in kept]
        if not new:
            return self._adoption.again(kept[min(kept)])
        names = frozenset(each.metadata.name for each in new)
        lasting = frozenset(each.metadata.name for each in new if not can_uninstall(each.spec))

        def change(node: Node, crs: frozenset[str] = names) -> NodePlan | None:
            return adopt(node, crs, lasting=lasting, adopted=adopted)

        left = await self._write_nodes(change, self._adoption)
        if left is not None:
            # LIF-4: a node that cannot be updated blocks only the NodeWrights that have legacy data on it.
            new = [each for each in new if self._adoption.text and self._has_all(each.metadata.name, change)]
            if not new:
                return left
            names = frozenset(each.metadata.name for each in new)
        try:
            kept |= await writes.label_config_maps(self._client, self._view.namespace, names)
            kept |= await self._at_work(names)
        except (ApiError, TransportError) as error:
            text = f"could not label the old operator's ConfigMaps or list its pods: {error}"
            return self._adoption.again(text)
        for each in new:
            name = each.metadata.name
            if name in kept:
                continue
            try:
                await self._stamp(each)
            except ApiError as error:
                kept[name] = f"NodeWright {name}: {error.message}"
                continue
            _log.info("adopted the nodes of NodeWright %s from the old operator", name, extra={"cr": name})
        if left is not None:
            return left
        if kept:
            return self._adoption.again(kept[min(kept)])
        self._adoption.over()
        return Result(requeue_after=_AT_ONCE)

    async def _claim(self, crs: list[NodeWrightObject]) -> dict[str, str]:
        """Add the finalizer to each NodeWright, and return the errors by NodeWright name.

        This comes before any node is written, so that deleting the NodeWright cleans up its nodes (CHG-11).
        """
        refused: dict[str, str] = {}
        for each in crs:
            if keys.FINALIZER not in each.metadata.finalizers:
                name = each.metadata.name
                try:
                    self._view.nodewrights.observe(await writes.claim(self._client, each))
                except ApiError as error:
                    refused[name] = f"NodeWright {name}: {error.message}"
        return refused

    async def _at_work(self, crs: frozenset[str]) -> dict[str, str]:
        """Find the NodeWrights whose adoption must wait for a running pod of the old operator.

        Return a message for each.
        """
        found = await writes.old_pods_at_work(self._client, crs, self._view.nodes.values())
        return {cr: pod.why for cr, pod in found.items()}

    async def _stamp(self, cr: NodeWrightObject) -> None:
        at = rfc3339(self._clock.now().timestamp())
        self._view.nodewrights.observe(await writes.stamp(self._client, cr.metadata.name, cr.metadata.uid, at))
        self._pruned.discard(cr.metadata.name)

    async def _adopt_late(self, crs: frozenset[str]) -> Result:
        """Adopt the nodes that the old operator prepared while the migration was rolled back.

        Cleanup waits until they are adopted.

        Each affected NodeWright gets a new adoption time, which restarts its cleanup delay. The time is written before
        the nodes are adopted. In the opposite order, a crash between the two writes would leave no sign that the delay
        must restart.
        """
        if fresh := self._latecomers.prepared & crs - self._stamped_anew:
            for each in list(self._view.nodewrights.values()):
                # A rollback affects all Skyhooks, including the idle ones.
                name = each.metadata.name
                if name in fresh or (_is_adopted_mirror(each.metadata) and self._kinds.skyhooks.get(name) is not None):
                    await self._stamp(each)
            self._stamped_anew |= fresh
        try:
            kept = await writes.label_config_maps(self._client, self._view.namespace, crs)
            kept |= await self._at_work(crs)
        except (ApiError, TransportError) as error:
            text = f"could not label the old operator's ConfigMaps or list its pods: {error}"
            return self._cleanup.again(text)
        crs -= kept.keys()
        if not crs:
            return self._cleanup.again(kept[min(kept)])

        def change(node: Node) -> NodePlan | None:
            names = not_taken_over(node) & {EVERY_CR, *crs}
            return adopt(node, names - {EVERY_CR}) if names else None

        left = await self._write_nodes(change, self._cleanup)
        for name in sorted(crs):
            if not self._latecomers.of(name):
                self._stamped_anew.discard(name)
                _log.info("adopted new nodes of NodeWright %s from the old operator", name, extra={"cr": name})
                self._view.plan_again(name, trigger="legacy")
        return left or Result(requeue_after=_AT_ONCE)

    def _has_all(self, cr: str, change: Callable[[Node, frozenset[str]], NodePlan | None]) -> bool:
        return all(change(node, frozenset({cr})) is None for node in self._view.nodes.values())

    # --- prune --------------------------------------------------------------------------------------------------------

    async def _prune(self, mirrors: list[NodeWrightObject]) -> Result:
        now = self._clock.now().timestamp()
        times = {each.metadata.name: due_at(each.metadata, self._cleanup_delay) for each in mirrors}
        due = frozenset(name for name, at in times.items() if at is not None and at <= now)
        later = [at - now for at in times.values() if at is not None and at > now]
        gone, waits = self._gone(), list[Result]()
        if fresh := gone - self._pruned:  # first, because only the nodes record these NodeWrights
            waits += await self._prune_namespace(fresh)
            gone &= self._pruned
        if due or gone:
            shared = len(due) == len(times)
            left = await self._write_nodes(lambda node: prune(node, due | gone, shared=shared), self._cleanup)
            if left is not None:
                waits.append(left)
                if not self._cleanup.text:
                    return left
            if fresh := due - self._pruned:
                waits += await self._prune_namespace(fresh)
        if waits:
            return _soonest(waits)
        self._cleanup.over()
        return Result(requeue_after=min(*later, _LONGEST_WAIT)) if later else Result()

    def _gone(self) -> frozenset[str]:
        """Return the names of deleted NodeWrights whose Skyhook is also gone, but whose legacy data is still on nodes.

        No rollback is possible for them, so that data can be removed immediately.
        """
        found = frozenset(cr for node in self._view.nodes.values() for cr in given_back(node))
        return frozenset(
            cr for cr in found if self._view.nodewrights.get(cr) is None and self._kinds.skyhooks.get(cr) is None
        )

    async def _prune_namespace(self, fresh: frozenset[str]) -> list[Result]:
        """Remove these NodeWrights' legacy pods and ConfigMap labels. Return when to retry if a write failed."""
        try:
            refused = await writes.delete_old_pods(self._client, fresh)
            refused |= await writes.remove_old_labels(self._client, self._view.namespace, fresh)
        except (ApiError, TransportError) as error:
            return [self._cleanup.again(f"could not remove the legacy pods and labels: {error}")]
        self._pruned |= fresh - refused.keys()
        for name in sorted(fresh - refused.keys()):
            _log.info("removed the legacy pods and labels of NodeWright %s", name, extra={"cr": name})
        return [self._cleanup.again(f"could not clean up {refused[min(refused)]}")] if refused else []

    # --- nodes --------------------------------------------------------------------------------------------------------

    async def _write_nodes(self, change: Change, setback: _Setback) -> Result | None:
        """Apply `change` to each node.

        Return None if no node needed a write. Otherwise return a `Result` that says when to reconcile again.
        """
        plans: list[NodePlan] = []
        for node in self._view.nodes.values():
            plan = change(node)
            if plan is not None:
                plans.append(plan)
        if not plans:
            return None
        # Nodes that failed before come last, so that they do not block the others (LIF-4).
        offset = setback.tries and min(len(plans), NODES_A_PASS)
        refusals = await self._write_all([*plans[offset:], *plans[:offset]][:NODES_A_PASS])
        if refusals and len(refusals) == min(len(plans), NODES_A_PASS):
            name, text = next(iter(sorted(refusals.items())))
            return setback.again(f"could not update {counted(len(refusals), 'node')}; error on node {name}: {text}")
        return Result(requeue_after=_AT_ONCE)

    async def _write_all(self, plans: Collection[NodePlan]) -> dict[str, str]:
        """Write the plans concurrently. Return the errors by node."""
        refusals: dict[str, str] = {}
        lost: list[NotLeaderError] = []
        gate = anyio.CapacityLimiter(PARALLEL_NODES)

        async def write(plan: NodePlan) -> None:
            async with gate:
                try:
                    await self._view.write_node(plan)
                except NotLeaderError as error:
                    lost.append(error)
                except (ApiError, TransportError) as error:
                    refusals[plan.node.name] = error.message if isinstance(error, ApiError) else str(error)

        async with anyio.create_task_group() as group:
            for plan in plans:
                group.start_soon(write, plan)
        if lost:
            raise lost[0]
        return refusals


def _soonest(waits: Collection[Result]) -> Result:
    return Result(
        requeue_after=min((each.requeue_after for each in waits if each.requeue_after is not None), default=None)
    )


def _is_live_mirror(each: NodeWrightObject) -> bool:
    return is_mirror(each.metadata) and each.metadata.deletion_timestamp is None


def _is_adopted_mirror(meta: ObjectMeta) -> bool:
    return is_mirror(meta) and is_adopted(meta) and meta.deletion_timestamp is None
