"""Which pods on a node that is drained ask for a pass (INT-5, LIF-3)."""

import asyncio
from typing import Any

import anyio
import pytest

from controller_runtime.cache import informer_set
from controller_runtime.clock import SystemClock
from controller_runtime.testing.api_server import ApiServer, EmbeddedClient
from nodewright.api import keys
from nodewright.api.nodewright import DrainConfig
from nodewright.operator.caches import pod_watches
from nodewright.operator.caches.api_resources import POD
from nodewright.operator.caches.pod_watches import PodWatches

OURS = {keys.LABEL_NAME: "cr", keys.LABEL_PACKAGE: "p-1.0.0"}


def pod(name: str, node: str = "n1", **labels: str) -> dict[str, Any]:
    spec = {"nodeName": node, "containers": [{"name": "c", "image": "i"}]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels}, "spec": spec}


async def test_stages_of_ours_on_a_drained_node_ask_for_no_pass() -> None:
    server, asked = ApiServer(), asyncio.Queue[tuple[str, bool]]()
    server.load({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "nodewright"}})
    client = EmbeddedClient(server, user_agent="test")
    watches = PodWatches(
        client, namespace="nodewright", clock=SystemClock(), enqueue=lambda *args: asked.put_nowait(args)
    )
    async with asyncio.timeout(10), anyio.create_task_group() as group:
        watches.start(group)
        watches.want_nodes("cr", frozenset({"n1"}))
        assert await asked.get() == ("cr", True)  # the node's pods are known
        await client.create(POD, pod("stage", **OURS), namespace="nodewright")
        await client.create(POD, pod("elsewhere", **OURS), namespace="default")
        assert await asked.get() == ("cr", True)
        assert asked.empty()
        assert len(watches.of_node("n1") or ()) == 2
        watches.stop()


@pytest.mark.parametrize("is_ours", [True, False])
async def test_a_pod_that_we_evicted_asks_for_a_pass_at_once_only_when_it_is_gone(is_ours: bool) -> None:
    """LIF-3: of a node's drain each pod would cost a pass that has nothing to do. INT-5: one that somebody deletes may
    be what kept the drain from starting, which goes on at once then.
    """
    server, asked = ApiServer(), asyncio.Queue[tuple[str, bool]]()
    client = EmbeddedClient(server, user_agent="test")
    await client.create(POD, pod("web"), namespace="default")
    watches = PodWatches(
        client,
        namespace="nodewright",
        clock=SystemClock(),
        enqueue=lambda *args: asked.put_nowait(args),
        has_asked=lambda _uid: is_ours,
    )
    async with asyncio.timeout(10), anyio.create_task_group() as group:
        watches.start(group)
        watches.want_nodes("cr", frozenset({"n1"}))
        assert await asked.get() == ("cr", True)  # the node's pods are known
        await client.delete(POD, "web", namespace="default", grace_period_seconds=30)
        news = await asked.get()
        assert news == ("cr", not is_ours)
        assert [one.metadata.deletion_timestamp is None for one in watches.of_node("n1") or ()] == [False]
        await client.delete(POD, "web", namespace="default", grace_period_seconds=0)
        while watches.of_node("n1") or not asked.empty():
            news = await asked.get()
        assert news == ("cr", True)
        watches.stop()


async def test_a_pod_that_only_a_finalizer_keeps_asks_for_a_pass() -> None:
    """INT-6, LIF-3: its kubelet is done with it, and no other news of it may ever come."""
    asked = asyncio.Queue[tuple[str, bool]]()
    client = EmbeddedClient(ApiServer(), user_agent="test")
    kept = pod("web")
    kept["metadata"]["finalizers"] = ["example.com/billing"]
    await client.create(POD, kept, namespace="default")
    await client.delete(POD, "web", namespace="default", grace_period_seconds=30)
    watches = PodWatches(
        client,
        namespace="nodewright",
        clock=SystemClock(),
        enqueue=lambda *args: asked.put_nowait(args),
        has_asked=lambda _uid: True,
    )
    async with asyncio.timeout(10), anyio.create_task_group() as group:
        watches.start(group)
        watches.want_nodes("cr", frozenset({"n1"}))
        assert await asked.get() == ("cr", True)  # the node's pods are known
        await client.delete(POD, "web", namespace="default", grace_period_seconds=0)
        assert await asked.get() == ("cr", True)
        assert [one.metadata.deletion_grace_period_seconds for one in watches.of_node("n1") or ()] == [0]
        watches.stop()


async def test_old_news_of_a_node_is_none_once_its_pods_are_skipped() -> None:
    """SAF-13: a node without a watch counts as last seen only while that keeps it from being drained."""
    client = EmbeddedClient(ApiServer(), user_agent="test")
    await client.create(POD, pod("web"), namespace="default")
    watches = PodWatches(client, namespace="nodewright", clock=SystemClock(), enqueue=lambda _name, _urgent: None)
    skips_all = DrainConfig.from_json(b'{"skipPods":{"matchExpressions":[{"key":"x","operator":"DoesNotExist"}]}}')
    async with asyncio.timeout(10), anyio.create_task_group() as group:
        watches.start(group)
        watches.want_nodes("cr", frozenset({"n1"}))
        while watches.of_node("n1") is None:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        assert watches._rests("n1")
        watches._by_node.want(())
        assert len(watches.of_node("n1")) == 1
        watches.want_nodes("cr", frozenset({"n1"}), skips_all)
        assert watches.of_node("n1") is None
        watches.stop()


async def test_drains_that_are_stuck_keep_no_other_from_beginning(monkeypatch: pytest.MonkeyPatch) -> None:
    """INT-7, INT-9: beyond the number of watches they take turns.

    Of a drained node old news is none: an interrupt follows from it.
    """
    monkeypatch.setattr(pod_watches, "MOST_NODES", 3)
    monkeypatch.setattr(informer_set, "TURN_SECONDS", 0.1)
    client = EmbeddedClient(ApiServer(), user_agent="test")
    watches = PodWatches(client, namespace="nodewright", clock=SystemClock(), enqueue=lambda _name, _urgent: None)
    nodes = frozenset({"a-drained", "n1", "n2", "n3", "n4"})
    for node in sorted(nodes - {"a-drained"}):
        await client.create(POD, pod(f"on-{node}", node), namespace="default")

    async def until_known(node: str, count: int) -> None:
        known = {each for each in nodes if watches.of_node(each) is not None}
        while len(watches.of_node(node) or ()) != count or watches.of_node(node) is None:
            await anyio.sleep(0.01)
            now = {each for each in nodes if watches.of_node(each) is not None}
            assert known <= now, "what was known stays so"
            known = now

    async with asyncio.timeout(10), anyio.create_task_group() as group:
        watches.start(group)
        watches.want_nodes("cr", nodes)
        for node in sorted(nodes - {"a-drained"}):
            await until_known(node, 1)
        store = watches._by_node.store("a-drained")
        assert store is not None
        for node in ("n1", "n4"):
            await client.delete(POD, f"on-{node}", namespace="default", grace_period_seconds=0)
            await until_known(node, 0)
        assert watches._by_node.store("a-drained") is store, "it never rested"
        watches.want_nodes("cr", frozenset({"n2"}))
        assert watches.of_node("n3") is None
        watches.stop()
