"""Stories of `tests/simulation/year` on a real API server. The recipes get the scenario's nodes and shorter timers."""

import asyncio
import json
import time

import pytest

from controller_runtime.testing import workload_pods
from tests.cluster.observer import POD
from tests.cluster.scenario import Scenario, package, scenario
from tests.cluster.test_health import phase, report
from tests.cluster.test_unattended import reboots
from tests.simulation.hand import merged
from tests.simulation.ordinary.manifests import sample

KERNEL = {"item": "osUpdates[linux-image]", "before": "1", "after": "2", "interrupt": True}
DUE = f"stage=inspect:fail=1,message={json.dumps({'result': 'differs', 'changes': [KERNEL]})}"
QUICK = {"stableFor": "1s", "soak": "2s"}


async def apply_updates(s, **patch):
    cr, _window = sample("everyday/security-updates", nodeSelectors=None, health=QUICK)
    await s.apply(**merged(cr["spec"], patch))


async def patch_nodes(s, nodes):
    """Have each node's inspections report a new kernel until it reboots."""
    left = list(nodes)
    while left:
        s.rules(f"node=~{'|'.join(left)},{DUE}")
        await s.until(lambda left=left: any(reboots(s, node) for node in left), "a node reboots", within=120)
        left = [node for node in left if not reboots(s, node)]
        s.no_rules()


def reason(s, condition, cr=None):
    return s.cr(cr).is_true(condition) and s.cr(cr).condition(condition)["reason"]


async def die(s, node):
    await s.stage.kubelets.down(node, mark_unknown=True)


@pytest.mark.slow
@scenario(within=720)
async def test_a_kernel_that_locks_up_after_its_soak_stops_the_updates_until_the_nodes_return(s: Scenario) -> None:
    """UNA-10. This waits the five minutes until `Stalled`."""
    nodes = await s.nodes(6)
    s.rules(DUE)
    await apply_updates(s)
    dead = []

    def passed():
        return [node for node in nodes if s.node_status(node) == "complete" and node not in dead]

    for _ in range(2):
        await s.until(passed, "a node passes", within=90)
        dead.append(passed()[0])
        await die(s, dead[-1])
    stalled = await s.until_condition("Stalled", within=360)
    assert (stalled["reason"], s.cr().is_true("Ready")) == ("NodesDownAfterChange", False)
    assert all(node in stalled["message"] for node in dead)
    assert sum(reboots(s, node) for node in nodes) <= 3

    s.no_rules()
    for node in dead:
        await s.stage.kubelets.up(node)
    await s.until_status("complete", within=180)


@scenario(within=180)
async def test_a_kernel_without_the_gpu_driver_stops_at_one_node(s: Scenario) -> None:
    """HLT-1."""
    nodes = await s.nodes(6)
    for node in nodes:
        await report(s, node, 8)
    s.rules(DUE, "stage=post-interrupt:hang")
    await apply_updates(s, health={"timeout": "5s"})
    await s.until(lambda: s.ran("post-interrupt"), "a node has rebooted", within=90)
    (first,) = [node for node in nodes if reboots(s, node)]
    await report(s, first, 0)
    s.go_on()
    s.rules(DUE)
    assert first in (await s.until_condition("Stalled", within=60))["message"]
    assert [node for node in nodes if s.node(node).spec.get("unschedulable")] == [first]
    assert (s.ran("config"), s.cr().is_true("Ready")) == (1, False)


@pytest.mark.slow
@scenario(within=360)
async def test_a_driver_that_awaits_approval_holds_no_update(s: Scenario) -> None:
    """DAY-3."""
    nodes, driver = await s.nodes(3), f"{s.name}-driver"
    await apply_updates(s)
    await s.until_status("complete", within=120)
    health = QUICK | {"approveAfter": [1]}
    await s.apply({"driver": package()}, cr=driver, priority=300, interruptionBudget={"count": 1}, health=health)
    await s.until(lambda: reason(s, "Waiting", driver) == "ApprovalRequired", "the driver waits", within=60)
    await asyncio.gather(patch_nodes(s, nodes), s.annotate(**{"inspect-now": "1"}))
    await s.until_nodes(*nodes, status="complete", within=60)
    assert ([reboots(s, node) for node in nodes], s.ran("apply", cr=driver)) == ([1, 1, 1], 1)


@pytest.mark.slow
@scenario(within=240)
async def test_a_drain_is_retried_for_a_primary_that_moves_only_under_a_cordon(s: Scenario) -> None:
    """DRN-4."""
    (node,) = await s.nodes(1)
    budget = workload_pods.disruption_budget(s.name, namespace="default", labels={"app": s.name}, min_available=1)
    await workload_pods.create(s.client, workload_pods.bare_pod(s.name, namespace="default", node=node), budget)
    s.rules(DUE)
    await apply_updates(s, drainConfig={"timeout": "15s"})
    for is_cordoned, what in ((True, "the drain begins"), (None, "it is deferred"), (True, "it is retried")):
        await s.until(lambda wanted=is_cordoned: s.node(node).spec.get("unschedulable") is wanted, what, within=60)
    assert not reboots(s, node)
    s.no_rules()
    await s.client.delete(POD, s.name, namespace="default", grace_period_seconds=0)
    await s.until_status("complete", within=90)
    assert reboots(s, node) == 1
    await s.client.delete(workload_pods.RESOURCES["PodDisruptionBudget"], s.name, namespace="default")


@pytest.mark.slow
@scenario(within=240)
async def test_a_canary_passes_only_after_a_whole_soak_without_a_crash(s: Scenario) -> None:
    """UNA-3."""
    canary, other = await s.nodes(2)
    await s.apply({"driver": package()}, interruptionBudget={"count": 1}, health={"stableFor": "8s", "soak": "50s"})
    await s.until(lambda: phase(s, canary) == "soaking", "the canary soaks", within=60)
    for _ in range(2):
        await asyncio.sleep(12)
        crashed_at = time.monotonic()
        await s.stage.kubelets.reboot(canary, seconds=1)
    left = crashed_at + 48 - time.monotonic()
    await s.never(lambda: phase(s, canary) == "passed" or phase(s, other), "the canary has passed", during=left)


async def die_in_the_second_soak(s, good, bad):
    first, second = await s.nodes(2)
    health = QUICK | {"timeout": "5s", "onHalt": "Rollback"}
    await s.apply({"driver": good}, interruptionBudget={"count": 1}, health=health)
    await s.until_status("complete", within=90)
    await s.edit(packages={"driver": bad}, health={"soak": "15s"})
    await s.until(lambda: phase(s, second) == "soaking", "the second node soaks", within=120)
    before = {job.name for job in s.jobs(node=second)}
    await die(s, second)
    await s.until_condition("RolledBack", within=60)
    await s.never(lambda: {job.name for job in s.jobs(node=second)} - before, "a Job on the dead node", during=8)
    assert second in (await s.until_condition("Stalled"))["message"]
    assert (s.cr().is_true("Progressing"), s.node(first).spec.get("unschedulable")) == (False, None)


@pytest.mark.slow
@scenario(within=300)
async def test_the_rollback_of_a_version_names_the_unreachable_node_immediately(s: Scenario) -> None:
    """RBK-5."""
    await die_in_the_second_soak(s, package(interrupt={"type": "reboot"}), {"version": "2.0.0"})


@pytest.mark.slow
@scenario(within=300)
async def test_the_rollback_of_a_setting_names_the_unreachable_node_immediately(s: Scenario) -> None:
    """RBK-5."""
    good = {"version": "1.0.0", "interrupt": {"type": "reboot"}, "host": {"sysctls": {"vm.swappiness": 1}}}
    await die_in_the_second_soak(s, good, {"host": {"sysctls": {"vm.swappiness": 2}}})
