"""Record the operator's version in an annotation of each NodeWright (CON-7b)."""

import logging
from typing import Any, Final

import msgspec

from controller_runtime.transport import ApiError, PatchType, TransportError
from nodewright.api import keys
from nodewright.model.objects import NodeWrightObject
from nodewright.operator.caches import api_resources
from nodewright.operator.caches.informers import Stores
from nodewright.operator.writes.observed_writes import Cluster, StaleCache, Target

_log = logging.getLogger(__name__)

_LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"


class VersionAnnotation:
    """Annotates each NodeWright with the operator's version.

    The operator writes the annotation at most once per NodeWright until it restarts. This avoids an endless loop with a
    tool that reverts the annotation.
    """

    def __init__(self, cluster: Cluster, stores: Stores, version: str) -> None:
        self._cluster = cluster
        self._stores = stores
        self._version = version
        self._handled: dict[str, str] = {}
        """The UID of each NodeWright that needs no further attempt, by name."""

    async def record(self, source: NodeWrightObject) -> None:
        """Write the annotation if it is missing or outdated. A failure is only logged and delays no rollout."""
        meta = source.metadata
        if self._handled.get(meta.name) == meta.uid or meta.deletion_timestamp is not None:
            return
        self._handled[meta.name] = meta.uid
        present = meta.annotations.get(keys.OPERATOR_VERSION)
        if present == self._version:
            return
        target = Target(api_resources.NODEWRIGHT, self._stores.nodewrights, meta.name, meta.uid)
        body = {"metadata": {"uid": meta.uid, "annotations": {keys.OPERATOR_VERSION: self._version}}}
        try:
            if present is None or not _is_in_manifest(await self._cluster.client.get(target.resource, meta.name)):
                await self._cluster.patch(target, body, PatchType.MERGE)
        except (ApiError, TransportError, StaleCache, msgspec.DecodeError, RecursionError) as error:
            _log.info("NodeWright %s: annotation %s was not written: %s", meta.name, keys.OPERATOR_VERSION, error)

    def forget(self, name: str) -> None:
        """Drop the record that a deleted NodeWright was annotated."""
        self._handled.pop(name, None)


class _Manager(msgspec.Struct, rename={"fields": "fieldsV1"}):
    operation: str = ""
    fields: dict[str, dict[str, Any]] = {}


class _Metadata(msgspec.Struct, rename="camel"):
    annotations: dict[str, str] = {}
    managed_fields: list[_Manager] = []


class _Object(msgspec.Struct):
    metadata: _Metadata


def _is_in_manifest(live: bytes) -> bool:
    """Whether the user's applied manifest sets the annotation.

    Changing it would then show as drift or cause an apply conflict.
    """
    meta = msgspec.json.decode(live, type=_Object).metadata
    return f'"{keys.OPERATOR_VERSION}"' in meta.annotations.get(_LAST_APPLIED, "") or any(
        f"f:{keys.OPERATOR_VERSION}" in manager.fields.get("f:metadata", {}).get("f:annotations", {})
        for manager in meta.managed_fields
        if manager.operation == "Apply"
    )
