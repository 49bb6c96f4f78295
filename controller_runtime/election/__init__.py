"""Leader election. A separate thread watches and renews a Lease, and `Fence` blocks writes by a non-leader."""

from controller_runtime.election.elector import LeaderElector
from controller_runtime.election.fence import Fence, NotLeaderError
from controller_runtime.election.lease import Timing

__all__ = ["Fence", "LeaderElector", "NotLeaderError", "Timing"]
