"""The CR status at its own pace (CON-6): the difference to what is published, never twice the same, the last one never lost.

A status of 5,000 nodes is nearly a megabyte and etcd stores it whole at every write, so big ones are written seldom;
but a changed CR Status, and batch state that must land before the next pick, goes out within a second, and a batch that
begins at once, once a second at most. Passes offer drafts; only the newest of a CR is kept, and it is built when it may
be written. Relied on by the executor.
"""

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

import anyio
import msgspec
from anyio.abc import TaskGroup
from opentelemetry import context as tracing

import nodewright
from controller_runtime.election import NotLeaderError
from controller_runtime.transport import ApiError, PatchType, TransportError
from controller_runtime.watch import nesting
from nodewright.model.objects import NodeWrightObject
from nodewright.model.plan import MAX_BYTES, StatusDraft
from nodewright.operator.caches import api_resources
from nodewright.operator.caches.informers import Stores
from nodewright.operator.caches.stored_status import PublishedStatus
from nodewright.operator.writes.merge_patch import difference
from nodewright.operator.writes.observed_writes import Cluster, StaleCache, Target
from nodewright.operator.writes.refusals import FAILED

_log = logging.getLogger(__name__)
SHORTEST: Final = 1.0
"""Seconds between two writes of one CR's status."""
BYTES_PER_SECOND: Final = 128 * 1024
"""A big status is written less often: its size divided by this."""
BUSY_BYTES_PER_SECOND: Final = 8 * 1024
LARGE_BYTES_PER_SECOND: Final = 32 * 1024
BUSY_SECONDS: Final = 7.0
"""A status that only shows progress is debounced for `SHORTEST`, and in all for at most its size divided by the first rate; from
`BUSY_SECONDS` on by the second. The API server's cost grows with the whole status, however little of it changed: at a fixed interval
a fleet twice as large, which takes twice as long, would cost four times as much."""
SETTLE_SECONDS: Final = 0.2
"""How long progress is held back even in a small status. The pass that completes a batch's last node is followed by the one that
evaluates the batch, whose status would otherwise have to wait a second."""
ENDING_SECONDS: Final = 2.0
"""The debounce while all nodes in progress run their last stage, for `BUSY_SECONDS` or more in all. A write of progress in a batch's last
second would keep its evaluation, and with it the next batch, waiting for the rest of that second."""
SHOWN_SECONDS: Final = 0.5
"""When a batch begins, new Jobs of that CR wait at most this long for the status write that shows it."""
LISTED_WHOLE: Final = 100
"""Nodes. A longer list is logged whole when it is new, and then by what changes: whole, a rollout to thousands would log gigabytes."""
FLUSH_SECONDS: Final = 3.0
LEAST_SECONDS: Final = 300.0
"""After a refusal of the whole status for its size, so long only the least one is written (LIF-4b). Shorter than `DEFAULT_INTERVAL`: the
next pass of a NodeWright that has come to rest publishes it whole."""
FRUITLESS_SECONDS: Final = 300.0
"""What the server takes and does not keep is sent again after so long: its CRD may have been replaced meanwhile."""


@dataclass(frozen=True, slots=True)
class _Offer:
    source: NodeWrightObject
    draft: StatusDraft
    changed: bool
    """The CR Status differs from the published one, or the draft is urgent."""
    is_edit: bool
    """The published status is of an older spec: whoever edited waits for this one."""
    context: tracing.Context
    """The trace of the pass that made the draft: the write is a span of it, whenever it comes (OBS-4)."""
    at: float
    since: float
    """When it was offered, and when the first of the unwritten ones that it replaces was."""


@dataclass(slots=True)
class _Lane:
    """One CR's status: the newest offer, and when the next write may be. Another CR of that name, by UID, has another."""

    uid: str
    newest: _Offer | None = None
    closed: bool = False
    """The CR is gone: what is being written now is the last, whatever comes of it."""
    driven: bool = False
    news: anyio.Event | None = None
    last_write: float = float("-inf")
    is_ending: bool = False
    """All nodes in progress run their last stage. Remembered until the next write, since finding out goes through every node."""
    last_hurry: float = float("-inf")
    """When a draft was last written that did not wait for the pace."""
    shown: anyio.Event | None = None
    shown_by: float = float("-inf")
    """Set when the write of a batch that begins has ended, well or badly; and until when Jobs wait for that."""
    not_before: float = float("-inf")
    failures: int = 0
    is_truncated: bool = False
    fruitless: bytes = b""
    """A patch that the server took and that changed nothing: not sent again for a while (trap 39)."""
    fruitless_until: float = float("-inf")
    pruned: tuple[str, ...] = ()
    """Fields that the server did not keep, as they were logged last."""
    least_until: float = float("-inf")
    """The server took no whole status; until then what makes it large is left out."""
    told: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """The lists of nodes that were logged last (ROL-22)."""


class StatusWriter:
    """Writes CR statuses.

    `published(name, status)` is called with every status that was built, written or not: the domain's metrics live on it.
    `plan_again(name)` is called when a draft was made from a status that is not there any more.
    """

    def __init__(
        self,
        cluster: Cluster,
        stores: Stores,
        *,
        published: Callable[[str, Mapping[str, Any]], None],
        plan_again: Callable[[str], None],
        progress_seconds: float = SHORTEST,
    ) -> None:
        """`progress_seconds` lie at least between two writes that tell of progress alone."""
        self._cluster = cluster
        self._stores = stores
        self._published = published
        self._plan_again = plan_again
        self._progress_seconds = progress_seconds
        self._lanes: dict[str, _Lane] = {}
        self._group: TaskGroup | None = None

    def start(self, group: TaskGroup) -> None:
        """Write from now on, in tasks of `group`; their end is the end of writing."""
        self._group = group
        for lane in self._lanes.values():
            lane.driven = False

    def offer(self, source: NodeWrightObject, published: Mapping[str, Any], draft: StatusDraft) -> None:
        """Publish `draft`, made from `source`, when its time has come; it replaces what was offered before."""
        name = source.metadata.name
        changed = draft.urgent or published.get("status") != draft.cr_status
        lane = self._lanes.get(name)
        if lane is None or lane.uid != source.metadata.uid:
            self.forget(name)
            lane = self._lanes[name] = _Lane(source.metadata.uid)
        now = anyio.current_time()
        since = now if lane.newest is None else lane.newest.since
        is_edit = published.get("observedGeneration") not in (None, source.metadata.generation)
        lane.newest = _Offer(source, draft, changed, is_edit, tracing.get_current(), now, since)
        if draft.at_once and lane.shown is None and self._due(lane, lane.newest, now) <= now:
            lane.shown, lane.shown_by = anyio.Event(), now + SHOWN_SECONDS
        if lane.news is not None:
            lane.news.set()
        if not lane.driven and self._group is not None:
            lane.driven = True
            self._group.start_soon(self._drive, name, lane)

    async def wait_shown(self, name: str) -> None:
        """Wait until status shows the batch that begins, so that whoever sees one of its Jobs finds it there (CON-6).

        Returns at once unless that write is under way, and `SHOWN_SECONDS` after it was offered at the latest.
        """
        lane = self._lanes.get(name)
        if lane is not None and lane.shown is not None and (left := lane.shown_by - anyio.current_time()) > 0:
            with anyio.move_on_after(left):
                await lane.shown.wait()

    def forget(self, name: str) -> None:
        """The CR is gone."""
        lane = self._lanes.pop(name, None)
        if lane is not None:
            lane.newest, lane.closed = None, True

    async def flush(self) -> None:
        """Write at once what waits, each once and all within a few seconds; for a clean stop."""
        self._group = None
        with anyio.move_on_after(FLUSH_SECONDS, shield=True):
            for name, lane in list(self._lanes.items()):
                if lane.newest is not None:
                    await self._write(name, lane)
        self._lanes.clear()

    async def _drive(self, name: str, lane: _Lane) -> None:
        """One CR's writes, one at a time, until nothing waits."""
        try:
            while lane.newest is not None and not lane.closed:
                now = anyio.current_time()
                wait = self._due(lane, lane.newest, now) - now
                if wait <= 0:
                    shown = lane.shown  # one that comes during this write waits for the next
                    await self._write(name, lane)
                    if shown is not None:
                        shown.set()
                        lane.shown = None
                    continue
                lane.news = anyio.Event()
                with anyio.move_on_after(wait):
                    await lane.news.wait()
                lane.news = None
        finally:
            lane.driven = False

    def _due(self, lane: _Lane, offer: _Offer, now: float) -> float:
        """When the offer may be written, or when to ask again."""
        if offer.draft.at_once:
            return max(lane.last_hurry + SHORTEST, lane.not_before)
        if offer.changed:
            return max(lane.last_write + SHORTEST, lane.not_before)
        # A truncated status is built from all nodes, however little is left of it.
        size = MAX_BYTES if lane.is_truncated else memoryview(offer.source.status).nbytes
        paced = max(lane.last_write + max(self._progress_seconds, size / BYTES_PER_SECOND), lane.not_before)
        if offer.is_edit or offer.draft.is_awaited:
            return paced
        longest = max(BUSY_SECONDS, size / LARGE_BYTES_PER_SECOND)
        patience = min(max(size / BUSY_BYTES_PER_SECOND, SETTLE_SECONDS), longest)
        due = max(paced, min(offer.at + SHORTEST, offer.since + patience))
        if due > now:
            return due
        lane.is_ending = lane.is_ending or offer.draft.is_ending()
        return min(offer.at + ENDING_SECONDS, offer.since + longest) if lane.is_ending else due

    async def _write(self, name: str, lane: _Lane) -> None:
        """Write the newest offer, or find that there is nothing to write."""
        offer, lane.newest, lane.is_ending = lane.newest, None, False
        current = self._stores.nodewrights.get(name)
        if offer is None or current is None or current.metadata.uid != offer.source.metadata.uid:
            return
        if current is not offer.source and bytes(current.status) != bytes(offer.source.status):
            # Somebody changed the status since (a reset, LIF-1): the draft does not know of it.
            self._plan_again(name)
            return
        token = tracing.attach(offer.context)
        try:
            await self._publish(name, lane, current, offer.draft)
        except StaleCache:
            self._plan_again(name)
        except NotLeaderError:
            # The lease may be renewed after all; if it is not, the end of this term forgets the offer.
            lane.newest = lane.newest or offer
            lane.not_before = anyio.current_time() + SHORTEST
        except Exception as error:  # noqa: BLE001 - LIF-4: what cannot be built of one CR ends neither the others' nor the process
            lane.failures += 1
            if _is_refused_for_size(error):
                lane.least_until = anyio.current_time() + LEAST_SECONDS
            lane.not_before = anyio.current_time() + FAILED.after(lane.failures)
            lane.newest = lane.newest or offer
            defect = None if isinstance(error, ApiError | TransportError) else error
            _log.warning(
                "status of %s was not written (%d in a row): %s", name, lane.failures, error,
                extra={"cr": name}, exc_info=defect,
            )  # fmt: skip
        except BaseException:  # cancelled in the middle: whether it landed is not known, so the flush tries again
            lane.newest = lane.newest or offer
            raise
        else:
            lane.failures = 0
        finally:
            tracing.detach(token)

    async def _publish(self, name: str, lane: _Lane, current: NodeWrightObject, draft: StatusDraft) -> None:
        small = draft.least is not None and anyio.current_time() < lane.least_until
        status = draft.least() if draft.least is not None and small else draft.build()
        lane.is_truncated = _is_truncated(status)
        whole = draft.whole if lane.is_truncated else None
        self._published(name, status if whole is None else {**whole(), "conditions": status["conditions"]})
        _tell(name, lane, draft.long_lists())
        encoded = _patch(current, status)
        if not encoded:
            return
        if encoded == lane.fruitless and anyio.current_time() < lane.fruitless_until:
            return
        target = Target(api_resources.NODEWRIGHT, self._stores.nodewrights, name, current.metadata.uid)
        version = target.resource_version
        if draft.at_once:
            lane.last_hurry = anyio.current_time()
        lane.last_write = anyio.current_time()
        try:
            written = await self._cluster.patch(
                target, _body(current, encoded, version), PatchType.MERGE, subresource="status"
            )
        except StaleCache:
            live = self._stores.nodewrights.get(name)
            if live is None or live.metadata.uid != current.metadata.uid or bytes(live.status) != bytes(current.status):
                raise
            # Somebody wrote elsewhere on the CR. Who does so all the time must not keep the status away: this one needs no version.
            version = target.resource_version
            written = await self._cluster.patch(target, _body(current, encoded), PatchType.MERGE, subresource="status")
        lane.last_write = anyio.current_time()  # the server counts from when it had it, and it may have been slow
        lane.fruitless = encoded if written.metadata.resource_version == version else b""
        lane.fruitless_until = anyio.current_time() + FRUITLESS_SECONDS
        _tell_pruned(name, lane, status, written)


def _patch(current: NodeWrightObject, status: Mapping[str, Any]) -> bytes:
    """The merge patch from the stored status to this one; empty if they say the same. The decoded one is not held during the write."""
    before = nesting.decode(current.status)
    patch = difference(before if isinstance(before, dict) else {}, status)
    return msgspec.json.encode(patch) if patch else b""


def _body(source: NodeWrightObject, patch: bytes, version: str | None = None) -> bytes:
    """The request: `patch` for the status of this very CR, and, with `version`, only if nothing of it was written since."""
    precondition = {"uid": source.metadata.uid} | ({"resourceVersion": version} if version else {})
    return msgspec.json.encode({"metadata": precondition, "status": msgspec.Raw(patch)})


def _is_refused_for_size(error: Exception) -> bool:
    """Whether the server, or the etcd behind it, said that the object is too large; each has words of its own for it."""
    if not isinstance(error, ApiError):
        return False
    told = (
        "too large" in error.message or "larger than max" in error.message
    ) and "resource version" not in error.message
    return error.status in (413, 422) or told


def _is_truncated(status: Mapping[str, Any]) -> bool:
    return any(each["type"] == "StatusTruncated" and each["status"] == "True" for each in status.get("conditions", ()))


def _tell_pruned(name: str, lane: _Lane, status: Mapping[str, Any], written: NodeWrightObject) -> None:
    """Log which fields the server did not keep, once: a rollout that cannot record its batches waits for ever."""
    kept = PublishedStatus(written.status)
    pruned = tuple(sorted(field for field, value in status.items() if value is not None and field not in kept))
    if pruned and pruned != lane.pruned:
        _log.warning(
            "the API server does not keep status.%s of NodeWrights, so that rollouts may stand still: their CustomResourceDefinition is"
            " older than this operator; apply that of version %s",
            ", status.".join(pruned),
            nodewright.__version__,
            extra={"cr": name},
        )
    lane.pruned = pruned


def _tell(name: str, lane: _Lane, lists: Mapping[str, tuple[str, ...]]) -> None:
    """Log the lists of nodes that are too long for a condition's message, each once per change (ROL-22)."""
    for bucket, nodes in lists.items():
        before = lane.told.get(bucket, ())
        if before == nodes:
            continue
        if not before or len(nodes) <= LISTED_WHOLE:
            _log.info("%d nodes %s: %s", len(nodes), bucket, ", ".join(nodes), extra={"cr": name})
            continue
        joined, left = sorted({*nodes}.difference(before)), sorted({*before}.difference(nodes))
        told = [f"{word} {', '.join(some)}" for word, some in (("now also", joined), ("no longer", left)) if some]
        _log.info("%d nodes %s: %s", len(nodes), bucket, "; ".join(told), extra={"cr": name})
    lane.told = dict(lists)
