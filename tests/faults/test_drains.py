"""A drain and a reboot go on where they were: the operator is killed in each phase, and the leader changes in
mid-reboot (LIF-2).
"""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Callable
from typing import Any, Final

from controller_runtime.testing import workload_pods
from controller_runtime.testing.ledger import Event
from controller_runtime.transport import NotFound, PatchType
from nodewright.model.objects import Node, Pod
from tests.faults.conftest import OpenWorld
from tests.faults.journal import ClusterState
from tests.faults.reading import KEY, claimed, entries
from tests.faults.world import CR, POD, World, package

WORKLOADS: Final = "default"
"""No kubelet of the test serves it, so that a pod that has to terminate does so when the test says it."""
GUARD: Final = {"guard": "yes"}
PHASES: Final = ("cordoned", "held", "blocked", "refused", "terminating", "drained", "interrupted", "released")
"""Each is a node of its own, and the phase of its drain in which the operator dies; budget 1, so they come by name."""


class Drains:
    """The pods of the nodes, and what the journal says of a node."""

    def __init__(self, world: World) -> None:
        self.world = world

    async def prepare(self) -> None:
        """On each node a pod that goes at once, and what brings it into its phase."""
        for phase in PHASES:
            await self._pod(f"web-{phase}", phase, {"app": "web"})
        await self._pod("guard-held", "held", GUARD)
        await self._pod("scratch-blocked", "blocked", {"app": "s"}, volumes=[{"name": "scratch", "emptyDir": {}}])
        budget = workload_pods.disruption_budget("one", namespace=WORKLOADS, labels={"app": "kept"}, min_available=1)
        await workload_pods.create(self.world.client, budget)
        await self._pod("kept-refused", "refused", {"app": "kept"})
        ready = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        await self.world.client.patch(
            POD, "kept-refused", {"status": ready}, PatchType.MERGE, namespace=WORKLOADS, subresource="status"
        )
        await self._pod("slow-terminating", "terminating", {"app": "slow"}, terminationGracePeriodSeconds=600)

    async def _pod(self, name: str, phase: str, labels: dict[str, str], **spec: Any) -> None:
        fields = {"terminationGracePeriodSeconds": 0, **spec}
        body = workload_pods.bare_pod(name, namespace=WORKLOADS, node=node_of(phase), labels=labels, **fields)
        await workload_pods.create(self.world.client, body)

    async def let_go(self, phase: str) -> None:
        """Whatever keeps the node in its phase is taken away.

        An eviction whose sender was killed may leave even a pod without a grace period terminating, which a kubelet
        would end.
        """
        web = self.world.journal.now.workloads.get(f"web-{phase}")
        if web is not None and web.metadata.deletion_timestamp is not None:
            with contextlib.suppress(NotFound):
                await self.world.client.delete(POD, web.metadata.name, namespace=WORKLOADS, grace_period_seconds=0)
        match phase:
            case "refused":
                budgets = workload_pods.RESOURCES["PodDisruptionBudget"]
                await self.world.client.delete(budgets, "one", namespace=WORKLOADS)
            case "held" | "blocked" | "terminating":
                name = {"held": "guard", "blocked": "scratch", "terminating": "slow"}[phase]
                await self.world.client.delete(POD, f"{name}-{phase}", namespace=WORKLOADS, grace_period_seconds=0)

    def reached(self, phase: str) -> Callable[[], bool]:
        """Whether the node is in the phase."""

        def look() -> bool:
            node = self.world.journal.now.nodes[node_of(phase)]
            shown, state = node.metadata.annotations, entries(node, CR)
            stages = {(entry["stage"], entry["state"]) for entry in state.values()}
            cordoned = is_cordoned(node)
            match phase:
                case "cordoned" | "held":
                    return cordoned
                case "blocked" | "refused":
                    return cordoned and f"{KEY}/drainBlocked_{CR}" in shown
                case "terminating":
                    slow = self.world.journal.now.workloads["slow-terminating"]
                    return cordoned and slow.metadata.deletion_timestamp is not None
                case "drained":
                    return ("apply", "in_progress") in stages
                case "interrupted":
                    return ("interrupt", "in_progress") in stages
                case _:
                    return shown.get(f"{KEY}/status_{CR}") == "complete"

        return look

    def _evicted(self) -> set[str]:
        """The pods that went by eviction, as etcd has it; each from a cordoned node, and before any Job came there
        (INT-1, INT-2).

        The audit log cannot tell: an eviction whose sender is killed may be carried out, and logged as failed.
        """
        cluster, evicted = ClusterState(), set()
        for moment in self.world.journal.moments:
            cluster.apply(moment)
            if moment.kind == "Workload" and moment.new is None and _is_evicted(moment.old):
                assert is_cordoned(cluster.nodes[moment.old.spec.node_name]), f"{moment.name} left an open node"
                evicted.add(moment.name)
            elif moment.kind == "Job" and moment.old is None:
                node = claimed(moment.new).node
                left = [name for name, pod in cluster.workloads.items() if pod.spec.node_name == node]
                assert not left, f"Job {moment.name} came to {node} while {left} were there"
        return evicted

    def check(self) -> None:
        """INT-2, INT-6, INT-16: each pod is evicted once, on a cordoned node, and no node keeps the cordon."""
        now = self.world.journal.now
        expected = {f"web-{phase}" for phase in PHASES} | {"kept-refused", "slow-terminating"}
        asked = [one for one in self.world.requests() if one.resource == "pods/eviction"]
        assert self._evicted() == expected, asked
        assert {one.name for one in asked} == expected  # and never the two that went by hand
        assert Counter(one.name for one in asked if one.code in (200, 201)) <= Counter(expected), asked
        assert not [node.name for node in now.nodes.values() if node.spec.unschedulable or _cordon(node)]
        interrupts = Counter(
            claimed(m.new).node
            for m in self.world.journal.moments
            if m.kind == "Job" and m.old is None and m.new is not None and claimed(m.new).stage == "interrupt"
        )
        assert interrupts == Counter([node_of(phase) for phase in PHASES])


def node_of(phase: str) -> str:
    """The node whose drain is interrupted in that phase; budget 1 takes them by name."""
    return f"node-{PHASES.index(phase)}-{phase}"


def _is_evicted(pod: Pod) -> bool:
    return any(condition.reason == "EvictionByEvictionAPI" for condition in pod.status.conditions)


def _cordon(node: Node) -> bool:
    return f"{KEY}/cordon_{CR}" in node.metadata.annotations


def is_cordoned(node: Node) -> bool:
    """By us, and unschedulable."""
    return bool(node.spec.unschedulable) and _cordon(node)


async def test_the_operator_is_killed_in_every_phase_of_a_drain(worlds: OpenWorld) -> None:
    """LIF-2, INT-2, INT-4 to INT-9, INT-12, INT-16: what is left goes on, no pod is evicted twice,
    no cordon is left.
    """
    async with worlds([node_of(phase) for phase in PHASES]) as world:
        drains = Drains(world)
        await drains.prepare()
        await world.start_operator(elect=False)
        await world.apply(
            {"tuning": package(interrupt={"type": "noop"})},
            interruptionBudget={"count": 1},
            podNonInterruptLabels={"matchLabels": GUARD},
            drainConfig={"deleteEmptyDirData": False, "timeout": "300s"},
        )
        for phase in PHASES:
            await world.until(drains.reached(phase), f"{node_of(phase)} is {phase}", within=90)
            await world.kill_operator()
            started = world.journal.now.nodes[node_of(phase)].metadata.annotations.get(f"{KEY}/drainStart_{CR}")
            await world.start_operator(elect=False)
            if phase in ("held", "blocked", "refused", "terminating"):
                await asyncio.sleep(1.0)
                node = world.journal.now.nodes[node_of(phase)]
                assert is_cordoned(node), f"{node.name} lost its cordon"
                shown = node.metadata.annotations
                assert shown.get(f"{KEY}/drainStart_{CR}") == started  # INT-9: the clock goes on
                assert not any(entry.get("run") for entry in entries(node, CR).values())  # INT-1: no stage has started
            await drains.let_go(phase)
        await world.until_settled(within=120)
        await world.check()
        drains.check()


async def test_the_leader_changes_in_the_middle_of_a_reboot(worlds: OpenWorld) -> None:
    """INT-14, trap 33, B157: the boot that the old leader asked for ends the interrupt under the new one, and nothing
    boots twice.
    """
    names = [f"node-{number}" for number in range(4)]
    async with worlds(names) as world:
        for name in ("operator-0", "operator-1"):
            await world.start_operator(name)
        leader = await world.until_led()
        await world.apply({"drivers": package(interrupt={"type": "reboot"})}, interruptionBudget={"count": 2})
        ledger = world.kubelets.ledger
        await world.until(lambda: any(e.event is Event.REBOOT for e in ledger.entries), "a node reboots", within=90)
        await world.kill_operator(leader)
        standby = next(name for name in ("operator-0", "operator-1") if name != leader)
        await world.until_led(by=standby, within=60)
        await world.until_settled(within=150)
        boots = Counter(entry.node for entry in ledger.entries if entry.event is Event.REBOOT)
        assert boots == Counter(names)
        await world.check()
        world.check_fenced()
        assert not [node.name for node in world.journal.now.nodes.values() if node.spec.unschedulable or _cordon(node)]
