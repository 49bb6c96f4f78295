"""Determines whether an operator is running (CLI-10).

This module reads the operator's Lease, and also waits briefly to see whether pending node updates are made. The Lease
alone is not enough. There is no Lease if the operator never started, but also if it runs without `LEADER_ELECT`. A
Lease may also look expired only because this machine's clock is wrong.
"""

import asyncio
from collections.abc import Collection
from datetime import datetime
from typing import Final

import msgspec

from controller_runtime.transport import Absent, Forbidden
from nodewright.api import keys
from nodewright.cli.cluster import namespaces
from nodewright.cli.cluster.session import TIMEOUT, Session
from nodewright.operator.caches import api_resources as resources

MOMENT: Final = 2.0
"""A running operator makes a pending write within this many seconds."""
_LOOKED_AT: Final = 5
"""How many of the nodes with pending writes are sampled."""
_CERTAIN: Final = 4
"""After this many lease durations without a renewal, clock skew is ruled out and the Lease counts as expired."""


class _LeaseSpec(msgspec.Struct, frozen=True, rename="camel"):
    holder_identity: str | None = None
    renew_time: str | None = None
    lease_duration_seconds: int | None = None


class _Lease(msgspec.Struct, frozen=True):
    spec: _LeaseSpec = _LeaseSpec()


async def leaderless(session: Session, cr: str, due: Collection[str], now: float) -> str | None:
    """Return a message if no operator seems to be running, or else None.

    `due` lists the nodes that a running operator would update immediately.
    """
    namespace = await session.namespace()
    name = namespaces.LEASE_NAMES[0]
    try:
        raw = await session.client.get(resources.LEASE, name, namespace=namespace, timeout=TIMEOUT)
    except Forbidden:
        return None
    except Absent:
        said = f"there is no Lease {name} in {namespace} and nodes are not being updated, so no operator is running"
        return said if await _stands_still(session, cr, due) else None
    spec = msgspec.json.decode(raw, type=_Lease).spec
    if not spec.holder_identity:
        return f"no operator holds the Lease {name} in {namespace}, so rollouts cannot continue"
    renewed = datetime.fromisoformat(spec.renew_time).timestamp() if spec.renew_time else 0.0
    silent, length = now - renewed, spec.lease_duration_seconds or 15
    if silent > _CERTAIN * length or (silent > length and await _stands_still(session, cr, due)):
        return (
            f"the operator {spec.holder_identity} has not renewed its Lease {name} in {namespace} "
            f"for {round(silent)} s, so rollouts cannot continue"
        )
    return None


async def _stands_still(session: Session, cr: str, due: Collection[str]) -> bool:
    """Wait `MOMENT` seconds, and return True if the nodes in `due` and the NodeWright's status did not change.

    Return False immediately if `due` is empty, because no update is expected then.
    """
    if not due:
        return False
    nodes = sorted(due)[:_LOOKED_AT]
    before = await _written(session, cr, nodes)
    await asyncio.sleep(MOMENT)
    return await _written(session, cr, nodes) == before


async def _written(session: Session, cr: str, nodes: Collection[str]) -> list[object]:
    """Read the data that the operator writes: the NodeWright's status and its annotations on these nodes."""
    found = await session.nodewright_or_none(cr)
    result: list[object] = [None if found is None else bytes(found.status)]
    for name in nodes:
        try:
            annotations = (await session.node(name)).metadata.annotations
        except Absent:
            annotations = {}
        result.append({key: value for key, value in annotations.items() if key.startswith(keys.PREFIX)})
    return result
