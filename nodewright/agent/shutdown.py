"""Graceful shutdown: after SIGTERM the running step may finish, and no other step starts (AGT-6)."""

from __future__ import annotations

import signal
import time
from types import FrameType
from typing import Final

_LOOK_EVERY: Final = 0.05


class Shutdown:
    """Records whether the agent was asked to stop."""

    def __init__(self) -> None:
        self.requested = False

    def listen(self) -> None:
        """Make SIGTERM and Ctrl-C request a stop instead of ending the process."""
        signal.signal(signal.SIGTERM, self._request)
        signal.signal(signal.SIGINT, self._request)

    def wait(self, seconds: float) -> bool:
        """Wait up to `seconds` for a stop request. Return True if the agent has been asked to stop."""
        end = time.monotonic() + seconds
        # Poll, because a signal handler could deadlock on a lock that the interrupted code holds.
        while not self.requested and time.monotonic() < end:
            time.sleep(_LOOK_EVERY)
        return self.requested

    def _request(self, number: int, frame: FrameType | None) -> None:
        self.requested = True
