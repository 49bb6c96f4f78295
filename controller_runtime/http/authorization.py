"""Authorizes access to the metrics with a TokenReview and a SubjectAccessReview (OBS-3).

The client must not restrict writes to the leader (no `Fence`), because every replica serves metrics and creates these
reviews. The cache of results stores a hash of each token, never the token itself.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections import OrderedDict
from collections.abc import Mapping
from enum import Enum, auto
from typing import Any, Protocol

import msgspec

from controller_runtime.clock import Clock, SystemClock
from controller_runtime.transport import Resource

TOKEN_REVIEWS = Resource("authentication.k8s.io", "v1", "tokenreviews", "TokenReview", namespaced=False)
ACCESS_REVIEWS = Resource("authorization.k8s.io", "v1", "subjectaccessreviews", "SubjectAccessReview", namespaced=False)
ALLOWED_SECONDS = 60.0
"""How long an approval is cached. Revoked access keeps working for up to this long."""
REFUSED_SECONDS = 10.0
_MAX_REMEMBERED = 256
_MAX_REVIEWS_AT_ONCE = 4


class Verdict(Enum):
    """The API server's decision about a token."""

    ALLOWED = auto()
    UNKNOWN = auto()
    """The token is not authenticated."""
    FORBIDDEN = auto()
    """The token's user lacks permission."""


class ReviewClient(Protocol):
    """The client interface that the authorizer uses."""

    async def create(self, resource: Resource, body: Mapping[str, Any] | bytes) -> bytes:
        """Submit a TokenReview or SubjectAccessReview. The API server returns the result and stores nothing."""


class ApiServerAuthorizer:
    """Asks the API server whether a token's user may perform `verb` on the URL `path`. Caches the result briefly."""

    def __init__(
        self, client: ReviewClient, *, path: str = "/metrics", verb: str = "get", clock: Clock | None = None
    ) -> None:
        self._client = client
        self._attributes = {"path": path, "verb": verb}
        self._clock: Clock = SystemClock() if clock is None else clock
        self._verdicts: OrderedDict[bytes, tuple[Verdict, float]] = OrderedDict()
        self._slots = asyncio.Semaphore(_MAX_REVIEWS_AT_ONCE)

    async def judge(self, token: str) -> Verdict:
        """Return whether a bearer token grants access, as a `Verdict`.

        Raises ApiError or TransportError if the request to the API server fails.
        """
        digest = hashlib.sha256(token.encode()).digest()
        known = self._known(digest)
        if known is not None:
            return known
        async with self._slots:
            known = self._known(digest)  # another request may have cached it meanwhile
            if known is not None:
                return known
            verdict = await self._ask(token)
        seconds = ALLOWED_SECONDS if verdict is Verdict.ALLOWED else REFUSED_SECONDS
        self._verdicts[digest] = (verdict, self._clock.monotonic() + seconds)
        if len(self._verdicts) > _MAX_REMEMBERED:
            self._verdicts.popitem(last=False)
        return verdict

    def _known(self, digest: bytes) -> Verdict | None:
        verdict, until = self._verdicts.get(digest, (None, 0.0))
        if verdict is None or self._clock.monotonic() < until:
            return verdict
        del self._verdicts[digest]
        return None

    async def _ask(self, token: str) -> Verdict:
        review = await self._review(TOKEN_REVIEWS, {"token": token})
        if not review.get("authenticated"):
            return Verdict.UNKNOWN
        user = review.get("user") or {}
        spec = {
            "user": user.get("username", ""),
            "uid": user.get("uid", ""),
            "groups": user.get("groups") or [],
            "extra": user.get("extra") or {},
            "nonResourceAttributes": self._attributes,
        }
        access = await self._review(ACCESS_REVIEWS, spec)
        return Verdict.ALLOWED if access.get("allowed") and not access.get("denied") else Verdict.FORBIDDEN

    async def _review(self, resource: Resource, spec: dict[str, Any]) -> dict[str, Any]:
        body = {"apiVersion": resource.api_version, "kind": resource.kind, "spec": spec}
        answer = msgspec.json.decode(await self._client.create(resource, body))
        status: dict[str, Any] = answer.get("status") or {}
        return status
