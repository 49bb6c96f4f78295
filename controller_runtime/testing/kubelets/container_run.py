"""One container of a simulated pod: its actual state, and the state that its kubelet has reported.

A real kubelet polls its container runtime about once a second, so the reported state can be out of date. A container
that starts and ends between two polls is never reported as running. `shown` is the state from the last poll.
"""

import functools
import math
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import Enum, auto
from typing import Any

import msgspec

from controller_runtime.testing.kubelets.pod_view import Container
from controller_runtime.testing.rules import Outcome


class Phase(Enum):
    """The container's state in the runtime."""

    WAITING = auto()
    RUNNING = auto()
    TERMINATED = auto()


class Termination(msgspec.Struct, frozen=True, kw_only=True):
    """How a container ended. Times are on the clock that is passed to `PodRun.advance`."""

    exit_code: int
    reason: str
    started_at: float | None = None
    finished_at: float | None = None
    message: str = ""

    def render(self, offset: float, container_id: str) -> dict[str, Any]:
        """Return this termination as the `terminated` field of a container status."""
        body: dict[str, Any] = {
            "exitCode": self.exit_code,
            "reason": self.reason,
            "startedAt": None if self.started_at is None else timestamp(self.started_at + offset),
            "finishedAt": None if self.finished_at is None else timestamp(self.finished_at + offset),
        }
        if self.message:
            body["message"] = self.message
        if self.started_at is not None:
            body["containerID"] = container_id
        return body


@dataclass(slots=True, kw_only=True)
class ContainerRun:
    """The mutable state of one container. Only `PodRun` changes it, and times are seconds on the clock of `PodRun`."""

    spec: Container
    init: bool
    pod_uid: str
    phase: Phase = Phase.WAITING
    outcome: Outcome = field(default_factory=Outcome)
    attempt: int = 1
    started_at: float = 0.0
    ends_at: float = 0.0
    observe_at: float = math.inf
    """When the kubelet next polls this container. It is infinity if the kubelet has already seen the current state."""
    retry_at: float = 0.0
    back_off: float = 0.0
    """The delay for the next restart that will be scheduled. A restart that is already scheduled uses `delay`."""
    delay: float = 0.0
    restarts: int = 0
    pull_failures: int = 0
    termination: Termination | None = None
    last_termination: Termination | None = None
    shown: dict[str, Any] = field(default_factory=dict)

    @property
    def succeeded(self) -> bool:
        """Whether the container exited with code 0."""
        return self.phase is Phase.TERMINATED and self.termination is not None and self.termination.exit_code == 0

    @property
    def failed(self) -> bool:
        """Whether the container exited with a nonzero code."""
        return self.phase is Phase.TERMINATED and not self.succeeded

    @property
    def container_id(self) -> str:
        """The container ID. As with a real runtime, it changes with each restart."""
        return f"containerd://{self.pod_uid.replace('-', '')}{self.spec.name}{self.restarts}"

    def show_waiting(self, reason: str, message: str = "", *, offset: float = 0.0) -> None:
        """Report the container as waiting."""
        waiting = {"reason": reason, "message": message} if message else {"reason": reason}
        self._show({"waiting": waiting}, ready=False, started=False, offset=offset)

    def show(self, offset: float) -> None:
        """Report the container's current state."""
        if self.phase is Phase.RUNNING:
            state = {"running": {"startedAt": timestamp(self.started_at + offset)}}
            self._show(state, ready=not self.init, started=True, offset=offset)
        elif self.termination is not None:
            state = {"terminated": self.termination.render(offset, self.container_id)}
            self._show(state, ready=self.init and self.succeeded, started=False, offset=offset)

    def _show(self, state: dict[str, Any], *, ready: bool, started: bool, offset: float) -> None:
        body: dict[str, Any] = {
            "name": self.spec.name,
            "state": state,
            "lastState": {},
            "ready": ready,
            "restartCount": self.restarts,
            "image": self.spec.image,
            "imageID": "",
            "started": started,
        }
        if "waiting" not in state or self.last_termination is not None:
            body["imageID"] = self.spec.image
            body["containerID"] = self.container_id
        if self.last_termination is not None:
            body["lastState"] = {"terminated": self.last_termination.render(offset, self.container_id)}
        self.shown = body


@functools.lru_cache(maxsize=512)
def _second(whole: int) -> str:
    return datetime.fromtimestamp(whole, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def timestamp(seconds: float) -> str:
    """Format a Unix time as a Kubernetes timestamp: UTC, whole seconds."""
    return _second(int(seconds))
