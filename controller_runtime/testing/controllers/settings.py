"""The timings and limits of all controllers, with kube-controller-manager's defaults."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class ControllerSettings:
    """Durations in seconds. The defaults are those of Kubernetes 1.36."""

    job_batch_seconds: float = 1.0
    """How long the controller collects pod changes before it syncs their Job.

    A change to the Job's spec is synced immediately.
    """
    job_retry_seconds: float = 1.0
    """The first retry delay after a failed request for a Job. It doubles up to a minute."""
    job_backoff_seconds: float = 10.0
    """The delay before a Job's next pod after its first failure. It doubles with each further failure."""
    job_backoff_limit_seconds: float = 600.0
    """The maximum delay before a Job's next pod."""
    job_tells_ends_only: bool = False
    """Whether to update a Job's status only when the Job ends, which reduces API writes.

    Recording a successful Job then takes one write, and pods keep their tracking finalizer until they are deleted. The
    real controller uses three writes so that it can resume after a crash.
    """
    node_monitor_seconds: float = 5.0
    """How often the health of nodes is checked."""
    node_grace_seconds: float = 50.0
    """A node's conditions become Unknown after this long without a status or lease update."""
    node_startup_grace_seconds: float = 60.0
    """Like `node_grace_seconds`, but for a new node that has never reported a status."""
    eviction_interval_seconds: float = 10.0
    """The minimum time between adding NoExecute taints to two nodes in the same zone."""
    unhealthy_zone_share: float = 0.55
    """The share of unready nodes at which a zone is unhealthy.

    An unhealthy zone with at most `large_zone_nodes` nodes gets no more NoExecute taints.
    """
    large_zone_nodes: int = 50
    """In an unhealthy zone with more nodes than this, NoExecute taints are added at a tenth of the normal rate."""
    pod_garbage_seconds: float = 20.0
    """How often pod garbage collection runs."""
    vanished_node_seconds: float = 40.0
    """How long a node must have been missing before its pods are removed."""
    finished_pods: int = 12500
    """How many finished pods are kept before garbage collection deletes some. 0 means no limit (JOB-18)."""
    stale_disruption_seconds: float = 120.0
    """A `DisruptionTarget` condition is reset after this time if the pod is not being deleted."""
    concurrency: int = 5
    """The number of workers per controller."""
