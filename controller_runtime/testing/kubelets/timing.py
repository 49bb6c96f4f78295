"""The timings of a simulated kubelet, the reasons why it stops a pod, and the resulting exit codes."""

import math
from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum

from controller_runtime.backoff import Doubling
from controller_runtime.testing.rules import Step

NEVER = math.inf
KILLED, TERMINATED_BY_SIGNAL, LOST = 137, 143, 255


@dataclass(frozen=True, slots=True, kw_only=True)
class Timing:
    """The timings of a simulated kubelet, in seconds.

    The kubelet's own delays are divided by `speed`. `speed` does not affect the run times of containers or the
    deadlines of pods.
    """

    step_seconds: float = 0.2
    """How long a container runs when no rule says otherwise."""
    step_of: Callable[[Step], float] | None = None
    """An optional function that returns the run time of each container. It overrides `step_seconds`."""
    pull_of: Callable[[str, str], float] | None = None
    """An optional function that returns how long a node takes to pull an image for a NodeWright's pod.

    Without this function, pulls are instant.
    """
    look_seconds: float = 1.0
    """The delay until the kubelet notices a started container and reports it as running.

    This models how often a real kubelet polls its container runtime. A container that ends sooner is never reported as
    running.
    """
    terminate_seconds: float = 0.1
    """How long a container takes to end after SIGTERM."""
    back_off_seconds: float = 10.0
    back_off_limit_seconds: float = 300.0
    mount_retry_seconds: float = 2.0
    boot_seconds: float = 1.0
    """How long a node is down when it reboots."""
    silence_seconds: float = 50.0
    """How long a node keeps its Ready status after it is powered off permanently.

    This models the node controller's grace period.
    """
    speed: float = 1.0

    def back_off(self, failures: int) -> float:
        """The delay after the given number of failures: 10 s, 20 s, ... 5 min, divided by `speed`."""
        return Doubling(self.back_off_seconds, self.back_off_limit_seconds).after(failures) / self.speed


class Cause(StrEnum):
    """Why a kubelet stops a pod."""

    DELETED = "deleted"
    DEADLINE = "deadline"
    EVICTED = "evicted"
    GONE = "gone"
    SHUTDOWN = "shutdown"


REASONS = {
    Cause.DEADLINE: ("DeadlineExceeded", "Pod was active on the node longer than the specified deadline"),
    Cause.EVICTED: ("Evicted", "The node was low on resource: memory."),
    Cause.SHUTDOWN: ("Terminated", "Pod was terminated in response to imminent node shutdown."),
}
REJECTED_IN_SHUTDOWN = ("NodeShutdown", "Pod was rejected: Pod was rejected as the node is shutting down.")
