"""Interrupts by a real agent: services that restart, a host that boots again, pods that are drained before."""

import json
import time

import pytest

from tests.kubelets.hosts import Host
from tests.kubelets.world import World

_KUBELET = {"type": "service", "services": ["kubelet"]}


def test_a_changed_configuration_restarts_the_service_it_is_for_and_no_other_change_does(world: World) -> None:
    """CHG-1 to CHG-3, INT-1, INT-5, INT-6, AGT-5: the service is the kubelet that runs the interrupt's own pod"""
    host = world.hosts[0]
    image = world.package("served", "0.1.0", files={"kubelet.conf": "pods = 10\n"})

    def configure(level: int, pods: int) -> None:
        files = {"tuning.conf": f"level = {level}\n", "kubelet.conf": f"pods = {pods}\n"}
        package = {**image, "configMap": files, "configInterrupts": {"kubelet.*": _KUBELET}}
        world.apply("served", nodes=[host], packages={"served": package}, drainConfig={"force": True})
        world.wait_complete("served")

    configure(level=3, pods=10)
    world.run_workload("guest", host)
    restarts = _restarts(host)
    configure(level=4, pods=10)
    assert host.read("/etc/tuning/tuning.conf") == "level = 4\n"
    assert _restarts(host) == restarts
    assert "guest" in world.names("pods")

    configure(level=4, pods=20)
    assert _restarts(host) == [*restarts, "daemon-reload", "restart kubelet"]
    assert "guest" not in world.names("pods")
    assert not world.get("node", host.name)["spec"].get("unschedulable")
    world.delete("served")


def test_packages_that_owe_interrupts_share_one_reboot_which_the_host_comes_back_from(world: World) -> None:
    """INT-10, INT-12, INT-14, AGT-5, AGT-8: its processes, mounts and boot ID are new afterwards"""
    host = world.hosts[1]
    boots, boot_id = host.boots(), _boot_id(world, host)
    restarts = _restarts(host)
    packages = {
        "kernel": world.package("kernel", "0.1.0", interrupt={"type": "reboot"}),
        "daemon": world.package("daemon", "0.1.0", interrupt=_KUBELET),
        "nothing": world.package("nothing", "0.1.0", interrupt={"type": "noop"}),
    }
    world.apply("rebooted", nodes=[host], packages=packages)
    world.wait_complete("rebooted", within=300)
    assert host.boots() == boots + 1
    assert _boot_id(world, host) != boot_id
    assert _restarts(host) == restarts
    assert {entry["stage"] for entry in world.entries("rebooted", host).values()} == {"post-interrupt"}
    markers = host.files("/var/lib/skyhook/rebooted/interrupts/flags")
    assert [marker.rpartition("/")[2] for marker in markers] in (
        ["node_restart_0.complete"],
        ["node_restart_0.pending"],
    )
    assert not world.get("node", host.name)["spec"].get("unschedulable")
    world.delete("rebooted")


@pytest.mark.timeout(1500)
def test_a_package_that_fails_after_its_reboot_stops_at_the_first_host_until_a_fixed_version_comes(
    world: World,
) -> None:
    """SAF-1, SAF-3, SAF-5: with a budget of one, the second host is not touched while the first is out of service."""
    first, second = world.hosts
    boots = [host.boots() for host in world.hosts]
    boot_ids = [_boot_id(world, host) for host in world.hosts]
    reboot = {"type": "reboot"}
    broken = {"post_interrupt.sh": "true", "post_interrupt_check.sh": "echo 'the driver did not load' >&2; exit 3"}
    world.apply("driver", packages={"driver": world.package("driver", "0.1.0", steps=broken, interrupt=reboot)})

    def stalled() -> dict[str, str]:
        conditions = world.get("nodewright", "driver").get("status", {}).get("conditions", [])
        return next((each for each in conditions if (each["type"], each["status"]) == ("Stalled", "True")), {})

    world.wait("the rollout to stall", stalled, within=420)
    time.sleep(10)  # long enough for a next batch to begin
    assert stalled()["reason"] == "StageFailed"
    assert "budget" in stalled()["message"]
    assert world.get("nodewright", "driver")["status"]["nodeStatus"] == {first.name: "erroring", second.name: "waiting"}
    assert [world.entry("driver", first)[key] for key in ("stage", "state")] == ["post-interrupt", "erroring"]
    assert [host.boots() for host in world.hosts] == [boots[0] + 1, boots[1]]
    assert _boot_id(world, first) != boot_ids[0]
    assert [_is_cordoned(world, host) for host in world.hosts] == [True, False]
    assert not second.exists("/var/lib/skyhook/driver")

    world.apply("driver", packages={"driver": world.package("driver", "0.2.0", interrupt=reboot)})

    def first_is_back() -> bool:
        untouched = not second.exists("/var/lib/skyhook/driver")  # read first: the node may be uncordoned in between
        back = not _is_cordoned(world, first)
        assert back or untouched, "the second host began while the first was out of service"
        return back

    world.wait("the fix to reach the first host", first_is_back, within=300)
    world.wait_complete("driver", within=300)
    assert [host.boots() for host in world.hosts] == [boots[0] + 2, boots[1] + 1]
    assert _boot_id(world, second) != boot_ids[1]
    assert [list(world.entries("driver", host)) for host in world.hosts] == [["driver|0.2.0"]] * 2
    assert not _is_cordoned(world, second)
    assert "RebootNotConfirmed" not in world.warnings("driver")
    world.delete("driver")


def _is_cordoned(world: World, host: Host) -> bool:
    return bool(world.get("node", host.name)["spec"].get("unschedulable"))


def _restarts(host: Host) -> list[str]:
    """What was asked of the host's service manager, without the queries."""
    lines = host.read("/var/log/systemctl.log").splitlines() if host.exists("/var/log/systemctl.log") else []
    return [line for line in lines if not line.startswith(("is-", "show "))]


def _boot_id(world: World, host: Host) -> str:
    found = world.get("node", host.name)["status"]["nodeInfo"]["bootID"]
    assert isinstance(found, str), json.dumps(found)
    return found
