"""Hooks with the operator as a process: a TLS endpoint and a real Prometheus, both on 127.0.0.1."""

import asyncio
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from aiohttp import web

from tests.cluster.prometheus import PROGRAM, prometheus
from tests.cluster.scenario import Scenario, package, scenario
from tests.hook_server import PATH, TOKEN, hook_server, write_endpoints


@pytest.mark.skipif(PROGRAM is None, reason="prometheus is not installed")
@scenario(within=120, exclusive=True)
async def test_hooks_hold_single_nodes_and_report_the_rollout(s: Scenario) -> None:
    """HOK-1, HOK-2, HOK-3, HOK-6, HOK-7, HLT-6"""
    denied, alerting, free = await s.nodes(3)
    busy = {denied}

    async def desk(request, body):
        refuses = body["when"] == "BeforeNode" and body["node"] in busy
        return web.Response(status=409 if refuses else 200, text=f"ticket 7 is open, {TOKEN}")

    def hooks(query):
        return [
            {"name": "ticket", "when": "BeforeNode", "endpoint": "desk", "interval": "1s"},
            {"name": "alerts", "when": "BeforeNode", "endpoint": "metrics", "query": query, "interval": "1s"},
            {"name": "burn-in", "when": "Health", "endpoint": "desk", "interval": "1s"},
            {"name": "events", "when": "Notify", "endpoint": "bus", "drains": True},
        ]

    def waiting(reason, *parts):
        found = s.cr().condition("Waiting") or {}
        return found.get("reason") == reason and all(part in found["message"] for part in parts)

    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        metrics = await asyncio.to_thread(stack.enter_context, prometheus({}, "unused"))
        async with hook_server(folder, desk) as server, hook_server(folder) as bus:
            file = write_endpoints(folder, desk=server.entry, bus=bus.entry, metrics={"url": metrics.address})
            await asyncio.to_thread(s.stage.stop_operator)
            await asyncio.to_thread(s.stage.start_operator, HOOK_ENDPOINTS_FILE=file)
            try:
                series = 'label_replace(vector(1), "node", "{}", "", "")'
                await s.apply(
                    {"kernel": package(interrupt={"type": "noop"})},
                    interruptionBudget={"count": 1},
                    health={"checks": [{"name": "burn-in", "hook": "burn-in"}], "stableFor": "1s"},
                    hooks=hooks(f"{series.format('$node')} and {series.format(alerting)}"),
                )
                await s.until_node(free, "complete", within=60)
                said = (f"{denied}: hook ticket denied", "ticket 7 is open", f'1 series: {{node="{alerting}"}}')
                await s.until(lambda: waiting("HookDenied", *said), "both replies are shown")
                assert [node for node in (denied, alerting) if s.node(node).key(f"pick_{s.name}")] == []
                assert [secret for secret in (TOKEN, PATH) if secret in str(s.cr().status)] == []

                busy.clear()
                await s.until_node(denied, "complete", within=60)
                for query, text in (("up{", "parse error"), ("1", "a single value")):
                    await s.edit(hooks=hooks(query))
                    await s.until(lambda text=text: waiting("HookUnavailable", alerting, text), text)
                await s.edit(hooks=hooks('up{node="$node"}'))
                await s.until_status("complete", within=60)

                await s.until(lambda: bus.bodies[-1]["type"].endswith("rollout.completed"), "the end is reported")
                kinds = sorted(each["type"].removeprefix("com.nvidia.nodewright.") for each in bus.bodies)
                for_each_node = ["batch.started", "node.draining", "node.returned", "node.completed"]
                assert kinds == sorted([*for_each_node * 3, "rollout.completed"])
                assert {each["data"]["revision"] for each in bus.bodies} == {s.cr().status["revision"]}
                assert {each["node"] for each in server.bodies if each["when"] == "Health"} == {denied, alerting, free}
                assert {each["revision"] for each in server.bodies} == {s.cr().status["revision"]}
                assert [each for each in (TOKEN, PATH) if each in s.stage.processes.log_tail("operator", 5000)] == []
            finally:
                await asyncio.to_thread(s.stage.stop_operator)
                await asyncio.to_thread(s.stage.start_operator)
