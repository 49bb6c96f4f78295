"""`python -m tests.benchmarks.budgets`: what a MaintenancePolicy adds to a reconcile of 5,000 nodes in 280 domains.

Both rollouts work on 36 nodes at a time. Only `Engine.plan` is timed, in CPU milliseconds.
"""

from statistics import mean, median

from tests.benchmarks.phases import _TimedWorld
from tests.unit.engine.world import package

NODES, PER_DOMAIN, BATCH, TURNS = 5000, 18, 36, 20
POLICY = {"maxUnavailable": {"count": 40}, "topology": {"key": "rack", "maxDomains": 2, "together": True}}


def measure(policy: dict | None) -> list[float]:
    """The reconciles while the first batches run, end and begin."""
    world = _TimedWorld()
    for number in range(NODES):
        world.add_node(f"node-{number:04}", rack=f"rack-{number // PER_DOMAIN:03}")
    if policy is not None:
        world.maintain(**policy)
    kernel = package(interrupt={"type": "service", "services": ["kubelet"]})
    world.cr(packages={"kernel": kernel}, interruptionBudget={"count": BATCH})
    world.settle(limit=1000)
    world.took = []
    for _ in range(TURNS):
        world.turn()
        world.settle(limit=1000)
    return world.took


if __name__ == "__main__":
    for name, policy in (("without a policy", None), ("with a policy", POLICY)):
        took = measure(policy)
        print(
            f"{name}: {len(took)} reconciles, median {median(took):.1f}, mean {mean(took):.1f}, "
            f"longest {max(took):.1f} ms"
        )
