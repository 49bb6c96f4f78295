"""A work queue of object keys (`name` or `namespace/name`), with priorities, delays and backoff.

Two workers never process the same key at the same time.
"""

from controller_runtime.queue.backoff import Backoff
from controller_runtime.queue.work_queue import Priority, QueueShutDown, Request, WorkQueue

__all__ = ["Backoff", "Priority", "QueueShutDown", "Request", "WorkQueue"]
