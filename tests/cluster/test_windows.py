"""A MaintenancePolicy's calendar on a real control plane, by the real clock."""

import asyncio
import time

import pytest

from controller_runtime.testing import workload_pods
from controller_runtime.transport import Invalid, PatchType
from nodewright.model.times import rfc3339
from nodewright.operator.caches.api_resources import MAINTENANCE_POLICY
from tests.cluster.observer import KEY
from tests.cluster.scenario import Scenario, package, scenario
from tests.cluster.test_interrupts import WORKLOADS


async def until_seen(s):
    """Wait until the operator has published the policy's status."""
    while b"observedGeneration" not in await s.client.get(MAINTENANCE_POLICY, s.name):  # noqa: ASYNC110
        await asyncio.sleep(0.2)


async def until_waiting(s, reason):
    await s.until(lambda: (s.cr().condition("Waiting") or {}).get("reason") == reason, f"it waits: {reason}", within=60)


async def patch_policy(s, spec):
    await s.client.patch(MAINTENANCE_POLICY, s.name, {"spec": spec}, PatchType.MERGE)


@scenario(within=240)
async def test_a_drain_is_given_back_when_the_window_ends_and_an_urgent_fix_goes_ahead(s: Scenario) -> None:
    """WIN-2, WIN-4, WIN-6, WIN-7, WIN-8: nothing but the clock ends the freeze and then the window."""
    (node,) = await s.nodes(1)
    await workload_pods.create(s.client, workload_pods.bare_pod(s.name, namespace=WORKLOADS, node=node))
    began = int(time.time()) // 60 * 60 - 60
    window, freeze = {"start": rfc3339(began)[11:16], "duration": "1h"}, {"name": "launch", "from": rfc3339(began)}
    spec = {"nodeSelector": s.selector, "windows": [window], "freezes": [freeze]}
    head = {"apiVersion": f"{KEY}/v1alpha1", "kind": "MaintenancePolicy", "metadata": {"name": s.name}}
    await s.client.create(MAINTENANCE_POLICY, {**head, "spec": spec})
    try:
        await until_seen(s)
        await s.apply({"kernel": package(interrupt={"type": "noop"})}, drainConfig={"force": False})
        await until_waiting(s, "Frozen")
        end = int(time.time()) + 4
        await patch_policy(s, {"freezes": [freeze | {"until": rfc3339(end)}]})
        await s.until(lambda: s.node(node).spec.get("unschedulable"), "the node is cordoned", within=60)
        assert time.time() >= end
        end = int(time.time()) + 4
        await patch_policy(s, {"windows": [window | {"duration": f"{end - began}s"}]})
        await s.until(lambda: not s.node(node).spec.get("unschedulable"), "the node is given back", within=60)
        assert (time.time() >= end, s.node(node).key(f"pick_{s.name}"), s.jobs()) == (True, None, [])
        await until_waiting(s, "OutsideWindow")
        assert rfc3339(began + 86400) in s.cr().condition("Waiting")["message"]

        await s.edit(drainConfig={"force": True})
        await s.annotate(**{"urgent-until": rfc3339(end + 600)})
        await s.until_event("UrgentOverride")
        await s.until_status("complete", within=60)
    finally:
        await s.client.delete(MAINTENANCE_POLICY, s.name)


@scenario(within=120)
async def test_a_monthly_window_opens_only_in_its_week(s: Scenario) -> None:
    """WIN-1, WIN-10"""
    await s.nodes(1)
    began = rfc3339(time.time() - 3600)
    week = (int(began[8:10]) + 6) // 7

    def spec(*weeks):
        return {"nodeSelector": s.selector, "windows": [{"start": began[11:16], "duration": "2h", "weeks": weeks}]}

    head = {"apiVersion": f"{KEY}/v1alpha1", "kind": "MaintenancePolicy", "metadata": {"name": s.name}}
    with pytest.raises(Invalid, match="weeks"):
        await s.client.create(MAINTENANCE_POLICY, {**head, "spec": spec(0)})
    await s.client.create(MAINTENANCE_POLICY, {**head, "spec": spec(week % 4 + 1)})
    try:
        await until_seen(s)
        await s.apply({"kernel": package(interrupt={"type": "noop"})})
        await until_waiting(s, "OutsideWindow")
        await patch_policy(s, spec(week))
        await s.until_status("complete", within=60)
    finally:
        await s.client.delete(MAINTENANCE_POLICY, s.name)
