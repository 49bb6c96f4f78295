"""Finds the name under which a PersistentVolumeClaim's volume appears in a Node's `status.volumesInUse` (SAF-14).

The claim and its PersistentVolume are read once, when a node's drain first needs them. Neither kind is watched.
"""

import logging
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any, Final

import anyio
import msgspec
from anyio.abc import TaskGroup

from controller_runtime.transport import ApiError, Client, NotFound, TransportError
from nodewright.model.reboot_inputs import UNNAMED_VOLUME
from nodewright.operator.caches import api_resources

_log = logging.getLogger(__name__)
_PARALLEL_LOOKUPS: Final = 8
_NEVER_ATTACHED: Final = frozenset({"local", "hostPath", "nfs"})


class VolumeNames:
    """Looks up the volumes of PersistentVolumeClaims on demand.

    `changed(nodes)` is called when all the lookups for a node have finished.
    """

    def __init__(self, client: Client, *, changed: Callable[[Iterable[str]], None]) -> None:
        self._client = client
        self._changed = changed
        self._group: TaskGroup | None = None
        self._lookups = anyio.Semaphore(_PARALLEL_LOOKUPS)
        self._names: dict[str, dict[str, str | None]] = {}
        """Volume names by node and claim. None while the claim is being read; empty if it attaches no volume."""

    def start(self, group: TaskGroup) -> None:
        """Enable lookups. Each runs as a task in `group`."""
        self._group = group

    def stop(self) -> None:
        """Disable new lookups and drop all results."""
        self._group = None
        self._names.clear()

    def keep(self, nodes: Collection[str]) -> None:
        """Keep the results for these nodes, and drop the results for all other nodes."""
        self._names = {node: names for node, names in self._names.items() if node in nodes}

    def of(self, node: str, claims: Collection[str]) -> Mapping[str, str] | None:
        """Return the volume name for each PersistentVolumeClaim that attaches a volume, or None until all are known."""
        if self._group is None:
            return None
        names = self._names.setdefault(node, {})
        for claim in sorted(set(claims) - names.keys()):
            names[claim] = None
            self._group.start_soon(self._look_up, node, names, claim, name=f"volume of {claim}")
        if None in names.values():
            return None
        return {claim: name for claim in claims if (name := names[claim])}

    async def _look_up(self, node: str, names: dict[str, str | None], claim: str) -> None:
        try:
            async with self._lookups:
                names[claim] = await self._read(claim)
        except NotFound:
            names[claim] = ""
        except (ApiError, TransportError, msgspec.DecodeError) as error:
            _log.warning("cannot read the volume of PersistentVolumeClaim %s: %s", claim, error, extra={"node": node})
            names[claim] = UNNAMED_VOLUME
        if None not in names.values():
            self._changed([node])

    async def _read(self, claim: str) -> str:
        namespace, _, name = claim.partition("/")
        bound_to = _spec(await self._client.get(api_resources.VOLUME_CLAIM, name, namespace=namespace)).get(
            "volumeName"
        )
        if not bound_to:
            return ""
        volume = _spec(await self._client.get(api_resources.VOLUME, bound_to))
        if csi := volume.get("csi"):
            return f"kubernetes.io/csi/{csi.get('driver')}^{csi.get('volumeHandle')}"
        return "" if _NEVER_ATTACHED & volume.keys() else UNNAMED_VOLUME


class _Object(msgspec.Struct):
    spec: dict[str, Any] = {}


def _spec(raw: bytes) -> dict[str, Any]:
    return msgspec.json.decode(raw, type=_Object).spec
