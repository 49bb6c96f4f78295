"""The value types of the embedded API server: requests, responses, users and injected faults."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

import msgspec

Object = dict[str, Any]
"""A Kubernetes object as plain JSON values. Stored objects are shared, so do not modify them."""


@dataclass(frozen=True, slots=True)
class User:
    """The user who makes a request."""

    name: str
    uid: str = ""
    groups: tuple[str, ...] = ()


ADMINISTRATOR = User("kubernetes-admin", groups=("system:masters", "system:authenticated"))


class ApiRequest(msgspec.Struct, frozen=True, kw_only=True):
    """One request. `path` is percent-decoded by segment; `query` has the last value of each name."""

    method: str
    path: str
    query: Mapping[str, str] = msgspec.field(default_factory=dict)
    body: bytes = b""
    content_type: str = "application/json"
    accept: str = ""
    user: User = ADMINISTRATOR
    user_agent: str = ""

    @property
    def is_watch(self) -> bool:
        """Whether the request opens a watch."""
        return self.method == "GET" and self.is_set("watch")

    def is_set(self, parameter: str) -> bool:
        """Whether a boolean query parameter is true. Kubernetes reads any value but `0` and `false` as true."""
        return self.query.get(parameter, "0").lower() not in ("0", "false")


class ApiResponse(msgspec.Struct, frozen=True):
    """One response."""

    status: int
    body: bytes
    headers: Mapping[str, str] = msgspec.field(default_factory=dict)
    content_type: str = "application/json"


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault:
    """A failure to inject into one request.

    If the `before` hook returns the fault, it takes effect before the server handles the request. If the `after` hook
    returns the fault, it takes effect after the server has handled the request and before the response is sent.
    """

    delay: float = 0.0
    """The delay, in seconds."""
    answer: ApiResponse | None = None
    """A response to send instead of the normal response.

    The request itself takes effect only if the fault came from the `after` hook.
    """
    lost: bool = False
    """Whether to break the connection without a response.

    The request itself takes effect only if the fault came from the `after` hook.
    """


class AnswerLostError(Exception):
    """An injected fault dropped the response. The caller breaks the connection."""


BeforeHook = Callable[[ApiRequest], Fault | None]
AfterHook = Callable[[ApiRequest, ApiResponse], Fault | None]
