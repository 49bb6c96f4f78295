"""Finds when a NodeWright was paused or disabled, and which client did it (CLI-10).

Only `managedFields` records this. The pause and disable annotations have no timestamp, and pausing does not change the
`Ready` condition.
"""

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from controller_runtime.transport import Absent, Forbidden
from nodewright.api import keys
from nodewright.cli.cluster.session import TIMEOUT, Session
from nodewright.cli.cluster.view import seconds_of
from nodewright.cli.explain.held import Held
from nodewright.model.reason import Code
from nodewright.operator.caches import api_resources as resources

_ORDERS: Final[Mapping[str, str]] = {Code.PAUSED.value: keys.PAUSE, Code.DISABLED.value: keys.DISABLE}


class _Owned(msgspec.Struct, frozen=True, rename={"fields": "fieldsV1"}):
    """An item of `metadata.managedFields`."""

    manager: str = ""
    time: str = ""
    fields: dict[str, Any] = {}


class _Metadata(msgspec.Struct, frozen=True, rename="camel"):
    managed_fields: tuple[_Owned, ...] = ()


class _Object(msgspec.Struct, frozen=True):
    metadata: _Metadata


async def with_their_time(session: Session, name: str, held: Sequence[Held]) -> Sequence[Held]:
    """Add to each paused or disabled node in `held` when the NodeWright was paused or disabled, and by which client.

    Returns a new list. The other nodes are unchanged.
    """
    code = next((each.code for each in held if each.code in _ORDERS), None)
    if code is None:
        return held
    try:
        raw = await session.client.get(resources.NODEWRIGHT, name, timeout=TIMEOUT)
        owners = msgspec.json.decode(raw, type=_Object).metadata.managed_fields
    except (Forbidden, Absent, msgspec.ValidationError):
        return held
    key = f"f:{_ORDERS[code]}"
    owner = next((each for each in owners if key in _annotations(each.fields)), None)
    if owner is None:
        return held
    since = seconds_of(owner.time)
    return [
        dataclasses.replace(each, since=since or each.since, text=f"{each.text} (set by {owner.manager})")
        if each.code == code
        else each
        for each in held
    ]


def _annotations(fields: Mapping[str, Any]) -> Mapping[str, Any]:
    metadata = fields.get("f:metadata")
    found = metadata.get("f:annotations") if isinstance(metadata, Mapping) else None
    return found if isinstance(found, Mapping) else {}
