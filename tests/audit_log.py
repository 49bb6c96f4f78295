"""Reads one user's requests from an API server's audit log: who asks for what is known exactly there, and nowhere else.

A request counts once, by its id, at the time it was received; `watch` requests log twice. Replicas share their user and
their user agent; where each has a token of its own, its ID tells whose request it was. There are no bodies.
"""

from collections import Counter
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import msgspec

WRITES: Final = frozenset({"create", "update", "patch", "delete", "deletecollection"})
CREDENTIAL: Final = "authentication.kubernetes.io/credential-id"


class _User(msgspec.Struct, gc=False):
    username: str = ""
    extra: dict[str, list[str]] = {}


class _Object(msgspec.Struct, gc=False):
    resource: str = ""
    subresource: str = ""
    name: str = ""


class _Answer(msgspec.Struct, gc=False):
    code: int = 0


class _Entry(msgspec.Struct, gc=False, rename="camel"):
    audit_id: str = msgspec.field(name="auditID")
    verb: str
    user: _User
    request_received_timestamp: str
    object_ref: _Object | None = None
    response_status: _Answer | None = None


class Request(msgspec.Struct, frozen=True, gc=False):
    """One answered request: verb and `resource/subresource`, HTTP status, when it was received (seconds since 1970),
    and the ID of the token it came with.
    """

    verb: str
    resource: str
    name: str
    code: int
    received: float
    credential: str

    @property
    def is_write(self) -> bool:
        """Whether it asked for a change."""
        return self.verb in WRITES


def requests_of(log: Path, user: str, *, since: float = 0.0) -> list[Request]:
    """The requests of a user that were received after `since` (seconds since 1970), in the order they were logged."""
    decoder = msgspec.json.Decoder(_Entry)
    found: dict[str, Request] = {}
    needle = user.encode()
    with log.open("rb") as lines:
        for line in lines:
            if needle not in line or not line.endswith(b"\n"):
                continue
            entry = decoder.decode(line)
            if entry.user.username != user:
                continue
            where = entry.object_ref
            resource = "(none)" if where is None else "/".join(filter(None, (where.resource, where.subresource)))
            received = datetime.fromisoformat(entry.request_received_timestamp).astimezone(UTC).timestamp()
            if received < since:
                continue
            found[entry.audit_id] = Request(
                verb=entry.verb,
                resource=resource,
                name="" if where is None else where.name,
                code=entry.response_status.code if entry.response_status is not None else 0,
                received=received,
                credential=next(iter(entry.user.extra.get(CREDENTIAL, [])), ""),
            )
    return list(found.values())


def count(requests: Iterable[Request]) -> Counter[str]:
    """How many by `verb resource`."""
    return Counter(f"{request.verb} {request.resource}" for request in requests)
