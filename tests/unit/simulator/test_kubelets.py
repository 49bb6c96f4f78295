"""The shell of the kubelets, in virtual time: writes that are slow, lost or refused, many nodes,
and nothing at idle.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any

import pytest

from controller_runtime.testing.kubelets import Kubelets
from controller_runtime.testing.ledger import Event
from controller_runtime.testing.rules import parse_rule
from tests.unit.runtime.widget_server import LoopClock
from tests.unit.simulator.unreliable_client import UnreliableClient

pytestmark = pytest.mark.looptime
POD = "namespaces/ns/pods/p"


@contextlib.asynccontextmanager
async def serving(api: UnreliableClient, *rules: str, nodes: int = 1, **options: Any) -> AsyncIterator[Kubelets]:
    kubelets = Kubelets(
        api,
        nodes=[f"n{number}" for number in range(nodes)],
        rules=[parse_rule(rule) for rule in rules],
        clock=LoopClock(),
        **{"heartbeat_seconds": 0.0, **options},
    )
    task = asyncio.create_task(kubelets.run())
    try:
        await kubelets.wait_ready()
        yield kubelets
    finally:
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task


def add_pod(api: UnreliableClient, name: str = "p", *, node: str = "n0", job: str = "j", **spec: Any) -> None:
    containers = {
        "initContainers": [{"name": "a"}, {"name": "b"}],
        "containers": [{"name": "done"}],
        "restartPolicy": "Never",
    }
    labels = {"batch.kubernetes.io/job-name": job}
    spec = {"nodeName": node, **containers, **spec}
    spec |= {key: [{"image": "image:1", **each} for each in spec[key]] for key in ("initContainers", "containers")}
    api.as_other("POST", "namespaces/ns/pods", {"metadata": {"name": name, "labels": labels}, "spec": spec})


def events(kubelets: Kubelets) -> list[str]:
    return [f"{one.event} {one.container} {one.outcome}".strip() for one in kubelets.ledger.entries]


ALL = ["start a", "end a succeeded", "start b", "end b succeeded", "start done", "end done succeeded"]


@pytest.mark.parametrize("slow", [0.0, 0.15, 0.25, 0.55, 3.0])
async def test_what_changes_during_a_write_is_written_too(slow: float) -> None:
    """However long a write takes, the last state is written, one write of a pod at a time, and
    containers do not wait.
    """
    api = UnreliableClient()
    async with serving(api) as kubelets:
        api.slow = slow
        add_pod(api)
        await asyncio.sleep(0.7)
        assert events(kubelets) == ALL
        await asyncio.sleep(4 * slow + 0.1)
        assert api.phase("p") == "Succeeded"


async def statuses_written(*, slow: float, every_status: bool) -> int:
    """Of forty pods that start together, more than there are writers."""
    api, names = UnreliableClient(), [f"p{number}" for number in range(40)]
    async with serving(api, every_status=every_status) as kubelets:
        api.slow = slow
        for name in names:
            add_pod(api, name, job=name)
        await asyncio.sleep(120)
        assert {api.phase(name) for name in names} == {"Succeeded"}
        return kubelets.patches


@pytest.mark.parametrize("slow", [0.25, 3.0])
async def test_with_every_status_a_slow_server_is_spared_no_write(slow: float) -> None:
    unhindered = await statuses_written(slow=0.0, every_status=False)
    assert await statuses_written(slow=slow, every_status=False) < unhindered
    assert await statuses_written(slow=slow, every_status=True) == unhindered


@pytest.mark.parametrize("every_status", [False, True])
async def test_a_lost_answer_and_a_refused_write_are_made_good(every_status: bool) -> None:
    api = UnreliableClient()
    async with serving(api, every_status=every_status) as kubelets:
        api.lose, api.refuse = 2, 3
        add_pod(api)
        await asyncio.sleep(30)
        assert api.phase("p") == "Succeeded"
        assert "startTime" in api.pod("p")["status"], "what the refused writes said is said again"
        assert events(kubelets) == ALL


async def test_registering_goes_on_through_a_server_that_fails() -> None:
    api = UnreliableClient()
    api.refuse = 5
    async with serving(api, nodes=40):
        assert len(api.as_other("GET", "nodes")["items"]) == 40


async def test_an_idle_simulation_writes_nothing_and_holds_no_task_per_node() -> None:
    api = UnreliableClient()
    before = len(asyncio.all_tasks())
    async with serving(api, nodes=300):
        add_pod(api, job="", restartPolicy="Always", initContainers=[])
        await asyncio.sleep(10)
        api.writes.clear()
        await asyncio.sleep(3600)
        assert api.writes == []
        assert len(asyncio.all_tasks()) - before < 40


async def test_heartbeats_of_many_nodes_are_spread_over_the_period() -> None:
    api = UnreliableClient()
    async with serving(api, nodes=100, heartbeat_seconds=10.0):
        api.writes.clear()
        counts = []
        for _ in range(10):
            before = len(api.writes)
            await asyncio.sleep(1)
            counts.append(len(api.writes) - before)
        assert 95 <= sum(counts) <= 105
        assert max(counts) <= 14


async def test_a_retry_of_a_job_is_the_next_attempt() -> None:
    api = UnreliableClient()
    async with serving(api, "attempt=1:fail", "attempt=2:refuse_admission") as kubelets:
        for name in ("p1", "p2", "p3"):
            add_pod(api, name)
            await asyncio.sleep(2)
        assert [api.phase(name) for name in ("p1", "p2", "p3")] == ["Failed", "Failed", "Succeeded"]
        assert {one.attempt for one in kubelets.ledger.entries if one.pod == "p3"} == {3}


async def test_rules_that_change_under_way_count_for_what_starts_later() -> None:
    api = UnreliableClient()
    async with serving(api, ":pull_failure") as kubelets:
        add_pod(api)
        await asyncio.sleep(5)
        assert events(kubelets) == []
        kubelets.set_rules([])
        await asyncio.sleep(60)
        assert events(kubelets) == ALL


async def test_a_pod_deleted_by_force_is_killed_and_recorded() -> None:
    api = UnreliableClient()
    async with serving(api, ":hang") as kubelets:
        add_pod(api)
        await asyncio.sleep(1)
        api.server.freeze_watches()  # the kubelet never sees a deletionTimestamp
        api.as_other("DELETE", POD, {"gracePeriodSeconds": 0})
        api.server.expire_window()
        api.server.cut_watches()
        api.server.freeze_watches(frozen=False)
        await asyncio.sleep(10)
        assert kubelets.ledger.entries[-1].outcome == "killed:gone"


async def test_a_deletion_that_meets_a_finished_pod_is_completed() -> None:
    api = UnreliableClient()
    async with serving(api):
        add_pod(api)
        await asyncio.sleep(0.1)
        api.server.freeze_watches()
        api.as_other("DELETE", POD)
        await asyncio.sleep(2)
        assert api.phase("p") == "Succeeded"
        api.server.freeze_watches(frozen=False)
        await asyncio.sleep(1)
        assert api.pod("p") is None


class SlowReads(UnreliableClient):
    """Answers what was true a second ago."""

    async def get(self, *arguments: Any, **options: Any) -> bytes:
        answer = await super().get(*arguments, **options)
        await asyncio.sleep(1)
        return answer


async def test_a_deletion_during_the_read_of_an_earlier_kubelets_pod_is_completed() -> None:
    api = SlowReads()
    async with serving(api, ":hang") as kubelets:
        add_pod(api)
        await asyncio.sleep(3)
        assert api.phase("p") == "Pending"
        await kubelets.delete_node("n0")
        await kubelets.add_node("n0")
        await asyncio.sleep(0.5)
        api.as_other("DELETE", POD)
        await asyncio.sleep(60)
        assert api.pod("p") is None


async def test_a_reboot_by_rule_ends_what_runs_on_that_node_only() -> None:
    api = UnreliableClient()
    async with serving(api, "container=a,job=j:reboot=1,times=1", "job=other:hang", nodes=2) as kubelets:
        add_pod(api)
        add_pod(api, "same", job="other")
        add_pod(api, "elsewhere", job="other", node="n1")
        boots = [api.node(name)["status"]["nodeInfo"]["bootID"] for name in ("n0", "n1")]
        await asyncio.sleep(10)
        assert [api.phase(name) for name in ("p", "same", "elsewhere")] == ["Failed", "Failed", "Pending"]
        after = [api.node(name)["status"]["nodeInfo"]["bootID"] for name in ("n0", "n1")]
        assert [old == new for old, new in zip(boots, after, strict=True)] == [False, True]
        assert [one.event for one in kubelets.ledger.entries].count(Event.REBOOT) == 1


@pytest.mark.parametrize("up", [True, False])
async def test_readiness_that_the_node_controller_took_is_given_back_once_the_kubelet_runs(up: bool) -> None:
    """A real kubelet writes its own conditions over what others wrote, with the times they had."""
    api = UnreliableClient()
    async with serving(api, "container=done:hang") as kubelets:
        add_pod(api)
        await asyncio.sleep(30)
        before = condition(api, "Ready")
        assert before["status"] == "True"
        written = kubelets.patches
        if not up:
            await kubelets.down("n0")
        pod = api.pod("p")
        ready = {"type": "Ready", "status": "False", "lastTransitionTime": "2030-01-01T00:00:00Z"}
        others = [one for one in pod["status"]["conditions"] if one["type"] != "Ready"]
        api.as_other("PATCH", f"{POD}/status", {"status": {"conditions": [*others, ready]}})
        await asyncio.sleep(30)
        if not up:
            assert condition(api, "Ready") == ready, "a kubelet that is down writes nothing"
            await kubelets.up("n0")
            await asyncio.sleep(30)
        assert condition(api, "Ready") == before
        assert kubelets.patches == written + 1


def condition(api: UnreliableClient, kind: str) -> dict[str, Any]:
    found = [one for one in api.pod("p")["status"]["conditions"] if one["type"] == kind]
    assert len(found) == 1
    return {key: value for key, value in found[0].items() if value is not None}


async def test_a_node_that_is_taken_away_while_it_boots_does_not_come_back() -> None:
    """However late the server takes what a booting kubelet says of itself."""
    api = UnreliableClient()
    async with serving(api) as kubelets:
        api.refuse = 3
        booting = asyncio.create_task(kubelets.reboot("n0", seconds=0.5))
        await asyncio.sleep(1.0)
        api.refuse = 0
        await kubelets.delete_node("n0")
        await booting
        assert api.node("n0") is None
