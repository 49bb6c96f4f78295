"""Leader election with a Kubernetes Lease.

A separate thread acquires and renews the Lease. The `Fence` class blocks writes while this process is not the leader.
"""

from controller_runtime.election.elector import LeaderElector
from controller_runtime.election.fence import Fence, NotLeaderError
from controller_runtime.election.lease import Timing

__all__ = ["Fence", "LeaderElector", "NotLeaderError", "Timing"]
