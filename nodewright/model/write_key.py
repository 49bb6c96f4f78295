"""A key that identifies a write by kind, name and verb.

The executor uses the key to delay retries, and the engine uses it to look up whether the write was rejected.
"""

from enum import StrEnum
from typing import NamedTuple

from nodewright.model.objects import WorkloadPod


class Verb(StrEnum):
    """What is done to the object."""

    WRITE = "write"
    """Create or update. A rejection is shown to the user."""
    ATTEMPT = "attempt"
    """A create or update that got no response. It is retried and does not count as a rejection."""
    DELETE = "delete"
    """A delete. It is tracked separately, because the API server may reject deletes and still accept other writes."""
    EVICT = "evict"


class WriteKey(NamedTuple):
    """Identifies one write. `name` is the object's name, or `namespace/name` for a workload pod."""

    kind: str
    name: str
    verb: Verb = Verb.WRITE

    def __str__(self) -> str:
        """Format the key for logs."""
        return f"{self.kind} {self.name}" if self.verb is Verb.WRITE else f"{self.verb} of {self.kind} {self.name}"


def node_key(name: str) -> WriteKey:
    """Return the key that all writes for one node share."""
    return WriteKey("Node", name)


def job_key(name: str) -> WriteKey:
    """Return the key for the creation of a Job."""
    return WriteKey("Job", name)


def configmap_key(name: str) -> WriteKey:
    """Return the key for the creation or update of a ConfigMap."""
    return WriteKey("ConfigMap", name)


def eviction_key(pod: WorkloadPod, *, delete: bool) -> WriteKey:
    """Return the key for evicting or deleting a pod.

    Eviction and deletion have different keys, because the API server may reject one and allow the other (INT-6).
    """
    verb = Verb.DELETE if delete else Verb.EVICT
    return WriteKey("Pod", f"{pod.metadata.namespace}/{pod.metadata.name}", verb)
