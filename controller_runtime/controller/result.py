"""The signature and the result of a reconcile function."""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from controller_runtime.queue import Request


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """The outcome of a reconcile that did not raise."""

    requeue_after: float | None = None
    """The seconds after which to reconcile the object again. With None, only a change triggers the next reconcile.

    A change before that time still triggers a reconcile. A value that is not finite raises ValueError.
    """
    error: Exception | None = None
    """The error, if the reconcile partly failed.

    The reconcile is then retried with backoff, and `requeue_after` is ignored (trap 52).
    """

    def __post_init__(self) -> None:
        if self.requeue_after is not None and not math.isfinite(self.requeue_after):
            raise ValueError(f"requeue_after must be a finite number of seconds, not {self.requeue_after}")


class TerminalError(Exception):
    """Raise this from a reconcile function when a retry cannot help. Only a new change triggers another reconcile."""


Reconcile = Callable[[Request], Awaitable[Result]]
"""Moves the object of `request.key` towards its desired state. Must not swallow cancellation."""
