"""The `devices` health check and `keepDevices` on real ResourceSlices, which need Kubernetes 1.34."""

import pytest

from nodewright.operator.caches.api_resources import RESOURCE_SLICE
from tests.cluster.scenario import Scenario, package, scenario


async def halts_for_a_lost_device(s: Scenario, **fields) -> None:
    (node,) = await s.nodes(1)

    async def publish(generation: int, devices: int) -> None:
        pool = {"name": node, "generation": generation, "resourceSliceCount": 1}
        spec = {"driver": "gpu.example.com", "nodeName": node, "pool": pool}
        spec["devices"] = [{"name": f"gpu-{index}"} for index in range(devices)]
        body = {"apiVersion": RESOURCE_SLICE.api_version, "kind": RESOURCE_SLICE.kind, "spec": spec}
        await s.client.create(RESOURCE_SLICE, body | {"metadata": {"name": f"{node}-{generation}"}})

    await publish(1, 8)
    s.rules("stage=apply:hang")
    health = fields | {"timeout": "3s", "stableFor": "1s"}
    await s.apply({"driver": package()}, health=health)
    await s.until(lambda: s.ran("apply", node=node), "the driver is being installed")
    await publish(2, 7)
    s.go_on()
    assert "was 8 before the change and is 7 now" in (await s.until_condition("RolloutStopped", within=60))["message"]


@pytest.mark.needs("schemas of built-in kinds")
@scenario(within=120)
async def test_a_device_that_leaves_the_newest_resource_slice_fails_the_node(s: Scenario) -> None:
    """HLT-1: the slice of the earlier generation still lists it."""
    await halts_for_a_lost_device(s, checks=[{"name": "gpus", "devices": "gpu.example.com"}])


@pytest.mark.needs("schemas of built-in kinds")
@scenario(within=120)
async def test_keep_devices_covers_a_driver_that_no_check_names(s: Scenario) -> None:
    """HLT-1."""
    await halts_for_a_lost_device(s, keepDevices=True)
